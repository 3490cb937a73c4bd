/** `--preset redis` in new and existing clusters, and what `doctor` says about the settings of the nodes. */
import { expect, test } from "bun:test";
import type { CheckResult } from "../../src/health/health.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";

const PRESET = ["--preset", "redis"];

async function settingsCheck(cluster: TestCluster): Promise<CheckResult> {
  const { output } = await cli(cluster.addresses(), "doctor", "--json");
  return JSON.parse(output).checks.find(({ name }: CheckResult) => name === "settings");
}

const splitsBecause = (cluster: TestCluster, reason: string, groups: number): Promise<unknown> =>
  eventually(`${groups} groups, because of ${reason}`, async () => {
    const { splitting } = await cluster.status();
    return splitting?.reason === reason && splitting.groups === groups;
  });

test("a cluster that is created with the preset splits only when the operator says so", () =>
  withCluster({ shards: 8, flags: PRESET }, async (cluster) => {
    using client = await RespClient.connect(cluster.node("n1").port);
    const info = await client.call("INFO");
    for (const field of ["cluster_enabled:0", "redis_outage:reconnect", "pipeline_order:connection"])
      expect(info).toContain(field);
    await client.pipeline([
      ["SELECT", "1"],
      ["SET", "k", "v"],
    ]);
    expect(await settingsCheck(cluster)).toMatchObject({ health: "ok", findings: [] });

    // The way of splitting belongs to the cluster, so it outlasts the flag.
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(["n1", "n2", "n3"].map((id) => cluster.withFlags(id).start()));
    await cluster.untilServing();
    await cluster.joiner("n4", ...PRESET, "--no-report-standalone", "--pipeline-order", "group").start();
    await splitsBecause(cluster, "turnedOff", 1);
    await eventually("all nodes report", async () =>
      (await cluster.status()).nodes.every(({ status }) => status),
    );
    // Only a leader counts the keys, so a change of leader during the check hides the note about them.
    const { health, findings } = await eventually("the check knows the keys", async () => {
      const check = await settingsCheck(cluster);
      return check.findings.length > 1 && check;
    });
    expect([health, ...findings.map(({ cause }) => cause)]).toEqual([
      "warning",
      "the nodes disagree on --redis-outage: errors on n1, n2, n3; reconnect on n4",
      expect.stringContaining("n1, n2, n3, n4 report a Redis Cluster"),
    ]);

    expect((await cli(cluster.addresses(), "auto-split", "on", "--yes")).code).toBe(0);
    await splitsBecause(cluster, "enoughGroups", 4);
  }));

test("more initial nodes than replicas still form one group", () =>
  withCluster({ nodes: 2, shards: "default", flags: [...PRESET, "--replicas", "1"] }, async (cluster) => {
    await splitsBecause(cluster, "turnedOff", 1);
  }));

test.each<[string[], string, number]>([
  [["--groups", "auto"], "enoughGroups", 1],
  [["--groups", "2"], "fixed", 2],
  [["--redirect", "moved"], "groupPerShard", 4],
])("%p overrides the preset's way of splitting", (flags, reason, groups) =>
  withCluster({ nodes: 1, shards: 4, flags: [...PRESET, ...flags] }, async (cluster) => {
    expect((await cluster.status()).splitting).toMatchObject({ reason, groups, autoSplit: true });
  }),
);

test.each<[number | "default", string, number]>([
  ["default", "enoughGroups", 1],
  [4, "groupPerShard", 4],
])(
  "an existing cluster with %p shards starts with the preset, and keeps its way of splitting",
  (shards, reason, groups) =>
    withCluster({ nodes: 1, shards }, async (cluster) => {
      await cluster.node("n1").kill();
      await cluster.withFlags("n1", ...PRESET).start();
      await cluster.untilServing();
      expect((await cluster.status()).splitting).toMatchObject({ reason, groups, autoSplit: true });
      using client = await RespClient.connect(cluster.node("n1").port);
      expect(await client.call("INFO", "cluster")).toContain("cluster_enabled:0");
    }),
);

// With so many shards, a node estimates the sizes only after it has answered the first status.
test("doctor names the databases that a tool for Redis Cluster would leave out", () =>
  withCluster({ nodes: 1, shards: 1024, groups: 1 }, async (cluster) => {
    using client = await RespClient.connect(cluster.node("n1").port);
    const run = (...commands: string[]) => client.pipeline(commands.map((command) => command.split(" ")));
    await run("SET k v");
    expect((await settingsCheck(cluster)).findings).toEqual([]);
    await run("SELECT 1", "SET k v", "SELECT 2", "SET k v", "FLUSHDB", "SELECT 3", "HSET k f v");
    expect(await settingsCheck(cluster)).toMatchObject({
      health: "ok",
      findings: [{ severity: "note", cause: expect.stringContaining("although databases 1, 3 have keys") }],
    });
  }));
