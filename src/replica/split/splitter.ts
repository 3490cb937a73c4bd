/**
 * Splits a group in two. The parent keeps the lower shards, and a new group, the child, takes the upper ones.
 * Engine keys contain the shard and not the group, so no data moves.
 * `docs/internals/decisions/membership.md#splitting-groups` explains why each step is safe.
 *
 *  1. The leader proposes the split as an entry of its own (`split-proposer.ts`), at index I in term T.
 *  2. Each replica applies the entry and creates its replica of the child. The child's log continues after
 *     (I, T) with the same members, and the leader of term T leads the child too. So the child needs no
 *     election.
 *  3. The child's leader commits an entry and reports the new group, and the cluster metadata records both
 *     ranges. Until then, neither group changes its members or compacts entries that a member lacks.
 *
 * The Raft log is the write-ahead log of a split, so no write waits for the engine. The parent logs that I is
 * committed before the child logs anything. A node that restarts before its next flush therefore replays the
 * split without a leader, and finds the child's log.
 */
import { logIndex, type ShardId } from "../../../protocol/ids.ts";
import type { Split } from "../../../protocol/log/log-command.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { formatRange, type ShardRange, widthOf } from "../../../protocol/shard-range.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { GroupMeta } from "../group-meta.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import type { SnapshotInstaller } from "../snapshot/snapshot-installer.ts";
import { splitIn } from "../state/entry-codec.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import type { WriteQueue } from "../write/write-queue.ts";
import { PendingSplits } from "./pending-splits.ts";
import { SplitProposer } from "./split-proposer.ts";

/** The initial state of a child's replica. */
export interface ChildState {
  readonly machine: KeyValueMachine;
  readonly meta: GroupMeta;
}

export interface SplitDependencies {
  /** The range that contains the group's first shard according to the cluster metadata. */
  readonly recordedShards: () => ShardRange;
  /**
   * Whether the group has several shards, or descends from a group that had several. New members of such a
   * group must start from a snapshot.
   */
  readonly needsSnapshots: boolean;
  /** Builds the replica of a child, and adds that replica to the host. */
  readonly addChild: (child: ChildState) => SplittingReplica;
}

/** What a split uses of the parent's `Replica` and of the child's. */
interface SplittingReplica {
  readonly machine: KeyValueMachine | undefined;
  readonly splits: Splitter;
  proposeRaw(command: undefined): void;
  receive(message: GroupMessage, sentMs: number): void;
}

interface Parts {
  readonly replica: SplittingReplica;
  readonly core: RaftCore;
  readonly state: AppliedState;
  readonly writes: WriteQueue;
  readonly installer: SnapshotInstaller;
  readonly wake: () => void;
}

type Dependencies = ReplicaDependencies & { readonly splits?: SplitDependencies };

export class Splitter {
  /** Only a group of several shards can split. Other groups have neither `proposer` nor `pending`. */
  readonly proposer: SplitProposer | undefined;
  readonly pending: PendingSplits | undefined;
  readonly #deps: Dependencies;
  readonly #parts: Parts;

  constructor(deps: Dependencies, parts: Parts) {
    this.#deps = deps;
    this.#parts = parts;
    if (deps.splits === undefined || widthOf(deps.space!.shards) === 1) return;
    const { electionTicks } = deps.limits;
    this.proposer = new SplitProposer({ ...parts, machine: parts.replica.machine!, electionTicks });
    this.pending = new PendingSplits(deps.logStore.group(deps.group), parts.core);
    this.pending.recover(parts.state.index);
  }

  /**
   * Whether `shard`, which must not be below the group's first one, still belongs to this group. A replica
   * may learn of a split before it can apply the split, and then stops serving the upper shards at once.
   */
  keeps(shard: ShardId): boolean {
    if (shard >= this.#deps.space!.shards.end) return false;
    if (this.pending === undefined) return true;
    if (this.#parts.installer.excludes(shard)) return false;
    return shard < this.#deps.splits!.recordedShards().end && !this.pending.separates(shard);
  }

  /**
   * After a recovery from a lost majority, the leader's log may lack a split that the cluster metadata has
   * recorded. The leader executes nothing until it has repeated the split, because a request could use the
   * shards of the child group.
   */
  get mustRepeat(): boolean {
    if (this.pending === undefined || this.#parts.core.role !== "leader") return false;
    return this.#deps.splits!.recordedShards().end < this.#deps.space!.shards.end;
  }

  /**
   * Whether the cluster metadata and this replica agree on the group's shards. They differ from a split until
   * the metadata has recorded that split, and on a replica that has missed a split.
   */
  get isRecorded(): boolean {
    const { splits, space } = this.#deps;
    if (splits === undefined) return true;
    const { first, end } = splits.recordedShards();
    return first === space!.shards.first && end === space!.shards.end;
  }

  get allowsMemberChanges(): boolean {
    // A member that is removed during a split might never learn that the split is committed, and the child
    // may need that member's vote.
    if (!this.isRecorded || this.pending?.isInLog) return false;
    // New members must start from a snapshot, and Raft sends one only once the start of the log is compacted.
    const { splits, logStore, group } = this.#deps;
    return !splits?.needsSnapshots || logStore.group(group).compacted.index > 0;
  }

  /** See `SplitProposer.request`. */
  request(at: ShardId): void {
    if (this.#parts.core.role !== "leader" || !this.isRecorded) return;
    this.proposer?.request(at);
    this.#parts.wake();
  }

  /** To be called after each applied entry. If the entry is a split, starts the child's replica. */
  apply(entry: Entry): void {
    const split = this.pending && splitIn(entry);
    if (split === undefined) return;
    const { replica, core, writes, installer } = this.#parts;
    installer.cancel();
    const state = this.#shrink(split, entry);
    const child = state && this.#deps.splits!.addChild(state);
    writes.splitOff(split.at, child === undefined ? undefined : child.splits.#parts.writes);
    // Propose an empty entry, because followers learn from the next append that the split is committed.
    replica.proposeRaw(undefined);
    if (child === undefined) return;
    const { leader, term } = core;
    const childCore = child.splits.#parts.core;
    // If the leader that proposed the split still leads, it leads the child too, so the upper shards need not
    // wait for an election.
    if (leader !== undefined && term === entry.term && term === childCore.term)
      childCore.inheritLeader(leader);
    for (const { message, sentMs } of this.pending!.messagesFor(split.at)) child.receive(message, sentMs);
  }

  /** Takes the upper shards from the parent. Returns `undefined` if the split creates no child. */
  #shrink({ at, discardsChild }: Split, { index, term }: Entry): ChildState | undefined {
    const { group, logStore, space, log } = this.#deps;
    // A recovery may propose the same split twice.
    if (at >= space!.shards.end) return undefined;
    const { hardState } = logStore.group(group);
    logStore.append(group, { ...hardState, commit: logIndex(Math.max(hardState.commit, index)) }, []);
    this.proposer!.cancel();
    const machine = this.#parts.replica.machine!.splitOff(at);
    log.info("splits a group", { group, index, upper: formatRange(machine.data.shards), discardsChild });
    if (discardsChild) {
      machine.data.deleteAll();
      return undefined;
    }
    const { logTimeMs, replicatedIndex, membership, lostAfter } = this.#parts.state;
    const { bank } = space!;
    return {
      machine,
      meta: {
        applied: index,
        base: { index, term },
        logTimeMs,
        replicatedIndex,
        membership,
        bank,
        dump: null,
        lostAfter,
      },
    };
  }
}
