import type { Candidacy, DeclineReason } from "../../protocol/peer/candidacy.ts";
import type { Clock } from "../env/env.ts";
import type { Pauses } from "../time/pauses.ts";
import type { DiskHealth } from "./disk-health.ts";
import type { Replica } from "./replica.ts";
import type { Succession } from "./succession.ts";
import type { Motive } from "./successor.ts";

interface Dependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  readonly timings: { readonly tickMs: number; readonly handoverMs: number; readonly slowSyncMs: number };
  readonly disk: Pick<DiskHealth, "syncs" | "readOnlyReason">;
  readonly pauses: Pick<Pauses, "isPausing" | "wasJustBlocked">;
  readonly succession: Succession;
  readonly isDamaged: () => boolean;
  readonly isWarmingUp: () => boolean;
  readonly lacksIndexes: () => boolean;
  readonly replicas: () => readonly Replica[];
}

/** How often a node that must give up its leaderships tries to hand over the groups that it still leads. */
const HANDOVER_RETRY_MS = 200;
/**
 * A disk hangs if a sync takes this many times `slowSyncMs`. Before that, a voter with a slow disk may be no
 * better, and the election could time out while that voter stores its vote.
 */
const HANG_FACTOR = 2.5;

/**
 * Judges this node's own fitness to lead. The node tells its peers why it declines, and gives its leaderships
 * away while it has a motive (`successor.ts`).
 */
export class Handover {
  readonly #deps: Dependencies;
  #isStopping = false;
  /** When this node last began to hand over its leaderships. */
  #handedOverMs = Number.NEGATIVE_INFINITY;
  #candidacy: Candidacy | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** What this node tells its peers. The object is replaced only when its content changes. */
  get candidacy(): Candidacy {
    const reason = this.#reason;
    const { reaches } = this.#deps.succession;
    const lacksIndexes = this.#deps.lacksIndexes();
    const last = this.#candidacy;
    if (last?.reaches === reaches && last.reason === reason && last.lacksIndexes === lacksIndexes)
      return last;
    this.#candidacy = { reason, reaches, lacksIndexes };
    return this.#candidacy;
  }

  /**
   * A node reports a slow or stalled disk before that becomes its motive. So if all disks slow down together,
   * their nodes find no successors, and the leaders stay.
   */
  get #reason(): DeclineReason | undefined {
    const { disk, pauses, timings, succession, isDamaged, isWarmingUp } = this.#deps;
    // These two come first, because the peers must learn that this node cannot write.
    if (disk.readOnlyReason !== undefined) return "fullDisk";
    if (disk.syncs.unfinishedSyncMs >= timings.slowSyncMs / 2) return "stalledDisk";
    if (this.#isStopping) return "stopping";
    if (isDamaged()) return "damaged";
    if (pauses.wasJustBlocked) return "blocked";
    if (disk.syncs.isSuspect) return "slowDisk";
    if (isWarmingUp()) return "buildingIndexes";
    // A pause lasts longer for a node that is cut off and misses its end. That node might lose an election.
    return pauses.isPausing || succession.hasOverduePeer ? "pausing" : undefined;
  }

  /** Why this node gives up all its leaderships, if it does. */
  get motive(): Motive | undefined {
    const { disk, timings, isDamaged } = this.#deps;
    if (disk.readOnlyReason !== undefined) return "fullDisk";
    if (this.#isStopping) return "stopping";
    if (disk.syncs.unfinishedSyncMs >= HANG_FACTOR * timings.slowSyncMs) return "stalledDisk";
    if (isDamaged()) return "damaged";
    return disk.syncs.isDelaying ? "slowDisk" : undefined;
  }

  /**
   * Whether another voter could lead instead. A request that meets damage here can then be repeated there.
   */
  hasSuccessor(replica: Replica): boolean {
    return this.#deps.succession.hasCandidate(replica, "damaged");
  }

  /** Whether this node leads the group, must give up its leadership, and has found a successor. */
  isHandingOver(replica: Replica): boolean {
    const { motive } = this;
    return (
      motive !== undefined && replica.isLeader && this.#deps.succession.choose(replica, motive) !== undefined
    );
  }

  /**
   * Before a shutdown, transfers every leadership that another node can take. Resolves when the transfers are
   * done and the writes proposed here are answered, or after `handoverMs`.
   */
  async beforeShutdown(): Promise<void> {
    const { clock, timings, replicas } = this.#deps;
    const deadline = clock.nowMs() + timings.handoverMs;
    this.#isStopping = true;
    for (;;) {
      const isDone = this.transferAll() === 0 && !replicas().some((it) => !it.isLeader && it.hasWaiting);
      if (isDone || clock.nowMs() > deadline) return;
      await new Promise<void>((resolve) => clock.timer(timings.tickMs, resolve));
    }
  }

  /** Begins to transfer every leadership that this node should give up. Returns the number of transfers. */
  transferAll(): number {
    const { succession, replicas } = this.#deps;
    const ofNode = this.motive;
    let count = 0;
    for (const replica of replicas()) {
      if (!replica.isLeader) continue;
      const motive = ofNode ?? (succession.reachesMajority(replica) ? undefined : "cutOff");
      if (motive !== undefined && succession.transfer(replica, motive)) count++;
    }
    return count;
  }

  /** Retries after `HANDOVER_RETRY_MS`, because there may have been no successor, or a transfer may fail. */
  tick(nowMs: number): void {
    if (nowMs < this.#handedOverMs + HANDOVER_RETRY_MS) return;
    if (this.motive === undefined && !this.#deps.succession.hasPeerThatCannotWrite) return;
    this.#handedOverMs = nowMs;
    this.transferAll();
  }
}
