/** What `doctor`, `status` and `recover` say about transactions across groups. */

import { COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { onePerGroup, rangeOf } from "../../protocol/client/shard-rows.ts";
import type { KeyPrefix } from "../../protocol/client/status-messages.ts";
import {
  BACKLOG_STEPS,
  type CoordinatorStatus,
  type LockStatus,
} from "../../protocol/client/status-messages.ts";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { quoteKey } from "../../protocol/quote-key.ts";
import { formatRange } from "../../protocol/shard-range.ts";
import { bytesOfName } from "../lib/bytes.ts";
import { counted } from "../lib/counted.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { isLimiting } from "./disk-limits.ts";
import { duration, percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

type Group = ClusterStatus["shards"][number];

/** A batch normally holds its locks for milliseconds. */
export const STALLED_MS = 1000;
/** In one to two minutes. */
const MANY_STEPS = 1000;
const GROUPS_NAMED_MAX = 3;
const PREFIXES_NAMED_MAX = 3;
export const SEE_SCALING = "See docs/scaling.md.";
const KEEP_TOGETHER = `give the keys of a step the same {hash tag}, or use a database from 1 to 15. Many tags spread over the groups, whereas one database stays in one. So give each job queue its own tag, as in {mail}. ${SEE_SCALING}`;

/** Whether a transaction has needed the coordinator, as far as the nodes that respond know. */
export function hasCoordinator({ nodes, shards }: Pick<ClusterStatus, "nodes" | "shards">): boolean {
  return onePerGroup(shards).length > 1 && nodes.some(({ status }) => status?.transactions !== undefined);
}

/** For `status`: the coordinator, and what is stalled. */
export function coordinatorText(cluster: ClusterStatus): readonly string[] {
  if (!hasCoordinator(cluster)) return [];
  const leader = cluster.shards[COORDINATOR_SHARD]!.leader ?? "none";
  return [
    `coordinator of transactions across groups: ${leader}`,
    ...stallsOf(cluster).map(({ cause }) => cause),
  ];
}

export function* checkTransactions(cluster: ClusterStatus): Iterable<Finding> {
  if (!hasCoordinator(cluster)) return;
  yield* stallsOf(cluster);
  const steps = coordinatorOf(cluster)?.recentSteps ?? 0;
  // `checkCoordinatorLimit` gives the same advice.
  if (steps < MANY_STEPS || isCoordinatorTheLimit(cluster)) return;
  yield finding(
    "note",
    null,
    `${steps} atomic steps of the last two minutes used several Raft groups; they take more round trips, and are all committed by ${cluster.shards[COORDINATOR_SHARD]!.leader}${prefixText(cluster)}`,
    `To make them faster, ${KEEP_TOGETHER}`,
  );
}

export function* checkCoordinatorLimit(cluster: ClusterStatus): Iterable<Finding> {
  if (!isCoordinatorTheLimit(cluster)) return;
  const share = percent(coordinatorOf(cluster)!.backlogShare);
  yield finding(
    "note",
    cluster.shards[COORDINATOR_SHARD]!.leader,
    `the coordinator is the limit: ${BACKLOG_STEPS} or more atomic steps across Raft groups waited for it during ${share} of the last minute${prefixText(cluster)}`,
    `More nodes do not make these steps faster. Instead, ${KEEP_TOGETHER}`,
  );
}

/** During a stall, the steps wait for a group instead. */
function isCoordinatorTheLimit(cluster: ClusterStatus): boolean {
  if (!hasCoordinator(cluster)) return false;
  return isLimiting(coordinatorOf(cluster)?.backlogShare ?? 0) && stallsOf(cluster).length === 0;
}

/** Empty if the user may see no prefix, or the keys have none in common. */
function prefixText(cluster: ClusterStatus): string {
  const prefixes = coordinatingNodeOf(cluster)?.stepPrefixes?.slice(0, PREFIXES_NAMED_MAX) ?? [];
  return prefixes.length === 0
    ? ""
    : `; their keys most often begin with ${prefixes.map(describePrefix).join(", ")}`;
}

export function describePrefix({ keyspace, prefix, share }: KeyPrefix): string {
  const place = keyspace === DEFAULT_KEYSPACE ? "" : ` in keyspace ${keyspace}`;
  const rounded = share < 0.01 ? percent(share) : `${Math.round(100 * share)}%`;
  return escapeControls(`${quoteKey(bytesOfName(prefix))}${place} (${rounded})`);
}

/**
 * Locks wait for the coordinator, which in turn may wait for other groups. So there is one finding, which
 * names the cause.
 */
function stallsOf(cluster: ClusterStatus): readonly Finding[] {
  const groups = onePerGroup(cluster.shards);
  const own = groups[0]!;
  const locks = lockText(cluster, groups);
  const stall = (severity: Finding["severity"], wait: string, remedy: string): Finding[] => [
    { severity, node: null, cause: locks === undefined ? wait : `${locks}; ${wait}`, remedy },
  ];
  if (own.leader === null) {
    const wait = `transactions across groups wait for the coordinator's group (${nameOf([own])}), which has no leader`;
    return stall("critical", wait, remedyFor(cluster, [own]));
  }
  const late = coordinatorOf(cluster)?.awaited.filter(({ ageMs }) => ageMs >= STALLED_MS) ?? [];
  const firsts = new Set(late.map(({ shard }) => rangeOf(cluster.shards[shard]!).first as number));
  const awaited = groups.filter(({ shard }) => firsts.has(shard));
  if (awaited.length > 0) {
    const isUnled = awaited.some(({ leader }) => leader === null);
    const ageMs = Math.max(...late.map((each) => each.ageMs));
    const wait = `the coordinator ${own.leader} has waited ${duration(ageMs)} for ${nameOf(awaited)}${isUnled ? ", without a leader" : ""}`;
    return stall(isUnled ? "critical" : "warning", wait, remedyFor(cluster, awaited));
  }
  if (locks === undefined) return [];
  const unled = groups.filter(
    (group) => group.leader === null && stalledLocksOf(cluster, group) !== undefined,
  );
  if (unled.length > 0)
    return stall("critical", `they wait for a leader of ${nameOf(unled)}`, remedyFor(cluster, unled));
  const remedy = `If this persists, look for slow scripts with SLOWLOG GET on ${own.leader}, and check its network and disk.`;
  return stall("warning", `they wait for the coordinator ${own.leader} to end its batch`, remedy);
}

/** `undefined`: no lock is old. */
function lockText(cluster: ClusterStatus, groups: readonly Group[]): string | undefined {
  const locked = groups.filter((group) => stalledLocksOf(cluster, group) !== undefined);
  if (locked.length === 0) return undefined;
  const all = locked.map((group) => stalledLocksOf(cluster, group)!);
  const sum = (field: "count" | "waiting"): number => all.reduce((total, locks) => total + locks[field], 0);
  const age = duration(Math.max(...all.map(({ ageMs }) => ageMs)));
  const waiting = sum("waiting") === 0 ? "" : `, with ${counted(sum("waiting"), "request")} waiting`;
  return `${counted(sum("count"), "lock")} held for ${age} in ${nameOf(locked)}${waiting}`;
}

/**
 * A follower that is cut off keeps locks that the group has released. So this asks the leader, or else the
 * replica that has applied the most.
 */
function stalledLocksOf(
  { nodes }: ClusterStatus,
  { shard, leader, appliedIndex }: Group,
): LockStatus | undefined {
  for (const { id, status } of nodes) {
    const locks = status?.transactions?.locks.find(
      (each) => each.shard === shard && each.ageMs >= STALLED_MS,
    );
    if (locks === undefined) continue;
    const applied = status!.shards.find((row) => row.shard === shard)?.appliedIndex ?? 0;
    if (leader === null ? applied >= appliedIndex : id === leader) return locks;
  }
  return undefined;
}

function coordinatorOf(cluster: ClusterStatus): CoordinatorStatus | undefined {
  return coordinatingNodeOf(cluster)?.transactions?.coordinator;
}

function coordinatingNodeOf({ nodes, shards }: ClusterStatus): NodeStatus | undefined {
  return nodes.find(({ id }) => id === shards[COORDINATOR_SHARD]!.leader)?.status ?? undefined;
}

function remedyFor({ nodes, shards }: ClusterStatus, groups: readonly Group[]): string {
  const holders = new Set<string>(groups.flatMap(({ lag }) => lag.map(({ node }) => node)));
  // The members of a group are unknown if none of them responds.
  const mayHold = (id: string): boolean => holders.has(id) || groups.some(({ lag }) => lag.length === 0);
  const down = nodes.filter(
    ({ id, standing, status }) => status === null && standing !== "removed" && mayHold(id),
  );
  const rest = "Any locks then end by themselves.";
  if (down.length > 0 && groups.some(({ leader }) => leader === null))
    return `Start ${down.map(({ id }) => id).join(", ")}. ${rest} Only if the disks are lost for good, see: flotilla recover --dry-run`;
  const involved = new Set([shards[COORDINATOR_SHARD]!.leader ?? [], ...holders].flat());
  return `Check the disks of ${[...involved].join(", ")}, and the network between them. ${rest}`;
}

function nameOf(groups: readonly Group[]): string {
  const names = groups.slice(0, GROUPS_NAMED_MAX).map((group) => formatRange(rangeOf(group)));
  const more = groups.length - names.length;
  return names.join(", ") + (more === 0 ? "" : ` and ${counted(more, "more group")}`);
}
