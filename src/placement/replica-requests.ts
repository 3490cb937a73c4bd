/**
 * An operator's requests for one node's part in a group: to add a learner, to promote or demote the node, or
 * to remove its replica. Like the moves of the plan, a request only changes the desired replicas, and the
 * group's leader does the rest.
 *
 * A group keeps its number of voters. A promoted node replaces a voter that is leaving or lost, or else the
 * one on the node that is furthest above its share. A demoted voter is replaced in the same change, or stays.
 * After that, placement may move votes again to balance the cluster. A requested learner stays until it is
 * promoted or removed, even if its node has to vote for a while because no other can.
 */

import type { NodeId } from "../../protocol/ids.ts";
import { formatRange, shardRange } from "../../protocol/shard-range.ts";
import { resizedSets } from "./place-groups.ts";
import { isEligible } from "./placement-node.ts";
import { type GroupReplicas, isAlive, isMoving, type PlacementView, type PlanGroup } from "./plan.ts";

export type ReplicaAction = "add" | "promote" | "demote" | "remove";

export interface ReplicaRequest {
  readonly action: ReplicaAction;
  readonly node: NodeId;
  /**
   * `undefined` means every group; all actions but `add` skip groups in which `node` has no part. `remove`
   * then only removes learners. To take all votes from a node, drain it: otherwise placement would give it
   * some again.
   */
  readonly groupIndex: number | undefined;
}

export interface RequestedReplicas {
  readonly groupIndex: number;
  readonly desiredVoters: readonly NodeId[];
  readonly desiredLearners: readonly NodeId[];
  /** The nodes that stop being desired learners once they are voters. */
  readonly promoted: readonly NodeId[];
}

export type RequestPlan =
  /** The necessary changes; none if the request is already in the facts. */
  | { readonly kind: "changes"; readonly changes: readonly RequestedReplicas[] }
  /** The request is impossible. */
  | { readonly kind: "refused"; readonly message: string }
  /** The request is impossible at the moment. */
  | { readonly kind: "later"; readonly message: string };

/** Whether the current replicas, as reported by the group's leader, fulfil the request. */
export function isFulfilled(
  { action, node, groupIndex }: ReplicaRequest,
  { desiredVoters, desiredLearners, current }: GroupReplicas,
): boolean {
  const [isVoter, isLearner] = [current.voters.includes(node), current.learners.includes(node)];
  switch (action) {
    case "add":
      if (desiredLearners.includes(node)) return isVoter || isLearner;
      return groupIndex === undefined && isVoter && desiredVoters.includes(node);
    case "promote":
      return isVoter && desiredVoters.includes(node) && !desiredLearners.includes(node);
    case "demote":
      return isLearner && !isVoter && desiredLearners.includes(node) && !desiredVoters.includes(node);
    case "remove":
      if (desiredLearners.includes(node)) return false;
      if (desiredVoters.includes(node)) return groupIndex === undefined;
      return !isVoter && !isLearner;
  }
}

/** Whether the desired replicas already include the request. */
export function isDesired(
  { action, node, groupIndex }: ReplicaRequest,
  { desiredVoters, desiredLearners }: GroupReplicas,
): boolean {
  switch (action) {
    case "add":
      return desiredLearners.includes(node) || (groupIndex === undefined && desiredVoters.includes(node));
    case "promote":
      return desiredVoters.includes(node);
    case "demote":
      return desiredLearners.includes(node) && !desiredVoters.includes(node);
    case "remove":
      return !desiredLearners.includes(node) && (groupIndex === undefined || !desiredVoters.includes(node));
  }
}

/** The indexes in `groups` of the groups that a request applies to. */
export function concernedIndexes(
  { action, node, groupIndex }: ReplicaRequest,
  groups: readonly GroupReplicas[],
): readonly number[] {
  if (groupIndex !== undefined) return [groupIndex];
  const all = [...groups.keys()];
  if (action === "add" || action === "remove") return all;
  return all.filter(
    (at) => groups[at]!.desiredVoters.includes(node) || groups[at]!.desiredLearners.includes(node),
  );
}

