import { expect, test } from "bun:test";
import type { ClientLoad } from "../../protocol/client/status-messages.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { checkScaling } from "./scaling.ts";

const IDLE: ClientLoad = {
  perSecond: 0,
  redisPerSecond: 0,
  redisConnections: 0,
  oneHostPerSecond: 0,
  redirects: false,
  sentinelNamesLeader: false,
};
const BUSY = { perSecond: 9000, redisPerSecond: 9000, redisConnections: 40, oneHostPerSecond: 900 };
const LEADER = { sentinelNamesLeader: true };

/** `null` is a node that is down. */
type Node = Partial<ClientLoad> | null;

function adviceFor(nodes: readonly Node[], { groups = 4 } = {}): readonly string[] {
  const cluster = {
    redundancy: { replicas: 3 },
    shards: Array.from({ length: groups }, (_, shard) => ({ shard, leader: "n1" })),
    nodes: nodes.map((node, at) => ({
      standing: "member",
      status: node === null ? null : { id: `n${at + 1}`, clients: { ...IDLE, ...node } },
    })),
  } as unknown as ClusterStatus;
  return checkScaling(cluster).map(({ severity, node, remedy }) => `${severity} ${node}: ${remedy}`);
}

test.each<[string, Parameters<typeof adviceFor>, string]>([
  ["many hosts", [[{}, BUSY, {}, {}]], "n2: Connect through Sentinel"],
  ["a node that is down", [[BUSY, null, {}, {}]], "n1: Connect through Sentinel"],
  [
    "one address",
    [[{ ...BUSY, oneHostPerSecond: 8000 }, {}, {}, {}]],
    "n1: Most of these requests come from",
  ],
  [
    "the setting",
    [[{ ...BUSY, ...LEADER }, LEADER, LEADER, LEADER]],
    "n1: Restart n1, n2, n3, n4 without --sentinel-master",
  ],
])("the remedy for most clients on one node fits %s", (_, cluster, expected) => {
  expect(adviceFor(...cluster)).toEqual([expect.stringContaining(`note ${expected}`)]);
});

test.each<[string, Parameters<typeof adviceFor>]>([
  ["an idle cluster", [[{}, {}, {}, {}]]],
  ["spread clients", [[BUSY, BUSY, {}, null]]],
  ["three nodes", [[BUSY, {}, {}]]],
  ["one group with spares", [[BUSY, {}, {}, {}, {}], { groups: 1 }]],
  ["a light load", [[{ ...BUSY, perSecond: 500, redisPerSecond: 500 }, {}, {}, {}]]],
  ["a handful of connections", [[{ ...BUSY, redisConnections: 5 }, {}, {}, {}]]],
  ["a hot key of the client library", [[{ ...BUSY, perSecond: 90_000 }, {}, {}, {}]]],
  ["a hot key of cluster clients", [[{ ...BUSY, redirects: true }, {}, {}, {}]]],
])("there is no finding for %s", (_, cluster) => {
  expect(adviceFor(...cluster)).toEqual([]);
});
