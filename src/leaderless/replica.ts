/** Answers the other replicas' writes and scans from this node's records. */

import { type KeyspaceId, type LogIndex, logIndex, type NodeId, type ShardId } from "../../protocol/ids.ts";
import { SCAN_BYTES_MAX } from "../../protocol/limits.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { latestTimestampOf, mergeEncoded } from "./core/record-format.ts";
import { placeOfRecord } from "./keys.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { RecordStore } from "./record-store.ts";
import type { KeyRecord, ReplicaMessage } from "./replica-messages.ts";

type Message<Kind extends ReplicaMessage["kind"]> = Extract<ReplicaMessage, { readonly kind: Kind }>;

export class LeaderlessReplica {
  readonly #context: LeaderlessContext;

  constructor(context: LeaderlessContext) {
    this.#context = context;
  }

  /** Merges a record. The answer goes out when the result is durable. */
  write(from: NodeId, message: Message<"write">): void {
    const { observe, send, store } = this.#context;
    const { id, record } = message;
    if (this.refusesVersion(from, message)) return;
    if (store.readOnlyReason !== undefined) {
      send(from, { kind: "refused", id, reason: "readOnly", version: message.version });
      return;
    }
    observe(latestTimestampOf(record));
    const before = store.newest(message);
    if (before === null) {
      this.#refuse(from, id);
      return;
    }
    const merged = before === undefined ? record : mergeEncoded(before, record);
    if (merged !== before) {
      // The record is a part of a frame, and so is the key.
      const place = { shard: message.shard, keyspace: message.keyspace, key: message.key };
      store.put(place, before, merged === record ? record.slice() : merged);
    }
    store.acknowledge({ node: from, id });
  }

  scan(from: NodeId, message: Message<"scan">): void {
    if (this.refusesVersion(from, message)) return;
    const { isRefilling, send, store } = this.#context;
    const page = isRefilling(message.shard) ? undefined : unlessDamaged(() => readPage(store, message));
    if (page === undefined) this.#refuse(from, message.id);
    else send(from, { kind: "page", id: message.id, ...page });
  }

  /**
   * A coordinator that knows older replicas of the shard than this node could miss some of the new ones. And
   * this node may have no replica any more, or not yet: then its answer stands for nothing.
   */
  refusesVersion(
    from: NodeId,
    { id, shard, version }: { id: number; shard: ShardId; version: LogIndex },
  ): boolean {
    const known = this.#context.setsOf(shard)?.version;
    if (known !== undefined && known <= version) return false;
    this.#context.send(from, { kind: "refused", id, reason: "membership", version: known ?? logIndex(0) });
    return true;
  }

  #refuse(from: NodeId, id: number): void {
    this.#context.send(from, { kind: "refused", id, reason: "membership", version: logIndex(0) });
  }
}

/** Up to `limit` records in the order of their keys, deleted ones included. */
export function readPage(
  store: RecordStore,
  {
    shard,
    keyspace,
    start,
    end,
    limit,
  }: {
    readonly shard: ShardId;
    readonly keyspace: KeyspaceId;
    readonly start: Uint8Array;
    readonly end: Uint8Array | undefined;
    readonly limit: number;
  },
): { readonly more: boolean; readonly records: readonly KeyRecord[] } {
  const records: KeyRecord[] = [];
  let bytes = 0;
  using found = store.records(shard, keyspace, start, end);
  while (found.next()) {
    if (records.length === limit || bytes >= SCAN_BYTES_MAX) return { more: true, records };
    const { key } = placeOfRecord(found.key);
    const record = found.value.slice();
    bytes += key.length + record.length;
    records.push({ key, record });
  }
  return { more: false, records };
}
