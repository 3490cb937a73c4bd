/** The state of a restore in the cluster metadata, and what follows from it for a group. */
import { errorResponse } from "../../../protocol/errors.ts";
import type { RestoreMark } from "../../../protocol/log/log-command.ts";
import type { ErrorResponse } from "../../../protocol/messages.ts";

/** The latest restore of the cluster. */
export interface ClusterRestore {
  /** The cluster's epoch when the restore began. It identifies the restore. */
  readonly epoch: number;
  /** See `ChangeRestore.token`. */
  readonly token: number;
  readonly isRunning: boolean;
  readonly hasKeyspaces: boolean;
  /** The epoch of the last restore that finished; 0: none. */
  readonly finishedEpoch: number;
  /** Whether the original of that restore was pinned. Only nodes of 0.9.0 read it. */
  readonly isPinned: boolean;
}

/** A restore that has closed a group to clients. */
export interface GroupRestore {
  readonly epoch: number;
  /**
   * The revision before the first mutation. Each mutation takes one revision, so the group's revision tells
   * how many it has.
   */
  readonly baseRevision: number;
}

export const RESTORE_REPLACED = errorResponse(
  "BAD_REQUEST",
  "this restore was abandoned, or another restore has replaced it",
);
const NOT_HEARD = errorResponse("UNAVAILABLE", "this node has not heard of the restore yet; try again");

/** Why the restore with this epoch may not write, or `undefined`. */
export function refusalOfEpoch(
  cluster: ClusterRestore | undefined,
  epoch: number,
): ErrorResponse | undefined {
  if (cluster === undefined || cluster.epoch < epoch) return NOT_HEARD;
  return cluster.epoch === epoch && cluster.isRunning ? undefined : RESTORE_REPLACED;
}

/** The command that opens a group whose restore has ended in the metadata, if it has. */
export function endOfRestore({ epoch }: GroupRestore, cluster: ClusterRestore): RestoreMark | undefined {
  if (epoch === cluster.finishedEpoch) return { kind: "restore", step: "finish", epoch };
  return epoch <= cluster.epoch && !cluster.isRunning
    ? { kind: "restore", step: "abandon", epoch }
    : undefined;
}
