import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { type GivenSettings, withDefaults } from "../settings/plain-settings.ts";
import { sharedSettings } from "../settings/shared-settings.ts";
import { completeTimings, type TimingOptions } from "../settings/timings.ts";
import { checkSettings } from "./settings.ts";

type Node =
  | (GivenSettings & { readonly timings?: Partial<TimingOptions>; readonly version?: string })
  | "down";

/** `keys`: by the name of the keyspace. */
function causesFor(nodes: readonly Node[], keys: Readonly<Record<string, number>> = {}): string[] {
  const usage = Object.entries(keys).map(([name, keys]) => ({ name, keys }));
  const statusOf = (node: Exclude<Node, "down">) => ({
    keyspaces: { usage },
    version: node.version,
    settings: sharedSettings({ ...withDefaults(node), ...completeTimings(node.timings) }),
  });
  const cluster = {
    shards: [],
    nodes: nodes.map((node, at) => ({ id: `n${at + 1}`, status: node === "down" ? null : statusOf(node) })),
  };
  return checkSettings(cluster as unknown as ClusterStatus).map(({ cause }) => cause);
}

const CLUSTER: Node = { preset: "cluster" };

test.each<[string, Node[], string[]]>([
  ["a node lacks the preset", [CLUSTER, {}, CLUSTER], ["--report-standalone: false on n1, n3; true on n2"]],
  [
    "Sentinels name different masters",
    [{ sentinelMaster: "leader" }, {}],
    ["--sentinel-master: leader on n1; spread on n2"],
  ],
  ["a timing differs", [{}, { timings: { tickMs: 25 } }], ["--tick-ms: 50 on n1; 25 on n2"]],
  ["a node spells the preset out", [CLUSTER, { reportStandalone: false }], []],
  ["settings differ that may differ", [{ memoryMib: 512, logLevel: "debug" }, {}], []],
  ["an upgrade is incomplete", [{ ...CLUSTER, version: "0.9.0" }, { version: "0.10.0" }], []],
  ["the other node is down", [CLUSTER, "down"], []],
])("the disagreements if %s", (_, nodes, expected) => {
  expect(causesFor(nodes)).toEqual(expected.map((text) => `the nodes disagree on ${text}`));
});

test("a node that reports a Redis Cluster is named with the other databases that have keys", () => {
  expect(causesFor([CLUSTER, "down"], { default: 5, 1: 0, 3: 2, sessions: 1 })).toEqual([
    expect.stringContaining("n1 reports a Redis Cluster although database 3 has keys"),
  ]);
  expect(causesFor([CLUSTER], { default: 5, 1: 0, sessions: 1 })).toEqual([]);
  expect(causesFor([{}], { 3: 2 })).toEqual([]);
});
