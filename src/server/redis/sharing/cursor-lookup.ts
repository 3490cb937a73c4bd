/**
 * Fetches the position of a SCAN cursor from the node that has returned the cursor. The command waits
 * meanwhile. If no node knows the cursor, the scan searches a shard for its key, which takes much longer.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { parseInt64 } from "../../../data/integer.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { Rounds, valueIn } from "./rounds.ts";
import type { SharingDependencies } from "./sharing.ts";

const NOTHING = new Uint8Array(0);

export class CursorLookup {
  readonly #deps: SharingDependencies;
  readonly #rounds: Rounds;
  /** The commands for which a lookup has begun, and whether it has ended. */
  readonly #hasEnded = new WeakMap<Arguments, boolean>();

  constructor(deps: SharingDependencies) {
    this.#deps = deps;
    this.#rounds = new Rounds(deps);
  }

  /** Whether the SCAN `args` may start. If the command must wait, `resume` is called later. */
  isReadyFor(args: Arguments, resume: () => void): boolean {
    const { cursors, isActive } = this.#deps;
    const cursor = parseInt64(args[1]!) ?? -1n;
    const position = cursors.positionOf(cursor);
    if (position === undefined || !("hash" in position) || !isActive()) return true;
    const hasEnded = this.#hasEnded.get(args);
    if (hasEnded !== undefined) return hasEnded;
    this.#hasEnded.set(args, false);
    const collect = (response: ClientResponse): boolean => {
      const found = valueIn(response);
      if (found === undefined) return false;
      const reader = new CborReader(found);
      cursors.remember(cursor, reader.uint(), new Uint8Array(reader.bytes()));
      return true;
    };
    const request = { subject: "cursor", name: args[1]!, content: NOTHING } as const;
    this.#rounds.run(this.#rounds.otherNodes(), request, collect, () => {
      this.#hasEnded.set(args, true);
      resume();
    });
    return false;
  }

  /** Answers the lookup of another node. */
  answer({ name }: RedisClients): ClientResponse {
    const position = this.#deps.cursors.positionOf(parseInt64(name) ?? -1n);
    if (position === undefined || "hash" in position || position.start === undefined)
      return { kind: "value", value: undefined, ageMs: 0 };
    const writer = new ByteWriter(64);
    writer.uint(position.shard);
    writer.bytes(position.start);
    return { kind: "value", value: writer.view(), ageMs: 0 };
  }
}
