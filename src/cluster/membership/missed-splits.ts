import { type GroupId, groupOfShard, logIndex, type NodeId } from "../../../protocol/ids.ts";
import { membersOf } from "../../raft/configuration.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaSet } from "../system/cluster-metadata.ts";

/**
 * A recovered replica may lack splits that the cluster metadata has recorded. This repeats the one with the
 * highest shards, and returns whether none is left. The replica must lead its group alone, and must have
 * applied its old log.
 *
 * A child in `recovered` continues with the replica's data. The data of any other child is discarded, because
 * it lives on elsewhere.
 */
export function repeatMissedSplits(
  replica: Replica,
  sets: readonly ReplicaSet[],
  recovered: readonly GroupId[],
  isOtherSurvivor: (node: NodeId) => boolean,
): boolean {
  const child = sets[replica.shards.end - 1];
  if (child === undefined || child.shards.first <= replica.shards.first) return true;
  const at = child.shards.first;
  if (!recovered.includes(groupOfShard(at))) {
    // An incomplete request must not delete the last copy.
    if (membersOf(child.current).some(isOtherSurvivor))
      replica.proposeRaw({ kind: "split", at, discardsChild: true });
  } else if (replica.membership.index <= child.current.index) {
    // The child inherits the index of its members, and the metadata ignores reports of an older one.
    replica.continueAlone(logIndex(child.current.index));
  } else replica.proposeRaw({ kind: "split", at, discardsChild: false });
  return false;
}
