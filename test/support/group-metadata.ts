/** Cluster metadata with groups of several shards, built by the real state machine. */
import { THIS_LEVEL } from "../../protocol/feature-level.ts";
import { nodeId } from "../../protocol/ids.ts";
import type { ConfigurationReport } from "../../protocol/peer/peer-messages.ts";
import type { initialState } from "../../src/cluster/membership/initial-layout.ts";
import { type ClusterMetadata, groupsOf, NO_METADATA } from "../../src/cluster/system/cluster-metadata.ts";
import { applied } from "../../src/cluster/system/system-machine.ts";

export const VOTERS = ["n1", "n2", "n3"].map(nodeId);

/** The nodes n1, n2 and so on. The first three store one group of 64 shards. */
export function oneGroup(nodes: number, groups: 1 | "auto" = "auto"): ClusterMetadata {
  return bootstrapped(nodes, groups, {
    featureLevel: THIS_LEVEL,
    programs: {},
    autoSplit: groups === "auto",
  });
}

/** The same as 0.9.0 creates it by default. */
export function oneGroupAtLevel9(nodes: number): ClusterMetadata {
  return bootstrapped(nodes, "auto", { featureLevel: { level: 9, since: "0.9.0" }, programs: {} });
}

export function withoutAutoSplit(metadata: ClusterMetadata): ClusterMetadata {
  return applied(metadata, { kind: "setAutoSplit", isOn: false });
}

function bootstrapped(
  nodes: number,
  groups: 1 | "auto",
  start: ReturnType<typeof initialState>,
): ClusterMetadata {
  const ids = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  return applied(NO_METADATA, {
    kind: "bootstrap",
    clusterId: "c",
    settings: { shards: 64, groups, replicas: 3, virtualNodes: 10 },
    start,
    nodes: Object.fromEntries(
      ids.map((id) => [id, { address: `${id}:1`, labels: {}, state: "member", successor: "" }]),
    ),
    incarnations: {},
    sets: [VOTERS],
    systemVoters: VOTERS,
  });
}

/** The metadata after a report from the leader of the shards from `first` up to `end`. */
export function reported(
  metadata: ClusterMetadata,
  first: number,
  end: number,
  more: Partial<ConfigurationReport> = {},
): ClusterMetadata {
  const report = {
    shard: first,
    width: end - first,
    term: 2,
    index: 0,
    voters: VOTERS,
    outgoing: [],
    learners: [],
    ...more,
  };
  return applied(metadata, { kind: "reportMembers", reports: [report] });
}

export function firstShardsOf({ shards }: ClusterMetadata): number[] {
  return groupsOf(shards).map((set) => set.shards.first);
}
