import type { ClusterStatus } from "../../protocol/messages.ts";
import { NO_REQUIREMENTS } from "../../protocol/requirements.ts";

/** The status of a cluster without nodes and shards. A test replaces the fields that it is about. */
export const EMPTY_STATUS: ClusterStatus = {
  clusterId: "c1",
  nodes: [],
  shards: [],
  moves: [],
  outlook: { underWay: 0, toCome: 0, bytes: 0, seconds: 0 },
  redundancy: { replicas: 3, missing: 0, toleratedFailures: 1, toleratedLosses: 1 },
  featureLevel: 10,
  requirements: NO_REQUIREMENTS,
  upgrade: null,
  available: 1,
};
