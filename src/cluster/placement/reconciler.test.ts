import { expect, test } from "bun:test";
import { THIS_LEVEL } from "../../../protocol/feature-level.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { ConfigurationReport } from "../../../protocol/peer/peer-messages.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { seededRandom } from "../../lib/prng.ts";
import { type ClusterMetadata, NO_METADATA, type SystemCommand } from "../system/cluster-metadata.ts";
import { decodeSystemCommand } from "../system/system-encoding.ts";
import { Reconciler, type ReconcilerDependencies } from "./reconciler.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const REPORT = { shard: 0, term: 1, index: 2, voters: [n1], outgoing: [], learners: [] };
const BOOTSTRAP: SystemCommand = {
  kind: "bootstrap",
  clusterId: "c",
  settings: { shards: 1, replicas: 1, virtualNodes: 1 },
  nodes: {},
  incarnations: {},
  sets: [[n1]],
  systemVoters: [n1],
};

/** Node n1. `done` lists what the reconciler had its parts do. */
function setUp(clusterId: string) {
  const done: string[] = [];
  const note = (what: string) => () => void done.push(what);
  const proposed: SystemCommand[] = [];
  const sent: [NodeId, readonly ConfigurationReport[]][] = [];
  const systemReplica = {
    isLeader: false,
    leader: n2 as NodeId | undefined,
    status: () => ({ appliedIndex: 4, lastIndex: 4 }),
    proposeRaw: (bytes: Uint8Array) => proposed.push(decodeSystemCommand(bytes.slice())),
  };
  const membership = {
    appliedMetadata: undefined as ClusterMetadata | undefined,
    metadata: { ...NO_METADATA, clusterId },
    connected: [],
    lost: new Set(),
    mayTakePart: true,
    missingMetadata: () => (clusterId === "" ? [BOOTSTRAP] : []),
    levelCommand: () => undefined as SystemCommand | undefined,
    forgetProposedLevel: () => {},
  };
  let reports: readonly ConfigurationReport[] = [];
  const reconciler = new Reconciler({
    self: n1,
    env: { clock: new VirtualClock(), random: seededRandom(1) },
    host: { systemReplica, followMembers: note("members") },
    membership,
    bootstrap: { maintain: note("missing") },
    identityFile: { saveMetadata: note("save") },
    restores: { openGroups: () => {} },
    replicas: { follow: note("replicas"), reports: { take: () => reports } },
    keyspaces: { propagateDrops: note("drops") },
    placement: { driver: { tick: note("placement") }, splits: { tick: note("splits") } },
    requirements: { commands: () => [] },
    damagedNodes: { commands: () => [] },
    discovery: { tick: note("discovery") },
    directory: { update: note("addresses") },
    peers: {
      membersChanged: note("connections"),
      report: (to: NodeId, news: readonly ConfigurationReport[]) => void sent.push([to, news]),
    },
    gossip: { membersChanged: note("gossip") },
    onMetadataChanged: note("pending requests"),
  } as unknown as ReconcilerDependencies);
  return {
    done,
    membership,
    proposed,
    reconciler,
    sent,
    systemReplica,
    lead: () => Object.assign(systemReplica, { isLeader: true, leader: n1 }),
    report: () => {
      reports = [REPORT as unknown as ConfigurationReport];
    },
  };
}

test("a tick follows new metadata once, connections before replicas", () => {
  const { done, membership, reconciler } = setUp("c");
  membership.appliedMetadata = membership.metadata;
  reconciler.tick();
  reconciler.tick();
  expect(done).toEqual([
    "addresses",
    "connections",
    "gossip",
    "replicas",
    "members",
    "pending requests",
    "splits",
    "placement",
  ]);
});

test("changed members are reported to the leader of the system group", () => {
  const { lead, proposed, reconciler, report, sent, systemReplica } = setUp("c");
  report();
  reconciler.tick();
  expect(sent).toEqual([[n2, [REPORT]]] as never);
  systemReplica.leader = undefined;
  reconciler.tick();
  expect([sent.length, proposed.length]).toEqual([1, 0]);
  lead();
  reconciler.tick();
  expect(proposed).toEqual([{ kind: "reportMembers", reports: [REPORT] }] as never);
});

test("only the leader of the system group records reports", () => {
  const { proposed, reconciler } = setUp("c");
  reconciler.recordReports([REPORT as unknown as ConfigurationReport]);
  expect(proposed).toEqual([]);
});

test("a new leader bootstraps the cluster at once, and again with each maintenance until it is done", () => {
  const { lead, proposed, reconciler } = setUp("");
  reconciler.tick();
  expect(proposed).toEqual([]);
  lead();
  reconciler.tick();
  reconciler.tick();
  expect(proposed).toEqual([BOOTSTRAP]);
  reconciler.maintain();
  expect(proposed).toEqual([BOOTSTRAP, BOOTSTRAP]);
});

test("maintenance repeats what can fail without a change of the metadata", () => {
  const { done, membership, reconciler } = setUp("c");
  membership.mayTakePart = false;
  reconciler.maintain();
  expect(done).toEqual([
    "missing",
    "addresses",
    "connections",
    "gossip",
    "replicas",
    "save",
    "discovery",
    "drops",
    "splits",
    "placement",
  ]);
});

test("the leader raises the feature level only when it has applied its whole log", () => {
  const { lead, membership, proposed, reconciler, systemReplica } = setUp("c");
  const command: SystemCommand = { kind: "raiseLevel", to: THIS_LEVEL, programs: {} };
  membership.levelCommand = () => command;
  reconciler.maintain();
  lead();
  systemReplica.status = () => ({ appliedIndex: 4, lastIndex: 5 });
  reconciler.maintain();
  expect(proposed).toEqual([]);
  systemReplica.status = () => ({ appliedIndex: 5, lastIndex: 5 });
  reconciler.maintain();
  expect(proposed).toEqual([command]);
});

test("a new cluster's feature level is raised at once", () => {
  const { lead, membership, proposed, reconciler } = setUp("c");
  const command: SystemCommand = { kind: "raiseLevel", to: THIS_LEVEL, programs: {} };
  membership.levelCommand = () => command;
  lead();
  membership.appliedMetadata = membership.metadata;
  reconciler.tick();
  expect(proposed).toEqual([command]);
});
