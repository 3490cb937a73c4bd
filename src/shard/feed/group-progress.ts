import type { NodeId } from "../../../protocol/ids.ts";
import type { GroupProgress } from "../../data/key-events.ts";
import { reachedByMajority } from "../../raft/quorum.ts";
import type { Replica } from "../replica.ts";
import type { GroupData } from "../state/group-data.ts";

/** `silentMs`: how long this node has not heard from a member. */
export function progressOf(
  replica: Pick<Replica, "isLeader" | "isQuiescent" | "members" | "dataAgeMs">,
  { shards, revision }: Pick<GroupData, "shards" | "revision">,
  nowMs: number,
  silentMs: (node: NodeId) => number,
): GroupProgress {
  if (!replica.isLeader) return { shards, revision, ageMs: Number.POSITIVE_INFINITY };
  // A quiescent leader sends no heartbeats, so it would not notice that the majority has replaced it.
  const isolatedMs = replica.isQuiescent
    ? -reachedByMajority(replica.members.voters.map((node) => -silentMs(node)))
    : 0;
  return { shards, revision, ageMs: Math.max(0, isolatedMs, replica.dataAgeMs(nowMs)) };
}
