/**
 * Copies the scripts of SCRIPT LOAD to all nodes. Some libraries load their scripts only once, so such a
 * script must outlive the node that has received it.
 *
 * A node offers hashes to another node, which responds with those that it lacks. The next request carries
 * these scripts. Whenever a node connects, the others offer all their loaded scripts again, which refills the
 * cache of a node that has restarted or joined.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { concatBytes, utf8 } from "../../../lib/bytes.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { type RoundRequest, Rounds, valueIn } from "./rounds.ts";
import { packScripts, readHashes, readScripts } from "./script-lists.ts";
import type { Sharing, SharingDependencies } from "./sharing.ts";

export class ScriptCopies {
  readonly #deps: SharingDependencies;
  readonly #sharing: Sharing;
  readonly #rounds: Rounds;
  /** The nodes that need no offer, because every loaded script was sent to them without an error. */
  readonly #supplied = new Set<NodeId>();
  /** The nodes with an offer in flight. */
  readonly #busy = new Set<NodeId>();
  #clearings = 0;

  constructor(deps: SharingDependencies, sharing: Sharing) {
    this.#deps = deps;
    this.#sharing = sharing;
    this.#rounds = new Rounds(deps);
  }

  /** Sends a cached script to all nodes. `done` waits only for the first, so no slow node delays it. */
  load(script: Script, done: () => void): void {
    const isNew = this.#deps.scripts.markLoaded(script, this.#deps.clock.wallMs());
    if (isNew && this.#deps.isActive()) {
      const collect = (response: ClientResponse, node: NodeId): boolean => {
        if (response.kind === "error") this.#supplied.delete(node);
        return response.kind !== "error";
      };
      this.#rounds.run(this.#rounds.otherNodes(), this.#request([], [script.sha]), collect, done);
    } else done();
  }

  /** Treats a cached script as loaded. The next sweep offers it to the other nodes. */
  adopt(script: Script): void {
    if (this.#deps.scripts.markLoaded(script)) this.#supplied.clear();
  }

  /** A node that connects may have restarted. Its id is not known yet. */
  peerConnected(): void {
    this.#supplied.clear();
  }

  /** Starts the offers that are due. The server calls it several times a second. */
  sweep(): void {
    const { scripts } = this.#deps;
    if (scripts.size === 0 || !this.#deps.isActive()) return;
    // A flush may have spared scripts that the other nodes have dropped.
    if (this.#clearings !== scripts.clearings) this.#supplied.clear();
    this.#clearings = scripts.clearings;
    for (const node of this.#rounds.liveNodes()) {
      if (this.#supplied.has(node) || this.#busy.has(node)) continue;
      this.#supplied.add(node);
      const hashes = Array.from(scripts.loaded, ({ sha }) => sha);
      if (hashes.length > 0) this.#offer(node, hashes, []);
    }
  }

  /** Keeps the scripts of another node's request, and returns the offered hashes that this node lacks. */
  answer({ name, content }: RedisClients): ClientResponse {
    const { scripts } = this.#deps;
    if (!this.#sharing.merge(name).knowsLastFlush)
      return errorResponse("UNAVAILABLE", "the sender of the scripts has missed a SCRIPT FLUSH");
    const reader = new CborReader(content);
    const offered = readHashes(reader.bytes());
    for (const script of readScripts(reader)) scripts.markLoaded(scripts.keep(script));
    let missing = "";
    for (const sha of offered) {
      const script = scripts.find(sha);
      if (script === undefined) missing += sha;
      else scripts.markLoaded(script);
    }
    return { kind: "value", value: utf8(missing), ageMs: 0 };
  }

  #offer(node: NodeId, offered: readonly string[], wanted: readonly string[]): void {
    const collect = (response: ClientResponse): boolean => {
      this.#busy.delete(node);
      const missing = valueIn(response);
      if (missing === undefined) this.#supplied.delete(node);
      else if (missing.length > 0) this.#offer(node, [], readHashes(missing));
      return true;
    };
    this.#busy.add(node);
    this.#rounds.run([node], this.#request(offered, wanted), collect, () => {});
  }

  /** The request carries as many of the `wanted` scripts as fit, and offers the others again. */
  #request(offered: readonly string[], wanted: readonly string[]): RoundRequest {
    const { texts, rest } = packScripts(this.#deps.scripts, wanted);
    const hashes = new ByteWriter(64);
    hashes.bytes(utf8([...offered, ...rest].join("")));
    return {
      subject: "loadedScripts",
      name: this.#sharing.state,
      content: concatBytes([hashes.view(), texts]),
    };
  }
}
