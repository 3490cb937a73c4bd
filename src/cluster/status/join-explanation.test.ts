import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { oneGroup, withoutAutoSplit } from "../../../test/support/group-metadata.ts";
import { NO_MEMBERS } from "../../raft/configuration.ts";
import { placementInput } from "../placement/placement.ts";
import type { ClusterMetadata } from "../system/cluster-metadata.ts";
import { applied } from "../system/system-machine.ts";
import { explainJoin } from "./join-explanation.ts";

const whole = (nodes: number) => withoutAutoSplit(oneGroup(nodes));

/** The last node joins. Gossip has not heard of it yet. */
function explain(metadata: ClusterMetadata, { down = "" } = {}): string {
  const node = nodeId(Object.keys(metadata.nodes).at(-1)!);
  const heard = {
    stateOf: (id: string) => (id === node ? undefined : id === down ? ("dead" as const) : ("alive" as const)),
    deadSinceMs: () => undefined,
    loadOf: () => undefined,
  };
  const view = placementInput(metadata, NO_MEMBERS, { heard, nowMs: 0, lostAfterMs: 1000 });
  return explainJoin(metadata, view, node);
}

test("a fourth node announces the split, and its cost", () => {
  expect(explain(oneGroup(4))).toMatch(
    /^The cluster will split permanently into 4 Raft groups, because it has 4 nodes for 3 replicas\. .* is slower .* n4 will receive replicas\.$/,
  );
});

test("without auto-split, a fourth node is a spare, and names more replicas only where they help", () => {
  expect(explain(whole(4))).toMatch(/auto-split is off.* n4 is a spare and holds no data.*"flotilla split"/);
  expect(explain(whole(4))).not.toContain("flotilla replicas");
  expect(explain(whole(5))).toContain('To survive 2 failures, run "flotilla replicas 5".');
});

test("a fixed number of groups is named as the reason", () => {
  expect(explain(oneGroup(4, 1))).toMatch(
    /not split, because it was created with --groups 1\. n4 is a spare/,
  );
});

test("a node within the number of replicas gets one", () => {
  expect(explain(applied(oneGroup(4), { kind: "setReplicas", replicas: 5 }))).toBe(
    "The cluster will not split, because it has no more running nodes than replicas (5). n4 will receive replicas.",
  );
});

test("a node that joins while another one drains is no spare", () => {
  const drain = { kind: "changeState", node: nodeId("n3"), state: "draining", successor: "" } as const;
  expect(explain(applied(oneGroup(4), drain))).toMatch(/will not split, .* n4 will receive replicas\.$/);
});

test.each([4, 5])("with %d nodes, a member that is down delays the split and may be replaced", (nodes) => {
  const text = explain(oneGroup(nodes), { down: "n2" });
  expect(text).toStartWith("The cluster will not split while n2 is down, but will split permanently");
  expect(text).toEndWith(`If n${nodes} replaces n2, run: flotilla replace n2 n${nodes}`);
});
