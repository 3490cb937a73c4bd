/**
 * Deletes the records of a replica that may have been removed from its shard and added again without
 * noticing.
 *
 * The members of a shard forget a deletion once all of them have it. A node that was not a member at that
 * time still has the deleted value, and its hints or a repair would bring it back. So each replica stores the
 * index of the last configuration that it served under. A node always returns as a learner. If its Raft log
 * does not prove that it has been a member since that index, it deletes its records before it serves again.
 */

import type { LogIndex, NodeId, ShardId } from "../../protocol/ids.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { configurationKey } from "./keys.ts";
import type { RecordStore } from "./record-store.ts";

export interface StaleReplicasDependencies {
  readonly self: NodeId;
  readonly engine: Pick<Engine, "getSync">;
  readonly store: RecordStore;
  readonly setsOf: (shard: ShardId) => QuorumSets | undefined;
  /** The log index from which this node is known to have been a member of the shard without interruption. */
  readonly memberSince: (shard: ShardId) => LogIndex;
  readonly onCleared: (shard: ShardId) => void;
}

/** Below every log index. */
const NEVER_SERVED = -1;

export class StaleReplicas {
  readonly #deps: StaleReplicasDependencies;
  /** By shard: the index of the last configuration that this node served under. */
  readonly #served = new Map<ShardId, number>();
  readonly #clearing = new Set<ShardId>();

  constructor(deps: StaleReplicasDependencies) {
    this.#deps = deps;
  }

  /** The replicas of a shard; `undefined` if this node has none, or is deleting its stale records. */
  setsOf(shard: ShardId): QuorumSets | undefined {
    const { memberSince, self, setsOf, store } = this.#deps;
    const sets = setsOf(shard);
    if (sets === undefined || this.#clearing.has(shard)) return undefined;
    const served = this.#served.get(shard) ?? this.#load(shard);
    if (sets.version <= served) return sets;
    const isLearner = sets.bitOf(self) === 0;
    if (isLearner && served < memberSince(shard) && store.hasRecords(shard)) {
      this.#clear(shard);
      return undefined;
    }
    this.#save(shard, sets.version);
    return sets;
  }

  /** If the disk is full, the next call of `setsOf` tries again. */
  #clear(shard: ShardId): void {
    const { onCleared, store } = this.#deps;
    this.#clearing.add(shard);
    store.clearShard(shard, () => {
      this.#clearing.delete(shard);
      onCleared(shard);
    });
  }

  #load(shard: ShardId): number {
    const bytes = unlessDamaged(() => this.#deps.engine.getSync(configurationKey(shard)));
    const index =
      bytes === undefined ? NEVER_SERVED : new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0);
    this.#served.set(shard, index);
    return index;
  }

  #save(shard: ShardId, index: LogIndex): void {
    const bytes = new Uint8Array(8);
    new DataView(bytes.buffer).setFloat64(0, index);
    this.#deps.store.batch.put(configurationKey(shard), bytes);
    this.#served.set(shard, index);
  }
}
