import type { NodeId } from "../../../protocol/ids.ts";
import { reachedByMajority } from "../../raft/quorum.ts";
import type { Replica } from "../replica.ts";

/**
 * How long ago a leader was last known to have applied all committed entries; infinite on other replicas.
 * `silentMs`: how long this node has not heard from a member.
 */
export function leaderAgeMs(
  replica: Pick<Replica, "isLeader" | "isQuiescent" | "members" | "age">,
  nowMs: number,
  silentMs: (node: NodeId) => number,
): number {
  if (!replica.isLeader) return Number.POSITIVE_INFINITY;
  // A quiescent leader sends no heartbeats, so it would not notice that the majority has replaced it.
  const isolatedMs = replica.isQuiescent
    ? -reachedByMajority(replica.members.voters.map((node) => -silentMs(node)))
    : 0;
  return Math.max(0, isolatedMs, replica.age.currentMs(nowMs));
}
