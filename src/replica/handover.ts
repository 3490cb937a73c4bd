import type { NodeId } from "../../protocol/ids.ts";
import type { Clock } from "../env/env.ts";
import type { DiskHealth } from "./disk-health.ts";
import type { LeaderBalancer } from "./leader-balancer.ts";
import type { Replica } from "./replica.ts";

interface Dependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  readonly timings: { readonly tickMs: number; readonly handoverMs: number };
  readonly disk: Pick<DiskHealth, "syncs" | "readOnlyReason">;
  readonly pauses: { readonly isPausing: boolean; readonly excuses: (node: NodeId) => boolean };
  readonly balancer: Pick<
    LeaderBalancer,
    "successor" | "hasMajorityWithoutSelf" | "heardWhetherDeclines" | "isWilling"
  >;
  readonly isDamaged: () => boolean;
  readonly isWarmingUp: () => boolean;
  readonly replicas: () => readonly Replica[];
}

/** How often a node with a full or slow disk tries to hand over the groups that it still leads. */
const HANDOVER_RETRY_MS = 200;

/**
 * Gives this node's leaderships to other nodes while its disk is slow, full or damaged, and before it stops.
 */
export class Handover {
  readonly #deps: Dependencies;
  #isStopping = false;
  /** When this node last began to hand over its leaderships. */
  #handedOverMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * Whether this node asks its peers to transfer no leadership to it. A node does so before its disk counts
   * as slow. So if all disks slow down together, their nodes find no successors, and the leaders stay.
   */
  get declinesToLead(): boolean {
    const { disk, pauses, isWarmingUp } = this.#deps;
    return disk.syncs.isSuspect || this.isWanted || pauses.isPausing || isWarmingUp();
  }

  /**
   * Whether this node gives up its leaderships, because its disk is slow, full or damaged, or it is stopping.
   */
  get isWanted(): boolean {
    return this.#deps.disk.syncs.isDelaying || this.#cannotLead;
  }

  get #cannotLead(): boolean {
    const { disk, isDamaged } = this.#deps;
    return this.#isStopping || disk.readOnlyReason !== undefined || isDamaged();
  }

  /**
   * Whether another voter is willing to lead. A request that meets damage here can then be repeated there.
   */
  hasSuccessor(replica: Replica): boolean {
    return replica.members.voters.some((node) => this.#deps.balancer.isWilling(node));
  }

  /**
   * Whether this node leads the group, wants to give up leadership, and has found a node that can take over
   * at once.
   */
  isHandingOver(replica: Replica): boolean {
    return this.isWanted && this.#deps.balancer.successor(replica) !== undefined;
  }

  /** Records a peer's report of whether it declines to lead. */
  heardWhetherDeclines(node: NodeId, declines: boolean): void {
    this.#deps.balancer.heardWhetherDeclines(node, declines);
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

  /** Begins to transfer every leadership that another node can take. Returns the number of transfers. */
  transferAll(): number {
    const { balancer, replicas } = this.#deps;
    const isOnlySlow = !this.#cannotLead;
    let count = 0;
    for (const replica of replicas()) {
      const to = balancer.successor(replica) ?? this.#pausingSuccessor(replica);
      if (to === undefined) continue;
      // A successor that needs the slow disk gains nothing, and its elections time out waiting for the vote.
      if (isOnlySlow && !balancer.hasMajorityWithoutSelf(replica)) continue;
      count++;
      replica.transferLeadership(to);
    }
    return count;
  }

  /**
   * Transfers the leaderships of a node that must give them up. It retries after `HANDOVER_RETRY_MS`, because
   * a successor may have declined, or may not have had the whole log.
   */
  tick(nowMs: number): void {
    if (!this.isWanted || nowMs < this.#handedOverMs + HANDOVER_RETRY_MS) return;
    this.#handedOverMs = nowMs;
    this.transferAll();
  }

  /**
   * Under a steady stream of large steps, all nodes pause, and so decline to lead. A damaged leader cannot
   * wait for the end of that, because its rebuild needs an intact leader.
   */
  #pausingSuccessor({ isLeader, membership }: Replica): NodeId | undefined {
    const { isDamaged, pauses } = this.#deps;
    if (!isLeader || !isDamaged()) return undefined;
    return membership.caughtUpVoters().find((node) => pauses.excuses(node) && membership.isIntact(node));
  }
}
