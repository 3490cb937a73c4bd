import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { EMPTY_STATUS } from "../../test/support/empty-status.ts";
import { CHECKS } from "./checks.ts";

/** The remedies for a cluster whose only group is on its first nodes. */
function remedies({ nodes = 5, replicas = 3, toCome = 0, draining = "", learner = "" }): string[] {
  const ids = Array.from({ length: nodes }, (_, at) => nodeId(`n${at + 1}`));
  const copies = ids.filter((id) => id === learner);
  const lag = [...ids.slice(0, replicas), ...copies].map((node) => ({ node, entries: 0 }));
  const status = { shards: [{ shard: -1, role: "leader" }] } as unknown as NodeStatus;
  const cluster: ClusterStatus = {
    ...EMPTY_STATUS,
    nodes: ids.map((id) => {
      const standing = id === draining ? "draining" : "member";
      return { id, address: "", state: "alive", standing, lastSeenMs: 0, load: null, status, error: null };
    }),
    shards: [{ shard: 0, leader: ids[0]!, term: 1, commitIndex: 1, appliedIndex: 1, lag, copies }],
    outlook: { underWay: 0, toCome, bytes: 0, seconds: 0 },
    redundancy: { replicas, missing: 0, toleratedFailures: (replicas - 1) >> 1, toleratedLosses: 0 },
  };
  return Array.from(CHECKS.redundancy!(cluster, 0), ({ remedy }) => remedy);
}

const FIVE = ["To survive 2 failures, run: flotilla replicas 5"];

test.each<[string, Parameters<typeof remedies>[0], string[]]>([
  ["two spares", {}, FIVE],
  ["a spare and a learner", { learner: "n4" }, FIVE],
  ["one spare beside four replicas", { replicas: 4 }, FIVE],
  [
    "a single replica on three nodes",
    { nodes: 3, replicas: 1 },
    ["To survive a failure, run: flotilla replicas 3"],
  ],
  ["one spare, with which no more failures are survived", { nodes: 4 }, []],
  ["a spare and a drained node", { draining: "n5" }, []],
  ["spares beside five replicas", { nodes: 7, replicas: 5 }, []],
  ["new nodes to which replicas will move", { toCome: 1 }, []],
])("advice on the number of replicas for %s", (_, cluster, expected) => {
  expect(remedies(cluster)).toEqual(expected);
});
