/**
 * Chooses the voter to which a leader transfers its leadership
 * (`docs/internals/decisions/raft.md#successors`). Every transfer that a node decides on by itself passes
 * this pure function.
 *
 * A node is _willing_ to lead, _reluctant_ or _unable_, for one of `DECLINE_REASONS`. A leader has a _motive_
 * to transfer, which determines the worst reason that it accepts in a successor. For example, a leader with a
 * full disk takes a willing voter if there is one, and otherwise one that pauses for a large write. The
 * balancer takes only a willing one.
 *
 * No motive accepts a node that would hand the group back, so leadership cannot move in a circle.
 */
import type { NodeId } from "../../protocol/ids.ts";
import { DECLINE_REASONS, type DeclineReason } from "../../protocol/peer/candidacy.ts";
import { highest } from "../lib/highest.ts";

/** Another voter, as the leader sees it. */
export interface Candidate {
  readonly node: NodeId;
  readonly reason: DeclineReason | undefined;
  readonly priority: number;
  /** `committed`: it has all committed entries. `near`: it can get them soon. */
  readonly log: "committed" | "near" | "behind";
  /** The other voters that it is connected to, and that can write. The leader may be one of them. */
  readonly reaches: readonly NodeId[];
  /** How many transfers to it have failed in a row, or 0 once the backoff after the last one has passed. */
  readonly failures: number;
}

export interface Choice {
  readonly motive: Motive;
  readonly leader: NodeId;
  /** One set, or two during a membership change. */
  readonly voterSets: readonly (readonly NodeId[])[];
  readonly candidates: readonly Candidate[];
  /** The voters that pause. A candidate notices only after many seconds that it has lost its link to one. */
  readonly pausing: readonly NodeId[];
  /** Selects among equal candidates, so that the groups of a node spread over the others. */
  readonly rotation: number;
}

interface Rule {
  /** The worst reason that a successor may have. `undefined`: it must be willing. */
  readonly accepts: DeclineReason | undefined;
  /**
   * The majority that a successor must reach. With `withoutLeader`, one that needs the leader's disk would
   * gain nothing. With `preferred`, any leader is better than this one. With `certain`, the transfer can
   * wait until the successor's links are known.
   */
  readonly majority: "certain" | "required" | "withoutLeader" | "preferred";
  /** A transfer stops writes for up to an election timeout. So only a leader that serves waits after one. */
  readonly backsOff: boolean;
}

export const MOTIVES = {
  /** Another voter has a higher priority, or placement prefers it. */
  balance: { accepts: undefined, majority: "certain", backsOff: true },
  /** The leader is about to be removed from the voters. */
  removal: { accepts: "buildingIndexes", majority: "required", backsOff: true },
  slowDisk: { accepts: "buildingIndexes", majority: "withoutLeader", backsOff: true },
  damaged: { accepts: "slowDisk", majority: "required", backsOff: true },
  stopping: { accepts: "slowDisk", majority: "required", backsOff: false },
  stalledDisk: { accepts: "blocked", majority: "withoutLeader", backsOff: false },
  /** A majority answers the leader's heartbeats, but too few of these voters can write. */
  cutOff: { accepts: "blocked", majority: "required", backsOff: false },
  fullDisk: { accepts: "blocked", majority: "preferred", backsOff: false },
  /** The replica has won an election without its data. Its caller offers only voters that have theirs. */
  lacksData: { accepts: "unknown", majority: "preferred", backsOff: false },
} as const satisfies Record<string, Rule>;

export type Motive = keyof typeof MOTIVES;

/** Returns `undefined` if the leader should stay. */
export function chooseSuccessor(choice: Choice): NodeId | undefined {
  const { motive, leader, voterSets, pausing, rotation } = choice;
  const rule: Rule = MOTIVES[motive];
  const ignored = rule.majority === "withoutLeader" ? [leader] : rule.majority === "certain" ? pausing : [];
  const hasMajority = ({ node, reaches }: Candidate): boolean =>
    isMajority([node, ...reaches.filter((other) => !ignored.includes(other))], voterSets);
  let best = choice.candidates.filter(
    (candidate) =>
      candidate.log !== "behind" &&
      rankOf(candidate.reason) <= rankOf(rule.accepts) &&
      (rule.majority === "preferred" || hasMajority(candidate)) &&
      (!rule.backsOff || candidate.failures === 0),
  );
  const scores: readonly ((candidate: Candidate) => number)[] = [
    (candidate) => Number(hasMajority(candidate)),
    ({ failures }) => -failures,
    ({ reason }) => -rankOf(reason),
    ({ priority }) => priority,
    ({ log }) => Number(log === "committed"),
  ];
  for (const score of scores) best = highest(best, score);
  return best[rotation % best.length]?.node;
}

/** Whether a node with this reason can store a vote and acknowledge entries. */
export function canWrite(reason: DeclineReason | undefined): boolean {
  return reason !== "stalledDisk" && reason !== "fullDisk";
}

/** Whether a node with this reason is willing or reluctant. */
export function isAble(reason: DeclineReason | undefined): boolean {
  return rankOf(reason) <= rankOf("buildingIndexes");
}

export function isMajority(nodes: readonly NodeId[], voterSets: Choice["voterSets"]): boolean {
  return voterSets.every(
    (voters) => 2 * voters.filter((voter) => nodes.includes(voter)).length > voters.length,
  );
}

function rankOf(reason: DeclineReason | undefined): number {
  return reason === undefined ? -1 : DECLINE_REASONS.indexOf(reason);
}
