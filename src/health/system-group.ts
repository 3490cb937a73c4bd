import type { ClusterStatus } from "../../protocol/messages.ts";

export const NO_SYSTEM_LEADER = "no leader for the system group: members, keyspaces and users cannot change";
export const SYSTEM_GROUP_AT_RISK =
  "if one more node fails, the system group may lose its majority, and members, keyspaces and users cannot change";

export function hasSystemLeader({ nodes }: Pick<ClusterStatus, "nodes">): boolean {
  return nodes.some(({ status }) => status?.shards.some(({ shard, role }) => shard < 0 && role === "leader"));
}

/** The voters of the system group, as its leader reports them; `undefined` if it has no leader. */
export function systemVotersOf({ nodes }: Pick<ClusterStatus, "nodes">): readonly string[] | undefined {
  const leader = nodes
    .flatMap(({ status }) => status?.shards ?? [])
    .find(({ shard, role }) => shard < 0 && role === "leader");
  return leader && [...leader.voters, ...leader.outgoing];
}

/**
 * The system group has up to five voters, so it can be the weakest group although no replica of a shard is
 * missing.
 */
export function isSystemGroupAtRisk({
  redundancy,
  moves,
}: Pick<ClusterStatus, "redundancy" | "moves">): boolean {
  if (moves.length > 0) return false;
  return redundancy.toleratedFailures === 0 && redundancy.missing === 0 && redundancy.replicas >= 3;
}
