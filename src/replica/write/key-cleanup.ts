import type { RaftCore } from "../../raft/types.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import type { GroupLimits } from "../limits/group-limits.ts";
import type { SnapshotInstaller } from "../snapshot/snapshot-installer.ts";
import type { WriteQueue } from "./write-queue.ts";

interface Parts {
  readonly core: Pick<RaftCore, "role">;
  readonly writes: Pick<
    WriteQueue,
    "hasDueKeys" | "proposeExpiry" | "mustEvict" | "tickEviction" | "proposeEviction"
  >;
  readonly installer: Pick<SnapshotInstaller, "isInProgress">;
  readonly wake: () => void;
}

const COUNTED_SLICE_US = 500;
const DAMAGE_PAUSE_TICKS = 200;

/**
 * Decides when a leader deletes keys without a request: those that have expired, and those that it must evict
 * from a keyspace with a size limit. A tick notices the work, and the following turns do it in small steps.
 * Every replica counts the keys of such keyspaces.
 */
export class KeyCleanup {
  /** Is `undefined` for the system group. */
  readonly #limits: GroupLimits | undefined;
  readonly #time: TimeBudget;
  readonly #parts: Parts;
  #isExpiring = false;
  /** Whether the keys of a keyspace with a size limit are being counted. */
  #isCounting = false;
  #pausedTicks = 0;

  constructor(limits: GroupLimits | undefined, time: TimeBudget, parts: Parts) {
    this.#limits = limits;
    this.#time = time;
    this.#parts = parts;
  }

  /** Whether the leader has expired keys to delete. */
  get isExpiring(): boolean {
    return this.#isExpiring;
  }

  /** Whether `propose` has work. */
  get hasDeletions(): boolean {
    return this.#isExpiring || this.#mustEvict;
  }

  get #mustEvict(): boolean {
    return this.#parts.core.role === "leader" && this.#pausedTicks === 0 && this.#parts.writes.mustEvict;
  }

  /** Stops deleting for a while, because the next attempt would probably meet the same damaged block. */
  pause(): void {
    this.#isExpiring = false;
    this.#pausedTicks = DAMAGE_PAUSE_TICKS;
  }

  /** To be called with every tick, also while the replica is idle. */
  tick(): void {
    const { core, writes, installer, wake } = this.#parts;
    if (this.#pausedTicks > 0) this.#pausedTicks--;
    else if (core.role === "leader" && writes.hasDueKeys) {
      this.#isExpiring = true;
      wake();
    }
    if (this.#limits === undefined || this.#limits.isEmpty || installer.isInProgress) return;
    // This step does not ask for time, so that other background work cannot stop the count.
    this.#count();
    writes.tickEviction();
    if (this.#isCounting || this.#mustEvict) wake();
  }

  /** To be called in every turn of the replica. */
  continueCounting(): void {
    if (this.#isCounting && this.#time.hasTime(WORK.background)) this.#count();
    if (this.#isCounting) this.#parts.wake();
  }

  /** Proposes the next deletions. Without time, they wait for a later turn like queued writes. */
  propose(): void {
    if (!this.hasDeletions || !this.#time.hasTime(WORK.writes)) return;
    const { writes } = this.#parts;
    this.#isExpiring &&= writes.proposeExpiry();
    if (this.#mustEvict) writes.proposeEviction();
  }

  #count(): void {
    this.#time.run(WORK.background, () => {
      this.#isCounting = this.#limits!.count();
      if (this.#isCounting) this.#time.charge(COUNTED_SLICE_US);
    });
  }
}
