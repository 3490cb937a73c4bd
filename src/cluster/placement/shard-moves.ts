import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import type { NodeLoad } from "../../../protocol/peer/gossip-messages.ts";
import type { GroupReplicas } from "../../placement/plan.ts";

/**
 * The shards that are moving: a desired voter has no vote yet, or a node holds a replica that it should not
 * have. The progress comes from the leader of the shard's group, if it has answered. The bytes are an
 * estimate from the total of the leader's node.
 */
export function movesOf(
  sets: readonly GroupReplicas[],
  shards: ClusterStatus["shards"],
  answered: readonly NodeStatus[],
): ClusterStatus["moves"] {
  return sets.flatMap(({ desiredVoters, desiredLearners, current }, shard) => {
    const { voters, outgoing, learners } = current;
    const joining = desiredVoters.filter((node) => !voters.includes(node));
    const present = [...new Set([...voters, ...outgoing, ...learners])];
    const leaving = present
      .filter((node) => !desiredVoters.includes(node) && !desiredLearners.includes(node))
      .sort();
    if (joining.length === 0 && leaving.length === 0) return [];
    const { group, leader, lag } = shards[shard]!;
    const behind = lag.filter(({ node }) => joining.includes(node)).map(({ entries }) => entries);
    const known = behind.filter((entries) => entries !== null);
    return [
      {
        shard,
        ...(group && { group }),
        joining,
        leaving,
        entriesBehind: known.length === 0 || known.length < joining.length ? null : Math.max(...known),
        bytes: joining.length === 0 ? 0 : bytesOfShard(answered.find(({ id }) => id === leader)),
      },
    ];
  });
}

/** The load of a node. */
export type Held = Pick<NodeLoad, "shards" | "dataBytes">;

export function heldBy({ shards, storage }: NodeStatus): Held {
  return {
    shards: shards.filter(({ shard }) => shard >= 0).length,
    dataBytes: storage.tableBytes + storage.memtableBytes,
  };
}

/** The average size of the node's shards. The hash of the keys makes them about equal. */
function bytesOfShard(holder: NodeStatus | undefined): number | null {
  if (holder === undefined) return null;
  const { shards, dataBytes } = heldBy(holder);
  return shards === 0 ? null : Math.round(dataBytes / shards);
}
