/**
 * The receipts of a group that are not settled yet (`src/data/receipts.ts`). They are replicated state in
 * memory, like sessions. Most are settled within milliseconds, and so never cost the engine a write or a
 * tombstone. Only the rows that exceed a budget of memory are stored in the engine.
 *
 * Three mutations of a row exist: `put` opens a receipt, `delete` closes it, and `notify` changes its time.
 */
import { ProtocolError } from "../../../protocol/errors.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation, Mutation } from "../../../protocol/log/mutations.ts";
import { list, type Schema, text, whole } from "../../../protocol/schema.ts";
import { RECEIPT_TIMEOUT_MS } from "../../data/receipts.ts";
import { NO_EVENT, type Settlement } from "../../data/transaction.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { EngineKeys } from "./engine-keys.ts";
import { ownerOf, receiptsOf } from "./hidden-keyspaces.ts";
import { keyspaceAt, keyspaceShardOf, shardAt } from "./keyspace-shards.ts";

export interface OpenReceipt {
  readonly name: string;
  readonly shard: ShardId;
  /** The keyspace of the popped key. */
  readonly keyspace: KeyspaceId | undefined;
  /** The log time of the pop. */
  readonly openedMs: number;
  /** The log time from which the leader returns the elements, or `ABANDONED`. */
  dueMs: number;
  /** Set by a leader whose return has failed: the log time of the next attempt. It is not replicated. */
  retryMs?: number;
  /** The row's value, or `null` if it is in the engine. */
  readonly row: Uint8Array | null;
}

export type ReceiptsDump = readonly (readonly [
  name: string,
  keyspaceShard: number,
  openedMs: number,
  dueMs: number,
  row: Uint8Array | null,
])[];

/** The due time of a receipt whose client has left. */
export const ABANDONED = 0;
/** The rows in memory are a part of the group's meta, so their total size must stay small. */
const MEMORY_BYTES_MAX = 512 * 1024;

const count = whole(0, Number.MAX_SAFE_INTEGER);
export const receiptsDumpSchema: Schema<ReceiptsDump> = list((items, path) => {
  const [name, place, openedMs, dueMs, row] = list((item) => item)(items, path);
  if (row !== null && !(row instanceof Uint8Array))
    throw new ProtocolError("BAD_REQUEST", "malformed receipt");
  return [text(name, path), count(place, path), count(openedMs, path), count(dueMs, path), row];
});

export class OpenReceipts {
  /** No receipt is due earlier. */
  nextDueMs = Number.POSITIVE_INFINITY;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** In the order of the pops. */
  readonly #byName = new Map<string, OpenReceipt>();
  #memoryBytes = 0;

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  get count(): number {
    return this.#byName.size;
  }

  /** How many receipts this replica has failed to return as a leader. */
  get failedCount(): number {
    return this.#byName.values().reduce((sum, { retryMs }) => sum + Number(retryMs !== undefined), 0);
  }

  get oldest(): OpenReceipt | undefined {
    return this.#byName.values().next().value;
  }

  has(shard: ShardId, name: string): boolean {
    return this.#byName.get(name)?.shard === shard;
  }

  /** Applies a mutation of a row, from an entry with the log time `timeMs`. */
  apply(mutation: KeyMutation, revision: number, timeMs: number): void {
    const { shard, keyspace, key, event } = mutation;
    const name = nameOfBytes(key);
    if (mutation.kind === "delete") {
      const open = this.#byName.get(name)!;
      if (open.row === null) this.#buffer.delete(this.#keys.of(shard, keyspace, key));
      this.#remove(open);
      return;
    }
    const dueMs = event === ("abandoned" satisfies Settlement) ? ABANDONED : timeMs + RECEIPT_TIMEOUT_MS;
    if (mutation.kind === "put") {
      const { value } = mutation;
      const row = this.#memoryBytes + value.length <= MEMORY_BYTES_MAX ? new Uint8Array(value) : null;
      if (row === null) this.#buffer.put(this.#keys.of(shard, keyspace, key), value, 0, revision);
      this.#add({ name, shard, keyspace: ownerOf(keyspace), openedMs: timeMs, dueMs, row });
    } else {
      // A renewal may arrive late, after the client has left.
      const open = this.#byName.get(name)!;
      if (open.dueMs !== ABANDONED) open.dueMs = dueMs;
    }
    this.nextDueMs = Math.min(this.nextDueMs, dueMs);
  }

