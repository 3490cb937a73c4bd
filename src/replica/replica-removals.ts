import { type GroupId, shardOfGroup } from "../../protocol/ids.ts";
import { type ShardRange, shardRange } from "../../protocol/shard-range.ts";
import type { Engine } from "../storage/engine.ts";
import { readMeta, shardsInMeta } from "./group-meta.ts";
import type { LogStore } from "./log/log-store.ts";
import { metaKey, spanOfShards } from "./state/engine-keys.ts";

export interface RemovalDependencies {
  readonly engine: Engine;
  readonly logStore: LogStore;
  readonly fail: (error: Error) => void;
}

/**
 * Removes replicas from this node. A crash at any point must not leave half a replica, or forget the votes
 * that the replica has given.
 *
 * 1. The log store records that the replica is dropped, with its term, its vote and its last log position.
 * 2. Once that record is durable, the replica's data is deleted from the engine.
 * 3. Once the deletion is durable, the log store records it too. The group may then get a new replica here.
 *
 * A node that restarts between steps 1 and 3 continues with step 2.
 */
export class ReplicaRemovals {
  readonly #deps: RemovalDependencies;
  readonly #inProgress = new Map<GroupId, ShardRange>();
  /**
   * The groups whose removal waits for the log's next flush (`#noted`), or for the flush that is running
   * (`#flushing`).
   */
  #noted: GroupId[] = [];
  #flushing: GroupId[] = [];

  constructor(deps: RemovalDependencies) {
    this.#deps = deps;
  }

  /**
   * Whether this node is still removing a replica that has any of these shards. A new replica must wait for
   * that removal.
   */
  overlaps({ first, end }: ShardRange): boolean {
    for (const removed of this.#inProgress.values())
      if (removed.first < end && first < removed.end) return true;
    return false;
  }

  begin(group: GroupId, shards: ShardRange): void {
    this.#deps.logStore.drop(group);
    this.#inProgress.set(group, shards);
    this.#noted.push(group);
  }

  /** After a restart, deletes the data of a replica that the log store has already recorded as dropped. */
  resume(group: GroupId): void {
    // Without metadata, the group's shard range is unknown. But then no data is left to delete either, so the
    // group's first shard can stand in for the range.
    const meta = readMeta(this.#deps.engine, group);
    this.#inProgress.set(
      group,
      meta === undefined ? shardRange(shardOfGroup(group)) : shardsInMeta(group, meta),
    );
    this.#clear([group]);
  }

  /** Call it when a flush of the log begins. That flush will make all removals begun so far durable. */
  flushStarted(): void {
    this.#flushing = this.#noted;
    this.#noted = [];
  }

  /** Call it when the flush has ended. Deletes the data of the replicas whose removal it made durable. */
  flushEnded(): void {
    const groups = this.#flushing;
    this.#flushing = [];
    if (groups.length > 0) this.#clear(groups);
  }

  #clear(groups: readonly GroupId[]): void {
    const { engine, logStore, fail } = this.#deps;
    const batch = engine.newBatch();
    for (const group of groups) {
      const [gte, lt] = spanOfShards(this.#inProgress.get(group)!);
      batch.deleteRange(gte, lt);
      batch.delete(metaKey(group));
    }
    engine.writeUnlogged(batch);
    engine.flush().then(() => {
      for (const group of groups) {
        logStore.cleared(group);
        this.#inProgress.delete(group);
      }
    }, fail);
  }
}
