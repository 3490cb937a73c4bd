/**
 * Waits until the nodes have applied a change of the cluster's metadata. The system group confirms a change
 * before its followers apply it, so a client could otherwise create a user through one node, and fail to log
 * in through the next.
 */
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { Rounds } from "./rounds.ts";
import type { SharingDependencies } from "./sharing.ts";

const POLL_MS = 10;
const NOTHING = new Uint8Array(0);

export class MetadataWait {
  readonly #deps: SharingDependencies;
  readonly #rounds: Rounds;

  constructor(deps: SharingDependencies) {
    this.#deps = deps;
    this.#rounds = new Rounds(deps);
  }

  /** Calls `done` when all nodes that answer have the same metadata. No poll starts after `waitMs`. */
  untilApplied(done: () => void): void {
    const { clock, cluster, isActive, waitMs } = this.#deps;
    const untilMs = clock.nowMs() + waitMs;
    if (isActive("metadataVersions"))
      clock.endOfTurn(() => this.#poll([cluster.self, ...this.#rounds.liveNodes()], untilMs, done));
    else done();
  }

  /** Tells a polling node the version of this node's metadata. The cached topology could be too old. */
  answer(sink: ReplySink, requestId: number): void {
    const reply: ReplySink["reply"] = (_requestId, response) =>
      sink.reply(
        requestId,
        response.kind === "topology"
          ? { kind: "integer", value: BigInt(response.topology.version) }
          : response,
      );
    this.#deps.handler.execute(
      { kind: "topology", known: undefined, subscribe: false },
      { reply },
      0,
      "redirect",
    );
  }

  #poll(nodes: readonly NodeId[], untilMs: number, done: () => void): void {
    const { clock } = this.#deps;
    const versions = new Set<bigint>();
    const collect = (response: ClientResponse): boolean => {
      if (response.kind === "integer") versions.add(response.value);
      return false;
    };
    this.#rounds.run(nodes, { subject: "metadataVersion", name: NOTHING, content: NOTHING }, collect, () => {
      if (versions.size <= 1 || clock.nowMs() >= untilMs) done();
      else clock.timer(POLL_MS, () => this.#poll(nodes, untilMs, done));
    });
  }
}
