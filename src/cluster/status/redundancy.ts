import { LAG_ENTRIES_MAX } from "../../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { Redundancy, ShardStatus } from "../../../protocol/messages.ts";
import { majority } from "../../raft/quorum.ts";

/** What the nodes that have answered know of a group. */
export interface GroupView {
  /** The view of the replica that claims to lead, or else of the one with the highest commit index. */
  readonly view: ShardStatus | undefined;
  readonly claimant: NodeId | undefined;
  /** The claimant, if it reaches a majority; `undefined`: the group is not served. */
  readonly leader: NodeId | undefined;
  /** The nodes that have answered for their replica, and where its log ends. */
  readonly holders: ReadonlyMap<NodeId, number>;
}

/**
 * `shards`: by shard; the shards of a group share one object. `system`: the system group, which has a number
 * of voters of its own. `full`: the nodes whose disks are full, so that their replicas take no writes.
 * `damaged`: the nodes whose replicas vote, but are no copy of the data.
 */
export function redundancyOf(
  replicas: number,
  shards: readonly GroupView[],
  system: GroupView,
  full: readonly NodeId[],
  damaged: readonly NodeId[] = [],
): Redundancy {
  const working = (group: GroupView) => workingVoters(group).filter((node) => !full.includes(node));
  const intact = (nodes: readonly NodeId[]): number => nodes.filter((node) => !damaged.includes(node)).length;
  // Each group needs a majority of its voters. A group with data also needs one intact copy.
  const fewest = (tolerated: (group: GroupView) => number, copies: (group: GroupView) => readonly NodeId[]) =>
    Math.min(
      tolerated(system),
      ...shards.map((group) => Math.min(tolerated(group), Math.max(0, intact(copies(group)) - 1))),
    );
  const missingIn = (views: readonly GroupView[]): number =>
    views.reduce((sum, group) => sum + Math.max(0, replicas - intact(working(group))), 0);
  const missing = missingIn(shards);
  const missingInGroups = missingIn([...new Set(shards)]);
  return {
    replicas,
    missing,
    ...(missingInGroups !== missing && { missingInGroups }),
    toleratedFailures: fewest((group) => toleratedFailures(group, working(group)), working),
    toleratedLosses: fewest(toleratedLosses, copiesOf),
  };
}

function workingVoters(group: GroupView): readonly NodeId[] {
  const { view, leader, holders } = group;
  if (view === undefined) return [];
  if (leader === undefined) return view.voters.filter((node) => holders.has(node));
  return [...new Set([...view.voters, ...view.outgoing])].filter((node) => works(group, node));
}

function works({ view, leader }: GroupView, node: NodeId): boolean {
  return node === leader || keepsUp(view!, node);
}

/** Whether the leader with this status hears from a follower that is not far behind. */
export function keepsUp({ commitIndex, replicas }: ShardStatus, node: NodeId): boolean {
  const replica = replicas.find((one) => one.node === node);
  return replica?.active === true && commitIndex - replica.matchIndex < LAG_ENTRIES_MAX;
}

/** Whether a majority of the voters is up; in a joint configuration, of both sets. */
export function hasMajority(
  { voters, outgoing }: Pick<ShardStatus, "voters" | "outgoing">,
  isUp: (node: NodeId) => boolean,
): boolean {
  return isMajorityUp(voters, isUp) && (outgoing.length === 0 || isMajorityUp(outgoing, isUp));
}

function isMajorityUp(voters: readonly NodeId[], isUp: (node: NodeId) => boolean): boolean {
  let up = 0;
  for (const node of voters) if (isUp(node)) up++;
  return up > voters.length / 2;
}

function toleratedFailures({ view, leader }: GroupView, working: readonly NodeId[]): number {
  if (view === undefined || leader === undefined) return 0;
  const spares = [view.voters, view.outgoing]
    .filter((voters) => voters.length > 0)
    .map((voters) => voters.filter((node) => working.includes(node)).length - majority(voters.length));
  return Math.max(0, Math.min(...spares));
}

/** An acknowledged write is on a majority of the voters, and within moments on the learners that work. */
function toleratedLosses(group: GroupView): number {
  const { view, leader, holders } = group;
  if (view === undefined) return 0;
  const copies = leader === undefined ? holders.size : workingVoters(group).length;
  return Math.max(0, Math.min(copies, majority(view.voters.length)) + workingLearners(group).length - 1);
}

function workingLearners(group: GroupView): readonly NodeId[] {
  return group.leader === undefined ? [] : group.view!.learners.filter((node) => works(group, node));
}

function copiesOf(group: GroupView): readonly NodeId[] {
  if (group.leader === undefined) return [...group.holders.keys()];
  return [...workingVoters(group), ...workingLearners(group)];
}
