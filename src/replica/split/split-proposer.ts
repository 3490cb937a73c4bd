import type { ShardId } from "../../../protocol/ids.ts";
import { isJoint } from "../../raft/configuration.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import type { WriteQueue } from "../write/write-queue.ts";

export interface ProposerDependencies {
  readonly core: RaftCore;
  readonly state: Pick<AppliedState, "index">;
  readonly machine: Pick<KeyValueMachine, "data" | "activeRestore">;
  readonly writes: Pick<WriteQueue, "proposeAlone">;
  readonly electionTicks: number;
}

/**
 * The first attempt holds writes for this long. Each further attempt doubles the time, so that distant
 * members can catch up.
 */
const HOLD_TICKS_MIN = 2;

/**
 * Proposes a split on the leader. It first holds back new writes until the whole log is applied and every
 * member has the whole log. So no write is in flight during the split, and every member applies the split's
 * entry instead of skipping it with a snapshot.
 */
export class SplitProposer {
  readonly #deps: ProposerDependencies;
  /** The first shard of the new group, while a split is requested. */
  #at: ShardId | undefined;
  #ticksLeft = 0;
  #holdTicks = HOLD_TICKS_MIN;
  /** The end of the log when the last attempt failed. */
  #failedIndex = 0;

  constructor(deps: ProposerDependencies) {
    this.#deps = deps;
  }

  get holdsWrites(): boolean {
    return this.#at !== undefined;
  }

  /**
   * Starts to hold back writes for a split. Does nothing if the split cannot succeed now, for example because
   * a member is down. The caller repeats the request until the group has split.
   */
  request(at: ShardId): void {
    const { core } = this.#deps;
    if (this.holdsWrites || !this.#isAllowed(at)) return;
    core.wake();
    const { lastIndex, replicas } = core.status();
    if (replicas.some(({ active, state }) => !active || state === "snapshot")) return;
    // Do not retry while a member still lacks entries from before the last failed attempt. A member with a
    // full disk answers heartbeats but never catches up, and each attempt delays writes.
    if (replicas.some(({ matchIndex }) => matchIndex < Math.min(this.#failedIndex, lastIndex))) return;
    this.#at = at;
    this.#ticksLeft = this.#holdTicks;
  }

  tick(): void {
    if (this.#at === undefined || this.#ticksLeft-- > 0) return;
    this.#at = undefined;
    this.#failedIndex = this.#deps.core.lastIndex;
    this.#holdTicks = Math.min(2 * this.#holdTicks, this.#deps.electionTicks);
  }

  /**
   * Proposes the split once the whole log is applied and every member has it. Later writes wait in the write
   * queue until the split is applied.
   */
  advance(): void {
    const at = this.#at;
    if (at === undefined) return;
    const { core, state, writes } = this.#deps;
    if (this.#isAllowed(at)) {
      const { lastIndex, replicas } = core.status();
      if (state.index < lastIndex || replicas.some(({ matchIndex }) => matchIndex < lastIndex)) return;
      writes.proposeAlone({ kind: "split", at, discardsChild: false });
      this.#holdTicks = HOLD_TICKS_MIN;
    }
    this.#at = undefined;
  }

  /**
   * Drops the pending request after the group has split, because its split point was chosen for the old
   * range.
   */
  cancel(): void {
    this.#at = undefined;
  }

  #isAllowed(at: ShardId): boolean {
    const { core, machine } = this.#deps;
    const { first, end } = machine.data.shards;
    if (!core.acceptsProposals || isJoint(core.membership.configuration)) return false;
    if (machine.activeRestore !== undefined) return false;
    return at > first && at < end;
  }
}
