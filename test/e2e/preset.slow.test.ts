/** What Redis clients and Flotilla's own tools find under each preset, and what `doctor` says about them. */
import { expect, test } from "bun:test";
import type { CheckResult } from "../../src/health/health.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";

const CLUSTER = ["--preset", "cluster"];

async function settingsCheck(cluster: TestCluster): Promise<CheckResult> {
  const { output } = await cli(cluster.addresses(), "doctor", "--json");
  return JSON.parse(output).checks.find(({ name }: CheckResult) => name === "settings");
}

async function run(cluster: TestCluster, ...commands: string[]): Promise<string[]> {
  using client = await RespClient.connect(cluster.node("n1").port);
  return await client.pipeline(commands.map((command) => command.split(" ")));
}

async function restart(cluster: TestCluster, ...flags: string[]): Promise<void> {
  await cluster.node("n1").kill();
  await cluster.withFlags("n1", ...flags).start();
  await cluster.untilServing();
}

test("a node without flags is a standalone Redis that keeps the order of a connection", () =>
  withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
    const [info, selected] = await run(cluster, "INFO", "SELECT 1", "SET k v");
    expect(info).toMatch(/redis_mode:standalone.*pipeline_order:connection.*cluster_enabled:0/s);
    expect(selected).toBe("+OK");
    const subcommands = ["NODES", "SLOTS", "SHARDS", "INFO", "KEYSLOT a", "COUNTKEYSINSLOT 1", "MEET a 1"];
    for (const reply of await run(cluster, ...subcommands.map((words) => `CLUSTER ${words}`)))
      expect(reply).toBe("-ERR This instance has cluster support disabled");
    expect(await settingsCheck(cluster)).toMatchObject({ health: "ok", findings: [] });
  }));

test("doctor warns if the nodes have different presets", () =>
  withCluster({ nodes: 2, shards: "default" }, async (cluster) => {
    await restart(cluster, ...CLUSTER);
    const { findings } = await eventually("both nodes report", async () => {
      const check = await settingsCheck(cluster);
      return check.health === "warning" && check;
    });
    expect(findings).toMatchObject([{ cause: expect.stringMatching(/^the nodes disagree on .* on n1; /) }]);
  }));

// With so many shards, a node estimates the sizes only after it has answered the first status.
test("existing databases stay usable with --preset cluster, and doctor names them", () =>
  withCluster({ nodes: 1, shards: 1024, groups: 1 }, async (cluster) => {
    await run(cluster, "SELECT 1", "SET k v", "SELECT 2", "SET k v", "FLUSHDB", "SELECT 3", "HSET k f v");
    await restart(cluster, ...CLUSTER);
    expect(await run(cluster, "SELECT 1", "GET k", "SELECT 4")).toEqual([
      "+OK",
      "$1\r\nv",
      expect.stringContaining("not allowed in cluster mode"),
    ]);
    expect(await settingsCheck(cluster)).toMatchObject({
      health: "ok",
      findings: [{ severity: "note", cause: expect.stringContaining("although databases 1, 3 have keys") }],
    });
  }));

test.each([
  ["redis", "cluster"],
  ["cluster", "redis"],
])("import and compare cover all databases from the preset %s to the preset %s", (from, to) =>
  withCluster({ nodes: 1, shards: "default" }, (source) =>
    withCluster({ nodes: 1, shards: "default", flags: ["--preset", to] }, async (target) => {
      await run(source, "SET a 0", "SELECT 1", "HSET b f 1");
      await restart(source, "--preset", from);
      const url = `redis://${source.node("n1").address}`;
      for (const command of ["import", "compare"]) {
        const { code, errors } = await cli(target.addresses(), command, url);
        expect([code, errors]).toEqual([0, expect.not.stringContaining("Redis Cluster")]);
      }
      expect(await run(target, "GET a", "SELECT 1", "HGET b f")).toEqual(["$1\r\n0", "+OK", "$1\r\n1"]);

      await cli(target.addresses(), "--keyspace", "2", "put", "extra", "v");
      expect((await cli(target.addresses(), "compare", url)).output).toContain("extra");
    }),
  ),
);
