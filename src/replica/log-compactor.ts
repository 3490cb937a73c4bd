import { type LogIndex, logIndex } from "../../protocol/ids.ts";
import type { RaftCore, RaftStatus } from "../raft/types.ts";
import type { AppliedState } from "./applied-state.ts";
import type { GroupLog } from "./log/group-log.ts";
import type { MissingData } from "./missing-data.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import type { SnapshotExchange } from "./snapshot/snapshot-exchange.ts";
import type { SnapshotInstaller } from "./snapshot/snapshot-installer.ts";
import type { Splitter } from "./split/splitter.ts";
import type { WriteQueue } from "./write/write-queue.ts";

type Dependencies = Pick<ReplicaDependencies, "group" | "logStore" | "executor" | "flushEngine" | "fail">;

interface Parts {
  readonly core: Pick<RaftCore, "role" | "lastIndex" | "status">;
  readonly log: Pick<GroupLog, "compacted" | "oldestSegment" | "lastIndexBefore">;
  readonly state: Pick<AppliedState, "index" | "replicatedIndex" | "hasData">;
  readonly writes: Pick<
    WriteQueue,
    "followLogTime" | "replicatedIndex" | "isTimeDue" | "hasQueued" | "proposeAlone"
  >;
  readonly snapshots: Pick<SnapshotExchange, "oldestNeeded">;
  readonly installer: Pick<SnapshotInstaller, "isInProgress">;
  readonly splits: Pick<Splitter, "isRecorded">;
  readonly missing: Pick<MissingData, "wantsSnapshot" | "storeBase">;
  readonly wake: () => void;
}

/** Drops the entries of a group's log that no restart, member or watcher needs any more. */
export class LogCompactor {
  readonly #deps: Dependencies;
  readonly #parts: Parts;

  constructor(deps: Dependencies, parts: Parts) {
    this.#deps = deps;
    this.#parts = parts;
  }

  /**
   * Compacts the log, and advances the log time of an idle group. To be called about once a second.
   *
   * - `flushedIndex`: the last entry that the engine has on disk. A restart needs the later entries.
   * - `oldestSegmentMax`: the first log segment that must be kept for clients that watch changes.
   * - `mayForget`: whether to drop even entries that a lagging member lacks, because the log is too large.
   *   That member then needs a snapshot.
   */
  compact(flushedIndex: LogIndex, oldestSegmentMax: number, mayForget: boolean): void {
    const { core, log, state, writes, snapshots, installer, splits, missing } = this.#parts;
    if (installer.isInProgress) return;
    missing.storeBase();
    if (!state.hasData) {
      // The snapshot may end at any entry that is in the log now.
      if (mayForget && !missing.wantsSnapshot) this.#compactWithoutData(flushedIndex);
      return;
    }
    const { replicas } = core.status();
    writes.followLogTime();
    if (core.role === "leader") this.#advanceIdleLog(replicas, flushedIndex, oldestSegmentMax);
    const sent = snapshots.oldestNeeded(replicas, state.index);
    // After a split, keep the entries that lagging members need, even with `mayForget`. A member creates its
    // replica of the new group by applying the split's entry, and a snapshot would skip that entry. This
    // holds until the cluster metadata records the split.
    const needed = mayForget && splits.isRecorded ? (sent ?? state.index) : state.replicatedIndex;
    const unwatched = log.lastIndexBefore(oldestSegmentMax);
    const compactTo = logIndex(Math.min(flushedIndex, needed, state.index, unwatched));
    if (compactTo > log.compacted.index) this.#deps.logStore.compact(this.#deps.group, compactTo);
  }

  /** A replica without data can send no snapshot, so it keeps every entry that some member may lack. */
  #compactWithoutData(flushedIndex: LogIndex): void {
    const { group, logStore, flushEngine, fail } = this.#deps;
    const { replicatedIndex, index } = this.#parts.state;
    const needed = Math.min(replicatedIndex, index);
    logStore.compact(group, logIndex(Math.min(flushedIndex, needed)));
    // Skipped entries do not fill the memtable.
    if (flushedIndex < needed) flushEngine().catch(fail);
  }

  /**
   * Proposes an entry without writes if an idle group needs one:
   * - to advance the log time;
   * - to give the group its first revision;
   * - to tell the members how far all of them have the log, so that they can delete old segments.
   */
  #advanceIdleLog(replicas: RaftStatus["replicas"], flushedIndex: LogIndex, oldestSegmentMax: number): void {
    const { core, log, state, writes, wake } = this.#parts;
    let replicatedIndex: LogIndex = core.lastIndex;
    for (const replica of replicas)
      if (replica.matchIndex < replicatedIndex) replicatedIndex = replica.matchIndex;
    writes.replicatedIndex = replicatedIndex;
    const oldest = log.oldestSegment;
    const known = state.replicatedIndex;
    const canCompact = replicatedIndex > known && flushedIndex > known;
    const holdsOldSegment = oldest !== undefined && oldest.number < oldestSegmentMax;
    const first = this.#deps.executor?.firstRecord;
    const isDue = first !== undefined || (canCompact && holdsOldSegment) || writes.isTimeDue;
    if (isDue && !writes.hasQueued) {
      writes.proposeAlone(first);
      wake();
    }
  }
}
