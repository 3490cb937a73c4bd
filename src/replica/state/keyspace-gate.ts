import { errorResponse, ProtocolError } from "../../../protocol/errors.ts";
import { type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import type { KeepKeyspaces } from "../../../protocol/log/log-command.ts";
import type { ErrorResponse } from "../../../protocol/messages.ts";
import { keyspaceIdSchema, list, whole } from "../../../protocol/schema.ts";

const DROPPED = errorResponse("NO_KEYSPACE", "the keyspace was dropped");

type Dump = readonly [drops: number, next: KeyspaceId, live: readonly KeyspaceId[]];

/**
 * Refuses writes to dropped keyspaces. A node that has not heard of a drop yet may still forward such a
 * write. If the group accepted the write, nothing would ever delete its data.
 *
 * `#live` holds the existing keyspaces with ids below `#next`. An id from `#next` on belongs to a keyspace
 * that was created after the gate's last update, so its writes are accepted.
 */
export class KeyspaceGate {
  #drops = 0;
  #next = keyspaceId(1);
  #live: ReadonlySet<KeyspaceId> = new Set();

  /** The number of keyspace drops that the group knows of. */
  get drops(): number {
    return this.#drops;
  }

  /** Returns the error for a write to the keyspace, or `undefined` if the write is accepted. */
  validate(id: KeyspaceId | undefined): ErrorResponse | undefined {
    return id === undefined || id >= this.#next || this.#live.has(id) ? undefined : DROPPED;
  }

  /**
   * Adopts a newer list of existing keyspaces. Returns the ids of all dropped keyspaces, as inclusive ranges.
   */
  keep({ drops, next, live }: KeepKeyspaces): (readonly [first: KeyspaceId, last: KeyspaceId])[] {
    if (drops <= this.#drops) return [];
    this.#drops = drops;
    this.#next = next;
    this.#live = new Set(live);
    const gone: [KeyspaceId, KeyspaceId][] = [];
    let from = 1;
    for (const id of [...live, next]) {
      if (from < id) gone.push([keyspaceId(from), keyspaceId(id - 1)]);
      from = id + 1;
    }
    return gone;
  }

  dump(): unknown {
    return [this.#drops, this.#next, [...this.#live]] satisfies Dump;
  }

  /** Throws `ProtocolError` (BAD_REQUEST) if `dump`, which another node sent, is invalid. */
  checkDump(dump: unknown): void {
    if (!Array.isArray(dump) || dump.length !== 3)
      throw new ProtocolError("BAD_REQUEST", "malformed keyspaces");
    whole(0, Number.MAX_SAFE_INTEGER)(dump[0], "drops of keyspaces");
    keyspaceIdSchema(dump[1], "the next keyspace");
    list(keyspaceIdSchema)(dump[2], "the keyspaces");
  }

  restore(dump: unknown): void {
    const [drops, next, live] = dump as Dump;
    this.#drops = drops;
    this.#next = next;
    this.#live = new Set(live);
  }
}