  /**
   * The receipts that are due at `nowMs`, the newest first. Returning them in this order restores the order
   * of a list.
   */
  due(nowMs: number): readonly OpenReceipt[] {
    const all = [...this.#byName.values()];
    const dueMsOf = ({ dueMs, retryMs = 0 }: OpenReceipt): number => Math.max(dueMs, retryMs);
    this.nextDueMs = all.reduce((ms, open) => Math.min(ms, dueMsOf(open)), Number.POSITIVE_INFINITY);
    return all.filter((open) => dueMsOf(open) <= nowMs).reverse();
  }

  /** Deletes the receipts of the keyspace shards that match. */
  deleteAll(matches: (keyspaceShard: number) => boolean): void {
    const stored = this.#take(matches).flatMap(([, place, , , row]) => (row === null ? [place] : []));
    for (const keyspaceShard of new Set(stored)) {
      const keyspace = receiptsOf(keyspaceAt(keyspaceShard));
      this.#buffer.deleteRange(...this.#keys.keyspaceSpan(shardAt(keyspaceShard), keyspace));
    }
  }

  /** Gives up the shards from `at` on, and returns their receipts. */
  splitOff(at: ShardId): ReceiptsDump {
    return this.#take((keyspaceShard) => shardAt(keyspaceShard) >= at);
  }

  dump(): ReceiptsDump {
    return Array.from(this.#byName.values(), ({ name, shard, keyspace, openedMs, dueMs, row }) => [
      name,
      keyspaceShardOf(shard, keyspace),
      openedMs,
      dueMs,
      row,
    ]);
  }

  restore(dump: ReceiptsDump): void {
    this.#byName.clear();
    this.#memoryBytes = 0;
    this.nextDueMs = Number.POSITIVE_INFINITY;
    for (const [name, place, openedMs, dueMs, borrowed] of dump) {
      const row = borrowed && new Uint8Array(borrowed);
      this.#add({ name, shard: shardAt(place), keyspace: keyspaceAt(place), row, openedMs, dueMs });
      this.nextDueMs = Math.min(this.nextDueMs, dueMs);
    }
  }

  #take(matches: (keyspaceShard: number) => boolean): ReceiptsDump {
    const taken = this.dump().filter(([, keyspaceShard]) => matches(keyspaceShard));
    for (const [name] of taken) this.#remove(this.#byName.get(name)!);
    return taken;
  }

  #add(open: OpenReceipt): void {
    this.#byName.set(open.name, open);
    this.#memoryBytes += open.row?.length ?? 0;
  }

  #remove(open: OpenReceipt): void {
    this.#byName.delete(open.name);
    this.#memoryBytes -= open.row?.length ?? 0;
  }
}

/** The mutation that stores a row of a receipt of `owner`, or that settles the row. */
export function receiptMutation(
  shard: ShardId,
  owner: KeyspaceId | undefined,
  key: Uint8Array,
  change: Uint8Array | Settlement,
): Mutation {
  const keyspace = receiptsOf(owner);
  const event = NO_EVENT;
  if (change === "delivered") return { kind: "delete", shard, keyspace, key, event, indexedDeadline: 0 };
  if (typeof change === "string") return { kind: "notify", shard, keyspace, key, event: change };
  return {
    kind: "put",
    shard,
    keyspace,
    key,
    event,
    value: change,
    deadline: 0,
    isCollection: false,
    indexedDeadline: 0,
  };
}
