import type { GroupId, NodeId } from "../../protocol/ids.ts";
import { highest } from "../lib/highest.ts";
import type { Replica } from "./replica.ts";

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
 * leader transfers its leadership once the preferred voter is connected and has the whole log.
 *
 * Leader priorities come before the order of that list. While the preferred voter is unavailable, a leader
 * transfers only to a voter with a higher priority than its own, so leadership cannot move in a circle.
 *
 * The balancer gives no leadership to a node that declines to lead, for example because its disk is slow.
 */
export class LeaderBalancer {
  readonly #self: NodeId;
  readonly #settleMs: number;
  readonly #preference: LeaderPreference;
  readonly #priorityOf: (node: NodeId) => number;
  readonly #connectedSinceMs = new Map<NodeId, number>();
  readonly #declining = new Set<NodeId>();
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
  ) {
    this.#self = self;
    this.#preference = preference;
    this.#priorityOf = priorityOf;
    this.#settleMs = settleMs;
  }

  get declining(): ReadonlySet<NodeId> {
    return this.#declining;
  }

  added(replica: Replica, nowMs: number): void {
    this.#young.set(replica, nowMs);
  }

  removed(replica: Replica): void {
    this.#young.delete(replica);
    this.#held.delete(replica);
  }

  connected(node: NodeId, nowMs: number): void {
    this.#connectedSinceMs.set(node, nowMs);
  }

  disconnected(node: NodeId): void {
    this.#connectedSinceMs.delete(node);
    this.#declining.delete(node);
    for (const replica of this.#held.keys())
      if (this.#preferred(replica) === node) this.#held.delete(replica);
  }

  heardWhetherDeclines(node: NodeId, declines: boolean): void {
    if (declines) this.#declining.add(node);
    else if (this.#declining.size > 0) this.#declining.delete(node);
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

  /** The groups that this node leads and should hand to the member that they prefer. */
  toTransfer(
    replicas: readonly Replica[],
    nowMs: number,
  ): readonly { readonly replica: Replica; readonly to: NodeId }[] {
    const transfers: { replica: Replica; to: NodeId }[] = [];
    for (const replica of replicas) {
      if (!replica.isLeader || transfers.length === TRANSFERS_MAX) continue;
      const better = this.#betterLeaders(replica).filter(
        (node) => this.isWilling(node) && nowMs >= this.#connectedSinceMs.get(node)! + STEADY_MS,
      );
      if (better.length === 0) continue;
      if (nowMs < (this.#held.get(replica) ?? 0) || replica.hasLaggingReceiver) continue;
      const caughtUp = replica.membership.caughtUpVoters();
      const [to] = highest(
        better.filter((node) => caughtUp.includes(node)),
        this.#priorityOf,
      );
      if (to !== undefined) transfers.push({ replica, to });
    }
    return transfers;
  }

  /** Whether another node is connected, and does not decline to lead. */
  isWilling(node: NodeId): boolean {
    return this.#connectedSinceMs.has(node) && !this.#declining.has(node);
  }

  /** The nodes that should lead the group rather than this node, the preferred voter first. */
  #betterLeaders(replica: Replica): readonly NodeId[] {
    const preferred = this.#preferred(replica);
    if (preferred === undefined || preferred === this.#self) return [];
    const own = this.#priorityOf(this.#self);
    return [preferred, ...this.#preference(replica.group).filter((node) => this.#priorityOf(node) > own)];
  }

  /**
   * Returns a follower that is caught up and willing to lead. Returns `undefined` if there is none, or if
   * this node does not lead. The choice is deterministic, so that a repeated call does not make a second
   * follower campaign against the first.
   */
  successor(replica: Replica): NodeId | undefined {
    if (!replica.isLeader) return undefined;
    const able = replica.membership.caughtUpVoters().filter((node) => !this.#declining.has(node));
    const best = highest(able, this.#priorityOf);
    return best[replica.group % best.length];
  }

  /** Whether other voters of the group are connected, and all of those decline to lead. */
  othersDecline(replica: Replica): boolean {
    const others = this.#connectedVoters(replica);
    return others.length > 0 && others.every((node) => this.#declining.has(node));
  }

  /** Whether the other connected voters are a majority, so that they need no vote from this node. */
  hasMajorityWithoutSelf(replica: Replica): boolean {
    return 2 * this.#connectedVoters(replica).length > replica.members.voters.length;
  }

  #connectedVoters(replica: Replica): NodeId[] {
    return replica.members.voters.filter((node) => node !== this.#self && this.#connectedSinceMs.has(node));
  }

  /**
   * Returns the time at which a new replica may campaign: `settleMs` after it has both been added and become
   * connected to a majority of its group.
   */
  #dueMs(replica: Replica, addedMs: number): number {
    const { voters } = replica.members;
    if (voters.length <= 1) return addedMs;
    const others = voters.filter((voter) => voter !== this.#self);
    const sinceMs = others
      .map((voter) => this.#connectedSinceMs.get(voter) ?? Number.POSITIVE_INFINITY)
      .sort((a, b) => a - b);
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
