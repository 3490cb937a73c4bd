/**
 * Members that lack the secret or the certificate that the others have. Only a cluster without users admits
 * them.
 */

import type { ClusterStatus } from "../../protocol/messages.ts";
import { type Finding, finding } from "./finding.ts";

export const UNPROVEN_CAUSE =
  "has neither the cluster's secret nor a certificate that the other nodes accept, so users cannot be created or restored";
export const UNPROVEN_REMEDY =
  "Restart it with the --cluster-secret-file of the other nodes, or with a certificate if they have one. For a cluster of flotilla start, copy the file cluster-secret from another node's data directory into its own.";

export function* checkProofs({ nodes }: ClusterStatus): Iterable<Finding> {
  const responding = nodes.flatMap(({ status }) => status ?? []);
  for (const { id, access } of responding) {
    const reports = responding.filter((other) => other.access.unproven?.includes(id)).length;
    // A node with a wrong secret reports all others, so a minority of reports does not count against a node
    // that has a secret.
    const isUnproven = access.unproven === undefined ? reports > 0 : 2 * reports >= responding.length;
    if (isUnproven) yield finding("warning", id, UNPROVEN_CAUSE, UNPROVEN_REMEDY);
  }
}
