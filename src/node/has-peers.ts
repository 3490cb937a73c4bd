import type { Identity } from "../cluster/membership/identity.ts";

/** Whether the node's cluster has other members, as far as the node's identity file knows. */
export function hasPeers({ node, initialMembers, metadata }: Identity): boolean {
  if (metadata.clusterId === "") return initialMembers.length !== 1;
  return Object.entries(metadata.nodes).some(([id, { state }]) => id !== node && state !== "removed");
}
