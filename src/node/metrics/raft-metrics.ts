import type { NodeId } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import { keepsUp } from "../../cluster/status/redundancy.ts";
import { by, counter, gauge, type Metric, type Sources } from "./metric.ts";

export interface RaftSources extends Sources {
  /** One status for each group with a replica on the node. */
  readonly groups: readonly ShardStatus[];
  readonly elections: ElectionCounter;
}

export const RAFT_METRICS: readonly Metric<RaftSources>[] = [
  gauge(
    "flotilla_raft_groups",
    "Raft groups with a replica on this node, including the system group.",
    ({ groups }) => groups.length,
  ),
  gauge(
    "flotilla_raft_groups_led",
    "Raft groups that this node leads.",
    ({ groups }) => groups.filter(isLed).length,
  ),
  gauge(
    "flotilla_raft_groups_without_leader",
    "Raft groups in which this node is a voter and knows no leader.",
    ({ groups, status }) =>
      groups.filter(({ leader, voters }) => leader === null && voters.includes(status.id)).length,
  ),
  gauge(
    "flotilla_raft_groups_under_replicated",
    "Raft groups that this node leads and that have a voter that is down or far behind.",
    ({ groups, status, isUp }) =>
      groups
        .filter(isLed)
        .filter((group) =>
          group.voters.some((node) => node !== status.id && !(isUp(node) && keepsUp(group, node))),
        ).length,
  ),
  counter(
    "flotilla_raft_elections_total",
    "Elections in the Raft groups of this node, counted as new terms. A transfer of leadership counts too.",
    ({ elections, groups }) => elections.count(groups),
  ),
  gauge(
    "flotilla_raft_lag_entries",
    "Log entries that a peer lacks, summed over the Raft groups that this node leads.",
    by(["peer"], ({ groups, peers }) => {
      const lag = lagByNode(groups.filter(isLed));
      return peers.map((peer) => [{ peer }, lag.get(peer) ?? 0]);
    }),
  ),
  gauge(
    "flotilla_raft_unapplied_entries",
    "Committed log entries that this node has not applied yet.",
    ({ groups }) =>
      groups.reduce((sum, { commitIndex, appliedIndex }) => sum + commitIndex - appliedIndex, 0),
  ),
];

function isLed({ role }: ShardStatus): boolean {
  return role === "leader";
}

function lagByNode(led: readonly ShardStatus[]): ReadonlyMap<NodeId, number> {
  const lag = new Map<NodeId, number>();
  for (const { lastIndex, replicas } of led) {
    for (const { active, matchIndex, node } of replicas) {
      // A leader does not know the log of a member that has been silent since the election.
      if (active || matchIndex > 0) lag.set(node, (lag.get(node) ?? 0) + lastIndex - matchIndex);
    }
  }
  return lag;
}

/**
 * Counts how far terms advance between scrapes. A plain sum of terms would jump whenever a replica is added
 * or removed.
 */
export class ElectionCounter {
  #terms = new Map<number, number>();
  #count = 0;

  count(groups: readonly Pick<ShardStatus, "shard" | "term">[]): number {
    const before = this.#terms;
    this.#terms = new Map();
    for (const { shard, term } of groups) {
      // A new replica is in term 0 until it hears from its group.
      this.#count += Math.max(0, term - (before.get(shard) || term));
      this.#terms.set(shard, term);
    }
    return this.#count;
  }
}
