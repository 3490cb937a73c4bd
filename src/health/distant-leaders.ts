/** Finds leaders that are much farther from their group's majority than another voter is. */

import { onePerGroup, SYSTEM_SHARD } from "../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { counted } from "../lib/counted.ts";
import { highest } from "../lib/highest.ts";
import { roundTrip } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

/** Another voter must save this much, and half of the round trip. The zones of one region differ by less. */
const SAVING_MS_MIN = 10;

/** The findings are notes, because the application may run beside the distant leader. */
export function* checkDistantLeaders({ nodes }: ClusterStatus): Iterable<Finding> {
  const members = nodes.flatMap(({ standing, status }) => (standing === "member" && status) || []);
  const able = members.filter(({ readOnly, storage }) => !readOnly && !storage.slowDisk);
  for (const leader of members) {
    const led = onePerGroup(leader.shards).filter(
      ({ role, shard }) => role === "leader" && shard !== SYSTEM_SHARD,
    );
    const distant = led.flatMap(({ voters }) => {
      const ownMs = majorityMs(leader, voters);
      const [nearest] = highest(
        able.filter(({ id }) => voters.includes(id)),
        (node) => -majorityMs(node, voters),
      );
      if (nearest === undefined || !Number.isFinite(ownMs)) return [];
      const nearestMs = majorityMs(nearest, voters);
      return ownMs - nearestMs >= Math.max(SAVING_MS_MIN, ownMs / 2) ? { ownMs, nearest, nearestMs } : [];
    });
    if (distant.length === 0) continue;
    const { ownMs, nearest, nearestMs } = distant[0]!;
    yield finding(
      "note",
      leader.id,
      `leads ${counted(distant.length, "Raft group")} far from the other voters: its round trip to a majority takes ${roundTrip(ownMs)}, and that of ${nearest.id} takes ${roundTrip(nearestMs)}`,
      remedyFor(leader, nearest),
    );
  }
}

/** The round trip within which `node` reaches a majority of `voters`. It is infinite if it is unknown. */
function majorityMs(node: NodeStatus, voters: readonly NodeId[]): number {
  const times = voters.flatMap((voter) =>
    voter === node.id ? 0 : (node.peers.find(({ id }) => id === voter)?.roundTripMs ?? []),
  );
  return times.sort((a, b) => a - b)[voters.length >> 1] ?? Number.POSITIVE_INFINITY;
}

function remedyFor({ id, leaderPriority = 0 }: NodeStatus, nearest: NodeStatus): string {
  if ((nearest.leaderPriority ?? 0) > leaderPriority)
    return `${nearest.id} has a higher leader-priority, and takes over when it has caught up, or five minutes after a transfer-leader.`;
  const unless = `Unless your application runs near ${id},`;
  if (leaderPriority > 0) return `${unless} give ${id} a lower leader-priority than ${nearest.id}.`;
  return `${unless} restart ${nearest.id} and the nodes near it, one at a time, with their current labels and --label leader-priority=1.`;
}
