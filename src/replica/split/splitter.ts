/**
 * Splits a group in two. The parent keeps the lower shards, and a new group, the child, takes the upper ones.
 * Engine keys contain the shard and not the group, so no data moves.
 * `docs/internals/decisions/splitting-groups.md` explains why each step is safe.
 *
 *  1. The leader proposes the split as an entry of its own (`split-proposer.ts`), at index I in term T.
 *  2. Each replica applies the entry and creates its replica of the child. The child's log continues after
 *     (I, T) with the same members, and
 *     the leader of term T leads the child too. So the child needs no election.
 *  3. The child's leader commits an entry and reports the new group, and the cluster metadata records both
 *     ranges. Until then, neither group
 *     changes its members or compacts entries that a member lacks.
 *
 * The Raft log is the write-ahead log of a split, so no write waits for the engine. The parent logs that I is
 * committed before the child logs anything. A node that restarts before its next flush therefore replays the
 * split without a leader, and finds the child's log.
 */
import { logIndex } from "../../../protocol/ids.ts";
import type { Split } from "../../../protocol/log/log-command.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { GroupMeta } from "../group-meta.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import type { WriteQueue } from "../write/write-queue.ts";
import { PendingSplits } from "./pending-splits.ts";
import { SplitProposer } from "./split-proposer.ts";

/** The initial state of a child's replica. */
export interface ChildState {
  readonly machine: KeyValueMachine;
  readonly meta: GroupMeta;
}

type Dependencies = Pick<ReplicaDependencies, "group" | "logStore" | "space" | "limits" | "log">;

export class Splitter {
  readonly proposer: SplitProposer;
  readonly pending: PendingSplits;
  readonly #deps: Dependencies;
  readonly #machine: KeyValueMachine;
  readonly #state: AppliedState;

  constructor(
    deps: Dependencies,
    machine: KeyValueMachine,
    core: RaftCore,
    state: AppliedState,
    writes: WriteQueue,
  ) {
    this.#deps = deps;
    this.#machine = machine;
    this.#state = state;
    this.proposer = new SplitProposer({
      core,
      state,
      machine,
      writes,
      electionTicks: deps.limits.electionTicks,
    });
    this.pending = new PendingSplits(deps.logStore.group(deps.group), core);
    this.pending.recover(state.index);
  }

  /** Shrinks the parent, whose last applied entry is the split. `undefined`: there is no child. */
  apply({ at, discardsChild }: Split, { index, term }: Entry): ChildState | undefined {
    const { group, logStore, space, log } = this.#deps;
    // A recovery may propose the same split twice.
    if (at >= this.#machine.data.shards.end) return undefined;
    const { hardState } = logStore.group(group);
    logStore.append(group, { ...hardState, commit: logIndex(Math.max(hardState.commit, index)) }, []);
    this.proposer.cancel();
    const machine = this.#machine.splitOff(at);
    log.info("splits a group", { group, index, upper: formatRange(machine.data.shards), discardsChild });
    if (discardsChild) {
      machine.data.deleteAll();
      return undefined;
    }
    const { logTimeMs, replicatedIndex, membership } = this.#state;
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
      },
    };
  }
}