/** Works out the changes for a request. */
export function planRequest(view: PlacementView, request: ReplicaRequest): RequestPlan {
  const { action, node, groupIndex } = request;
  if (groupIndex !== undefined && view.groups[groupIndex] === undefined)
    return refused(`there is no shard ${groupIndex}`);
  const known = view.nodes.find(({ id }) => id === node);
  if (known === undefined) return refused(`there is no node ${node}`);
  if (known.isLeaving && action !== "remove") {
    return refused(`${node} is draining or removed, and its replicas move to other nodes`);
  }
  const concerned = concernedIndexes(request, view.groups);
  if (concerned.length === 0) return refused(`${node} has no replica of any shard`);
  // A voter that is still a desired learner was not promoted by an operator yet.
  const isOpen = (row: PlanGroup) =>
    !isDesired(request, row) || (action === "promote" && row.desiredLearners.includes(node));
  const open = concerned.filter((at) => isOpen(view.groups[at]!));
  for (const at of concerned) {
    const fault = faultOf(request, view.groups[at]!);
    if (fault !== undefined) return refused(`${node} ${fault} ${nameOf(view.groups, at)}`);
  }
  const voting = open.filter((at) => action !== "add" && touchesVotes(request, view.groups[at]!));
  const sets = voting.length === 0 ? undefined : setsAfter(view, request, voting);
  for (const at of voting) {
    const hindrance = hindranceOf(view, request, at, sets![at]!);
    if (hindrance !== undefined) return hindrance;
  }
  const changes = open.map((at) => {
    const { desiredVoters, desiredLearners } = view.groups[at]!;
    const others = desiredLearners.filter((id) => id !== node);
    const after = action === "promote" ? desiredLearners : action === "remove" ? others : [...others, node];
    const promoted = action === "promote" ? [node] : [];
    return {
      groupIndex: at,
      desiredVoters: voting.includes(at) ? sets![at]! : desiredVoters,
      desiredLearners: after,
      promoted,
    };
  });
  return { kind: "changes", changes };
}

/** Why the request is impossible for a group, as the words between the node and the group. */
function faultOf(
  { action, node, groupIndex }: ReplicaRequest,
  { desiredVoters, desiredLearners }: GroupReplicas,
): string | undefined {
  const votes = desiredVoters.includes(node);
  if (action === "add" && groupIndex !== undefined && votes && !desiredLearners.includes(node))
    return "is already a voter of";
  const hasPart = votes || desiredLearners.includes(node);
  return (action === "promote" || action === "demote") && !hasPart ? "has no replica of" : undefined;
}

function touchesVotes(
  { action, node, groupIndex }: ReplicaRequest,
  { desiredVoters }: GroupReplicas,
): boolean {
  const votes = desiredVoters.includes(node);
  if (action === "promote") return !votes;
  return votes && (action === "demote" || groupIndex !== undefined);
}

/** Why the voters of a group can't be changed to `after` now. */
function hindranceOf(
  { nodes, groups, ring }: PlacementView,
  { action, node }: ReplicaRequest,
  groupIndex: number,
  after: readonly NodeId[],
): RequestPlan | undefined {
  const row = groups[groupIndex]!;
  const name = nameOf(groups, groupIndex);
  const { desiredVoters, desiredLearners, current } = row;
  const fewest = Math.min(ring.replicas, desiredVoters.length);
  const isAvoided = (id: NodeId) =>
    id === node || (desiredLearners.includes(id) && !desiredVoters.includes(id));
  if (isMoving(row))
    return later(`the group of ${name} is moving to other nodes; try again when that is done`);
  if (action !== "promote" && (after.length < fewest || after.some(isAvoided))) {
    return refused(
      `no other node can vote in place of ${node} in ${name}: one is needed that is up and has no replica of it`,
    );
  }
  const byId = new Map(nodes.map((one) => [one.id, one]));
  if (action === "promote" && byId.get(node)!.health !== "up") {
    return later(`${node} is down and can't get a vote in ${name}; try again when it is up`);
  }
  if (isAlive(current.voters, byId) && isAlive(after, byId)) return undefined;
  return later(`too few voters of ${name} are up to change them; try again when a majority is`);
}

/** The sets after the change, by group. Only those of `voting` count. */
function setsAfter(
  { nodes, groups, ring }: PlacementView,
  { action, node }: ReplicaRequest,
  voting: readonly number[],
): readonly (readonly NodeId[])[] {
  const meant = new Set(voting);
  const isUseful = (id: NodeId) => nodes.some((one) => one.id === id && isEligible(one));
  const before = groups.map(({ desiredVoters }, groupIndex) => {
    if (!meant.has(groupIndex)) return desiredVoters;
    const others = desiredVoters.filter((id) => id !== node);
    if (action !== "promote") return others;
    // A voter that has to leave anyway is replaced first.
    const gone = others.length < ring.replicas ? undefined : others.find((id) => !isUseful(id));
    return [...others.filter((id) => id !== gone), node];
  });
  const open = nodes.map((one) => ({ ...one, isClosed: one.isLeaving || one.health !== "up" }));
  const avoided = groups.map(({ desiredLearners }, groupIndex) =>
    meant.has(groupIndex) ? [...desiredLearners, node] : desiredLearners,
  );
  return resizedSets(before, open, ring, { avoided, stays: node });
}

function nameOf(groups: readonly PlanGroup[], groupIndex: number): string {
  return formatRange(groups[groupIndex]!.range ?? shardRange(groupIndex));
}

const refused = (message: string): RequestPlan => ({ kind: "refused", message });
const later = (message: string): RequestPlan => ({ kind: "later", message });
