import type { GroupId, NodeId } from "../../protocol/ids.ts";
import { highest } from "../lib/highest.ts";
import type { Replica } from "./replica.ts";
import type { Succession } from "./succession.ts";

/** A member must have been connected for this long before leadership moves back to it. */
const STEADY_MS = 2000;
/** After an operator has moved a leadership, the balancer leaves it in place for this long. */
export const HELD_MS = 300_000;
/**
 * The maximum number of leadership transfers that a node starts at once, so that clients meet few redirects
 * at a time.
 */
const TRANSFERS_MAX = 4;

/** Returns the nodes that should lead a group, best first. The list is empty if there is no preference. */
export type LeaderPreference = (group: GroupId) => readonly NodeId[];

/**
 * Spreads leaders over the nodes. Every group has a preferred voter: the first voter that `LeaderPreference`
 * lists, or else one chosen by the group's id. In a new group, the preferred voter campaigns first. Any other
 * leader transfers its leadership once the preferred voter is steadily connected, and `Succession` accepts
 * it.
 *
 * Leader priorities come before the order of that list. While the preferred voter is unavailable, a leader
 * transfers only to a voter with a higher priority than its own, so leadership cannot move in a circle. The
 * exception is a leader that still builds its indexes, and no node transfers to such a one.
 */
export class LeaderBalancer {
  readonly #self: NodeId;
  readonly #settleMs: number;
  readonly #preference: LeaderPreference;
  readonly #priorityOf: (node: NodeId) => number;
  readonly #succession: Succession;
  /** The new replicas that `toCampaign` has not decided on yet, with the time at which each was added. */
  readonly #young = new Map<Replica, number>();
  /**
   * The groups whose leadership an operator has moved to or from this node, and the time until which the
   * balancer leaves them alone.
   */
  readonly #held = new Map<Replica, number>();

  /**
   * `settleMs` delays the first election of a new group: the preferred voter campaigns once it has been
   * connected to a majority for that long.
   */
  constructor(
    self: NodeId,
    settleMs: number,
    preference: LeaderPreference,
    priorityOf: (node: NodeId) => number,
    succession: Succession,
  ) {
    this.#succession = succession;
    this.#self = self;
    this.#preference = preference;
    this.#priorityOf = priorityOf;
    this.#settleMs = settleMs;
  }

  added(replica: Replica, nowMs: number): void {
    this.#young.set(replica, nowMs);
  }

  removed(replica: Replica): void {
    this.#young.delete(replica);
    this.#held.delete(replica);
  }

  disconnected(node: NodeId): void {
    for (const replica of this.#held.keys())
      if (this.#preferred(replica) === node) this.#held.delete(replica);
  }

  /**
   * Stops the balancer from interfering with an operator's transfer of leadership to or from this node. The
   * hold ends after `HELD_MS`, or when the group's preferred voter disconnects.
   */
  hold(replica: Replica, nowMs: number): void {
    this.#held.set(replica, nowMs + HELD_MS);
  }

  /**
   * Returns the new replicas that should start an election now, because their group has no leader and prefers
   * this node. Each replica is returned only once.
   */
  toCampaign(nowMs: number): readonly Replica[] {
    if (this.#young.size === 0) return [];
    const campaigners: Replica[] = [];
    for (const [replica, addedMs] of this.#young) {
      const dueMs = this.#dueMs(replica, addedMs);
      if (replica.leader === undefined && nowMs < dueMs) continue;
      this.#young.delete(replica);
      if (replica.leader === undefined && this.#preferred(replica) === this.#self) campaigners.push(replica);
    }
    return campaigners;
  }

  /**
   * Transfers some of the groups that this node leads to the voters that they prefer. A replica that has won
   * an election while it `isWarmingUp` takes any willing voter, because searches would wait for its build.
   */
  balance(replicas: readonly Replica[], nowMs: number, isWarmingUp?: (replica: Replica) => boolean): void {
    let transfers = 0;
    for (const replica of replicas) {
      if (!replica.isLeader || transfers === TRANSFERS_MAX) continue;
      const preferred = this.#preferred(replica);
      const isBuilding = isWarmingUp?.(replica) === true;
      if (preferred === undefined || (preferred === this.#self && !isBuilding)) continue;
      if (nowMs < (this.#held.get(replica) ?? 0) || replica.hasLaggingReceiver) continue;
      const own = this.#priorityOf(this.#self);
      const better = isBuilding
        ? replica.members.voters
        : this.#preference(replica.group).filter((node) => this.#priorityOf(node) > own);
      if (this.#transfer(replica, [preferred], nowMs) || this.#transfer(replica, better, nowMs)) transfers++;
    }
  }

  #transfer(replica: Replica, among: readonly NodeId[], nowMs: number): boolean {
    const steady = among.filter((node) => nowMs >= this.#succession.connectedSinceMs(node) + STEADY_MS);
    return steady.length > 0 && this.#succession.transfer(replica, "balance", steady);
  }

  /**
   * Returns the time at which a new replica may campaign: `settleMs` after it has both been added and become
   * connected to a majority of its group.
   */
  #dueMs(replica: Replica, addedMs: number): number {
    const { voters } = replica.members;
    if (voters.length <= 1) return addedMs;
    const others = voters.filter((voter) => voter !== this.#self);
    const sinceMs = others.map((voter) => this.#succession.connectedSinceMs(voter)).sort((a, b) => a - b);
    const needed = Math.floor(voters.length / 2);
    return Math.max(addedMs, sinceMs[needed - 1]!) + this.#settleMs;
  }

  /** The voter that should lead the group; `undefined` while it has no voters. */
  #preferred(replica: Replica): NodeId | undefined {
    const { voters } = replica.members;
    const listed = this.#preference(replica.group).filter((node) => voters.includes(node));
    const [first] = highest(listed, this.#priorityOf);
    return first ?? voters[replica.group % voters.length];
  }
}
