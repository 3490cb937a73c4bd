import { type FailureCause, failureCauseOf } from "../failure-cause.ts";

/** The node that has failed. */
export interface FailedNode {
  readonly directory: string;
  readonly hasPeers: boolean;
}

const KEEP = "Keep the data directory as it is, and look for disk errors in the kernel's log.";
const REPLACE =
  "start a node with a new id, --join and --replaces <this node>, then run: flotilla replace <this node> <new node>";
const LAST_COPY = "If no other node has its data, see docs/damage.md#repair-the-last-copy.";

/** How a member of a larger cluster gets its data back. */
export const MEMBER_REMEDIES = {
  damagedTables: `Start the node, and run flotilla verify. Once the node has found the damage, it rebuilds its tables from the other members. If it does not start, ${REPLACE}. ${LAST_COPY}`,
  damagedLog: `A member cannot continue without its Raft log, so replace it: ${REPLACE}. ${LAST_COPY}`,
} as const;

const ADVICE: Readonly<Record<Exclude<FailureCause, keyof typeof MEMBER_REMEDIES>, string>> = {
  damagedFile: `${KEEP} Undo any edit of that file. If the message names no other remedy, restore a backup, or replace the node in its cluster.`,
  outdatedCopy:
    "The data directory is an old copy, or its disk has lost writes. Do not start this node with it again. Put back the current directory " +
    `(the cluster may then ask for --supersede-start), or ${REPLACE}. To restore a backup, stop all nodes and restore all their directories.`,
  peersLostWrites:
    "The other members have lost committed writes, for example because one of them was reset to a snapshot of its machine. This node may " +
    `have the only copy of those writes, so keep its data directory, and do not start it again in this cluster. To do without the writes, ${REPLACE}.`,
  diskError: "Look for disk errors in the kernel's log, and start the node again once the disk works.",
  fullDisk: "Free space on that disk and start the node again. All acknowledged data is there.",
  noPermission:
    "Give the user that runs the node permission to read and write there, or name another directory with --data.",
};

/**
 * What an operator can do about the error that stopped a node; `undefined` if the message of the error is
 * enough.
 */
export function adviceOn(error: unknown, node?: FailedNode): string | undefined {
  const cause = failureCauseOf(error);
  if (cause !== "damagedTables" && cause !== "damagedLog") return cause && ADVICE[cause];
  if (node === undefined) return KEEP;
  if (node.hasPeers) return `${KEEP} ${MEMBER_REMEDIES[cause]}`;
  return `${KEEP} Restore a backup, or run this command, which first prints what a repair would lose: flotilla engine repair ${node.directory}`;
}
