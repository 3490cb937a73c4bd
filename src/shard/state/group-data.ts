import type { Edit, KeyMutation, Mutation } from "../../../protocol/effects.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { formatRange, hasShard, type ShardRange, shardsIn, widthOf } from "../../../protocol/shard-range.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import type { KeyEntry, KeyRange, ScanPage } from "../../data/transaction.ts";
import { broken, unreachable } from "../../lib/assert.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import type { EngineIterator } from "../../storage/engine.ts";
import type { KeyTrace } from "../../storage/key-trace.ts";
import { readScanPage } from "../read/scan-page.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { EngineKeys } from "./engine-keys.ts";
import { spanOfShards } from "./engine-keys.ts";
import { WatchedKeys } from "./watched-keys.ts";

/** The revision of a group that has begun to log effects, and of the values that it had stored before. */
export const FIRST_REVISION = 1;

/** The keys of a group after its applied log entries, in the node's engine. */
export class GroupData {
  #shards: ShardRange;
  /** By shard, from the first one on. */
  #watched: WatchedKeys[];
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** By engine key: the values that the current log entry has edited. */
  readonly #edited = new Map<string, EditedEntry>();
  /** The revision of the last applied write; 0: the group has applied no record of feature level 3. */
  revision = 0;
  /** The latest deadline that any key was ever given; 0: none. */
  latestDeadlineMs = 0;
  /** Counts the bytes that edits have written to the engine. A short log entry may rewrite long values. */
  rewrittenBytes = 0;

  /** `replicaId` must differ from that of every other replica of these shards, past or present. */
  constructor(shards: ShardRange, keys: EngineKeys, buffer: ApplyBuffer, replicaId: string) {
    this.#shards = shards;
    this.#watched = shardsIn(shards).map(() => new WatchedKeys(replicaId));
    this.#keys = keys;
    this.#buffer = buffer;
    // A group of several shards never logs legacy commands, which name no shard.
    if (widthOf(shards) > 1) this.revision = FIRST_REVISION;
  }

  get shards(): ShardRange {
    return this.#shards;
  }

  watched(shard: ShardId): WatchedKeys {
    return this.#watched[shard - this.#shards.first]!;
  }

  /** Gives up the shards from `at` on, and returns them. */
  splitOff(at: ShardId): GroupData {
    const { first, end } = this.#shards;
    const upper = new GroupData({ first: at, end }, this.#keys, this.#buffer, "");
    upper.#watched = this.#watched.splice(at - first);
    upper.revision = this.revision;
    upper.latestDeadlineMs = this.latestDeadlineMs;
    this.#shards = { first, end: at };
    return upper;
  }

  /** Deletes everything that the engine holds of the shards. */
  deleteAll(): void {
    this.#buffer.deleteRange(...spanOfShards(this.#shards));
    this.#buffer.commit();
  }

  /** Borrowed until the next engine key is encoded, for any shard. */
  engineKey(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): Uint8Array {
    return this.#keys.of(shard, keyspace, key);
  }

  /** The stored entry, which may have expired. Borrowed until the next call into the engine. */
  get(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): KeyEntry | undefined {
    const entry = this.#buffer.reader().getEntry(this.engineKey(shard, keyspace, key));
    if (entry === undefined || entry.revision !== 0 || this.revision === 0) return entry;
    const { value, expiresAt, isCollection } = entry;
    return { value, expiresAt, revision: FIRST_REVISION, isCollection };
  }

  /** Reads one page at the log time `now`. See `readScanPage`. */
  scan(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    range: KeyRange,
    options: { readonly now: number; readonly deletedKeysMax?: number },
    isOverdue: (deadline: number) => boolean,
  ): ScanPage | undefined {
    const [gte, lt] = this.#keys.keyspaceSpan(shard, keyspace);
    return readScanPage(this.#buffer.reader(), gte, lt, range, options, isOverdue);
  }

  /** Iterates over the engine keys from `start` to `end` (excluded) at the log time `now`. */
  iterate(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    start: Uint8Array,
    end: Uint8Array | undefined,
    now: number,
    deletedKeysMax: number,
  ): EngineIterator {
    const keys = this.#keys;
    const gte = keys.of(shard, keyspace, start).slice();
    const lt =
      end === undefined ? keys.keyspaceSpan(shard, keyspace)[1] : keys.of(shard, keyspace, end).slice();
    return this.#buffer.reader().iterate({ gte, lt, now, deletedKeysMax });
  }

  trace(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, nowMs: number): KeyTrace {
    return this.#buffer.reader().trace(this.engineKey(shard, keyspace, key), nowMs);
  }

  /** Applies a mutation at the current revision. Reads see edits only after `flushEdits`. */
  apply(mutation: Mutation): void {
    if (!hasShard(this.#shards, mutation.shard))
      broken(`the group of ${formatRange(this.#shards)} cannot apply a mutation of shard ${mutation.shard}`);
    switch (mutation.kind) {
      case "put": {
        const { value, deadline, isCollection } = mutation;
        this.#buffer.put(this.#replace(mutation), value, deadline, this.revision, isCollection);
        this.#noteDeadline(deadline);
        return;
      }
      case "delete":
        this.#buffer.delete(this.#replace(mutation));
        return;
      case "splice":
      case "setDeadline":
        this.#edit(mutation);
        return;
      case "clear":
        this.deleteKeyspaces(mutation.shard, mutation.keyspace, mutation.keyspace);
        return;
      case "notify":
        return;
      default:
        unreachable(mutation, "cannot apply a mutation");
    }
  }

  /** Writes each edited value to the engine, once for all of its edits. */
  flushEdits(): void {
    if (this.#edited.size === 0) return;
    for (const [name, { value, expiresAt, revision, isCollection }] of this.#edited) {
      this.#buffer.put(bytesOfName(name), value, expiresAt, revision, isCollection);
      this.rewrittenBytes += value.length;
    }
    this.#edited.clear();
  }

  /** Deletes every key of the keyspaces from `first` to `last`. Watch tokens notice that as they notice expiry. */
  deleteKeyspaces(shard: ShardId, first: KeyspaceId | undefined, last: KeyspaceId | undefined): void {
    this.flushEdits();
    const [gte] = this.#keys.keyspaceSpan(shard, first);
    const [, lt] = this.#keys.keyspaceSpan(shard, last);
    this.#buffer.deleteRange(gte, lt);
  }

  /** Returns the engine key of a value that is being overwritten or deleted. */
  #replace({ shard, keyspace, key }: KeyMutation): Uint8Array {
    const engineKey = this.engineKey(shard, keyspace, key);
    this.watched(shard).changed(engineKey);
    if (this.#edited.size > 0) this.#edited.delete(nameOfBytes(engineKey));
    return engineKey;
  }

  #edit(edit: Edit): void {
    const { shard, keyspace, key } = edit;
    const engineKey = this.engineKey(shard, keyspace, key);
    this.watched(shard).changed(engineKey);
    const name = nameOfBytes(engineKey);
    let entry = this.#edited.get(name);
    if (entry === undefined) {
      entry = new EditedEntry(
        this.get(shard, keyspace, key) ??
          broken(
            `shard ${shard}: revision ${this.revision} changes a key that this replica has lost; replace the node`,
          ),
      );
      this.#edited.set(name, entry);
    }
    entry.apply(edit, this.revision);
    this.#noteDeadline(entry.expiresAt);
  }

  #noteDeadline(deadline: number): void {
    if (deadline > this.latestDeadlineMs) this.latestDeadlineMs = deadline;
  }
}
