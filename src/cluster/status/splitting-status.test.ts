import { expect, test } from "bun:test";
import { logIndex, nodeId, term } from "../../../protocol/ids.ts";
import { evenRangeOf } from "../../../protocol/shard-range.ts";
import { NO_METADATA, type ReplicaSet } from "../system/cluster-metadata.ts";
import { splittingStatus } from "./splitting-status.ts";

/** Eight shards on n1 to n3. */
function explanation({
  nodes = 3,
  groups = 1,
  isFixed = false,
  down = "",
  replicas = 3,
  autoSplit = true,
}): string {
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(`n${i + 1}`));
  const voters = ids.slice(0, 3);
  const setOf = (shard: number): ReplicaSet => ({
    shards: evenRangeOf(shard, 8, groups),
    initialVoters: voters,
    desiredVoters: voters,
    desiredLearners: [],
    promoted: [],
    version: 1,
    current: { voters, outgoing: [], learners: [], index: logIndex(0), term: term(0) },
  });
  const member = { address: "", labels: {}, state: "member", successor: "" } as const;
  const metadata = {
    replicas,
    autoSplit,
    settings: { shards: 8, replicas: 3, virtualNodes: 1, groups: isFixed ? groups : ("auto" as const) },
    nodes: Object.fromEntries(ids.map((id) => [id, member])),
    shards: Array.from({ length: 8 }, (_, shard) => setOf(shard)),
  };
  return splittingStatus(metadata, (node) => node !== down)!.explanation.join("\n");
}

test.each([
  ["automatic and permanent, with more than 3 nodes", {}],
  ["to use all 4 nodes, run: flotilla split; steps across groups are slower", { autoSplit: false, nodes: 4 }],
  ["automatic and permanent, with more than 5 nodes", { nodes: 5, replicas: 5 }],
  ["only on request (created with --groups 2)", { isFixed: true, groups: 2, nodes: 6 }],
  ["in progress, to 8 groups for 5 nodes", { nodes: 5 }],
  ["waiting for all replicas; start or replace n2", { nodes: 5, down: "n2" }],
  ["none is needed for 3 nodes", { groups: 2 }],
  ["each shard has its own group", { groups: 8 }],
  ["only on request (created with --groups 1)", { isFixed: true }],
  ["only on request (auto-split is off)", { autoSplit: false }],
])("splits: %s", (text, cluster) => {
  expect(explanation(cluster)).toEndWith(text);
});

test("spare nodes can hold more replicas, if that survives more failures", () => {
  expect(explanation({ autoSplit: false, nodes: 5 })).toContain(
    "to survive 2 failures, run: flotilla replicas 5",
  );
  expect(explanation({ autoSplit: false, nodes: 4 })).not.toContain("flotilla replicas");
});

test.each([{ autoSplit: false }, { isFixed: true }])("the spares are named with %j", (cluster) => {
  expect(explanation({ ...cluster, nodes: 5 })).toContain("n4, n5 are spares and hold no data");
  expect(explanation({ ...cluster, nodes: 5, replicas: 5 })).not.toContain("spare");
});

test("a cluster has no groups before its bootstrap", () => {
  expect(splittingStatus(NO_METADATA, () => true)).toBeUndefined();
});
