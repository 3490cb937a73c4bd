import { onePerGroup } from "../../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { NodeStatus, ShardStatus } from "../../../protocol/messages.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { keepsUp } from "../../cluster/status/redundancy.ts";
import { counter, gauge, type Metric } from "./metric.ts";

export function raftMetrics(
  { id: self, shards }: NodeStatus,
  { nodes }: Membership,
  isUp: (node: NodeId) => boolean,
  elections: ElectionCounter,
): Metric[] {
  const groups = onePerGroup(shards);
  const peers = nodes.map(({ id }) => id).filter((id) => id !== self);
  const led = groups.filter(({ role }) => role === "leader");
  const isUnderReplicated = (group: ShardStatus): boolean =>
    group.voters.some((node) => node !== self && !(isUp(node) && keepsUp(group, node)));
  const lag = lagByNode(led);
  return [
    gauge(
      "flotilla_raft_groups",
      "Raft groups with a replica on the node, including the system group.",
      groups.length,
    ),
    gauge("flotilla_raft_groups_led", "Groups that the node leads.", led.length),
    gauge(
      "flotilla_raft_groups_without_leader",
      "Groups in which the node votes and knows no leader.",
      groups.filter(({ leader, voters }) => leader === null && voters.includes(self)).length,
    ),
    gauge(
      "flotilla_raft_groups_under_replicated",
      "Groups that the node leads in which a voter is down or far behind.",
      led.filter(isUnderReplicated).length,
    ),
    counter(
      "flotilla_raft_elections_total",
      "New terms in the node's groups, including leadership transfers.",
      elections.count(groups),
    ),
    gauge(
      "flotilla_raft_lag_entries",
      "Log entries that a peer lacks in the groups that the node leads.",
      peers.map((peer) => [{ peer }, lag.get(peer) ?? 0]),
    ),
    gauge(
      "flotilla_raft_unapplied_entries",
      "Committed log entries that the node has not applied.",
      groups.reduce((sum, { commitIndex, appliedIndex }) => sum + commitIndex - appliedIndex, 0),
    ),
  ];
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
