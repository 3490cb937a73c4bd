/**
 * A history names the logs to which positions refer. A recovery or a restore can reuse log indexes, so each
 * begins a new epoch.
 */
import { type ErrorResponse, errorResponse } from "../errors.ts";

const CLUSTER_ID_CHARACTERS = 12;
const RADIX = 36;

export function historyOf(metadata: { readonly clusterId: string; readonly epoch: number }): string {
  return `${metadata.epoch.toString(RADIX)}-${metadata.clusterId.slice(0, CLUSTER_ID_CHARACTERS)}`;
}

/** The error for a position of the history `requested`, unless that is `current` or empty. */
export function validateHistory(requested: string, current: string): ErrorResponse | undefined {
  if (requested === current || requested === "") return undefined;
  const isSameCluster = requested.slice(requested.indexOf("-")) === current.slice(current.indexOf("-"));
  if (isSameCluster && Number.parseInt(requested, RADIX) > Number.parseInt(current, RADIX))
    return errorResponse(
      "UNAVAILABLE",
      "this node has not learned of the cluster's new epoch yet; try again",
    );
  const origin = isSameCluster ? "is from before a recovery or a restore" : "belongs to another cluster";
  return errorResponse("COMPACTED", `the token ${origin}; watch again with the current keys`);
}
