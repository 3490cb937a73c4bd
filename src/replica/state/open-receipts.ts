/**
 * The receipts of a group that are not settled yet (`src/data/receipts.ts`). Their rows are in the engine.
 * Their names and times are also in memory, as replicated state. So the leader finds the receipts that are
 * due without a scan, which would have to skip the tombstones of all settled ones.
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
}

export type ReceiptsDump = readonly (readonly [
  name: string,
  keyspaceShard: number,
  openedMs: number,
  dueMs: number,
])[];

/** The due time of a receipt whose client has left. */
export const ABANDONED = 0;

const count = whole(0, Number.MAX_SAFE_INTEGER);
export const receiptsDumpSchema: Schema<ReceiptsDump> = list((row, path) => {
  if (!Array.isArray(row) || row.length !== 4) throw new ProtocolError("BAD_REQUEST", "malformed receipt");
  return [text(row[0], path), count(row[1], path), count(row[2], path), count(row[3], path)];
});

export class OpenReceipts {
  /** No receipt is due earlier. */
  nextDueMs = Number.POSITIVE_INFINITY;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** In the order of the pops. */
  readonly #byName = new Map<string, OpenReceipt>();

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  get count(): number {
    return this.#byName.size;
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
      this.#buffer.delete(this.#keys.of(shard, keyspace, key));
      this.#byName.delete(name);
      return;
    }
    const dueMs = event === ("abandoned" satisfies Settlement) ? ABANDONED : timeMs + RECEIPT_TIMEOUT_MS;
    if (mutation.kind === "put") {
      this.#buffer.put(this.#keys.of(shard, keyspace, key), mutation.value, 0, revision);
      this.#byName.set(name, { name, shard, keyspace: ownerOf(keyspace), openedMs: timeMs, dueMs });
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
    this.nextDueMs = all.reduce((ms, { dueMs }) => Math.min(ms, dueMs), Number.POSITIVE_INFINITY);
    return all.filter(({ dueMs }) => dueMs <= nowMs).reverse();
  }

  /** Deletes the receipts of the keyspace shards that match. */
  deleteAll(matches: (keyspaceShard: number) => boolean): void {
    for (const keyspaceShard of new Set(this.#take(matches).map(([, place]) => place))) {
      const keyspace = receiptsOf(keyspaceAt(keyspaceShard));
      this.#buffer.deleteRange(...this.#keys.keyspaceSpan(shardAt(keyspaceShard), keyspace));
    }
  }

  /** Gives up the shards from `at` on, and returns their receipts. */
  splitOff(at: ShardId): ReceiptsDump {
    return this.#take((keyspaceShard) => shardAt(keyspaceShard) >= at);
  }

  dump(): ReceiptsDump {
    return Array.from(this.#byName.values(), ({ name, shard, keyspace, openedMs, dueMs }) => [
      name,
      keyspaceShardOf(shard, keyspace),
      openedMs,
      dueMs,
    ]);
  }

  restore(dump: ReceiptsDump): void {
    this.#byName.clear();
    this.nextDueMs = Number.POSITIVE_INFINITY;
    for (const [name, place, openedMs, dueMs] of dump) {
      this.#byName.set(name, { name, shard: shardAt(place), keyspace: keyspaceAt(place), openedMs, dueMs });
      this.nextDueMs = Math.min(this.nextDueMs, dueMs);
    }
  }

  #take(matches: (keyspaceShard: number) => boolean): ReceiptsDump {
    const taken = this.dump().filter(([, keyspaceShard]) => matches(keyspaceShard));
    for (const [name] of taken) this.#byName.delete(name);
    return taken;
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
