/**
 * Ids of Redis connections. They are below 2^53: the upper 21 bits are a hash of the node's name, and the
 * lower 32 count connections. The count starts at a random number, so that neither a restarted node nor a
 * node with the same hash repeats an id in practice.
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import type { Random } from "../../../env/env.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { xxh64 } from "../../../lib/hash.ts";

const IDS_PER_NODE = 2 ** 32;

export class ClientIds {
  /** Ids issued since the node started. */
  issued = 0;
  readonly #base: number;
  readonly #start: number;

  constructor(node: NodeId, random: Random) {
    this.#base = baseOf(node);
    this.#start = random.below(IDS_PER_NODE / 4);
  }

  /**
   * Ids grow, as in Redis, for at least three billion connections. Then they wrap around, and skip those that
   * are `open`.
   */
  next(open: { has(id: number): boolean }): number {
    const id = this.#base + 1 + ((this.#start + this.issued++) % (IDS_PER_NODE - 1));
    return open.has(id) ? this.next(open) : id;
  }
}

/** Whether `node` could have issued the id. */
export function mayOwn(node: NodeId, id: number): boolean {
  return id - (id % IDS_PER_NODE) === baseOf(node);
}

function baseOf(node: NodeId): number {
  return Number(xxh64(utf8(node)) >> 43n) * IDS_PER_NODE;
}
