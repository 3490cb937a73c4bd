/** `flotilla verify` and the reports of damage, on real nodes. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeDamage } from "../../src/cluster/damage/damage-record.ts";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { cli } from "../support/cli.ts";
import type { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { withMonitoredCluster } from "../support/monitored-cluster.ts";
import type { NodeProcess } from "../support/node-process.ts";

/** Writes 2 MB. `node` writes them to a table when it stops. */
async function fillTable(cluster: TestCluster, node: NodeProcess): Promise<string> {
  const client = await cluster.connect();
  await Promise.all(Array.from({ length: 200 }, (_, n) => client.put(`key${n}`, "v".repeat(10_000))));
  await cluster.untilCaughtUp(node);
  await node.kill("SIGTERM");
  await node.start();
  await cluster.untilCaughtUp(node);
  const folder = join(node.dataDirectory, "engine");
  return join(folder, readdirSync(folder).find((name) => name.endsWith(".table"))!);
}

test("verify names a damaged node and one that is down, all reports show the damage, and rebuild ends it", async () => {
  const spec = { groups: 1, flags: ["--verify-mib-per-second", "1", "--auto-rebuild", "off"] };
  await withMonitoredCluster(spec, async (cluster, [, monitor]) => {
    const run = (...words: string[]) => cli([cluster.node("n1").address], ...words);
    const table = await fillTable(cluster, cluster.node("n2"));
    const intact = await run("verify");
    expect(intact).toMatchObject({
      code: 0,
      output: "n1: intact\nn2: intact\nn3: intact\n\nno damage on 3 nodes\n",
    });
    expect(intact.errors).toMatch(/^waiting for .*n2 \(.* of \d\.\d MiB checked\)/);
    expect((await run("info", "n2")).output).toMatch(/^scrub +the last one ended .* ago$/m);

    const bytes = readFileSync(table);
    bytes[1_000_000]! ^= 1;
    writeFileSync(table, bytes, { flag: "r+" });
    const damaged = await run("verify");
    expect(damaged.code).toBe(1);
    expect(damaged.output).toMatch(
      /^n2: damaged\n {2}has damaged data: engine\/\d+\.table: offset 9\d{5}: /m,
    );
    expect(damaged.output).toMatch(/^n3: intact\n\ndamaged: n2\b/m);
    const { output: status } = await run("status");
    expect(status).toContain(", 1 damaged\nredundancy: 1 of 3 replicas missing; 1 more node may fail");
    expect(status).toContain("n2: has damaged data");
    expect((await run("doctor")).output).toMatch(
      /see the findings on n2 under disks.*run: flotilla rebuild n2\n/s,
    );
    const samples = await monitor.samples();
    expect(samples).toMatchObject({
      'damage_findings{store="engine"}': 1,
      damage_needs_operator: 1,
      scrub_damaged_files: 1,
    });
    expect(samples.scrub_time_seconds).toBeGreaterThan(1e9);

    const rebuild = await run("rebuild", "n2", "--yes");
    expect(rebuild).toMatchObject({ code: 0, errors: expect.stringContaining("the majority can be wrong") });
    await eventually(
      "n2 is intact",
      async () => (await cluster.status()).nodes[1]!.status?.damage === undefined,
      { intervalMs: 100 },
    );
    await cluster.node("n3").kill("SIGTERM");
    expect((await run("verify")).output).toEndWith(
      "n2: intact\nn3: unchecked\n  it does not respond\n\nunchecked: n3; 8 shards not compared on all replicas, " +
        "because a node was down, damaged or being rebuilt. Run verify again when status shows that all replicas work.\n",
    );
  });
});

test("without a majority, verify ends promptly and says why it has compared nothing", async () => {
  await withMonitoredCluster({ groups: 1 }, async (cluster) => {
    for (const id of ["n2", "n3"]) await cluster.node(id).kill("SIGKILL");
    const beganMs = performance.now();
    const { code, output } = await cli([cluster.node("n1").address], "verify");
    expect(performance.now() - beganMs).toBeLessThan(15_000);
    expect(output).toContain("8 shards not compared on all replicas, because a Raft group has no leader");
    expect(code).toBe(1);
  });
});

test("a disk error is reported after the restart, until it is cleared", async () => {
  await withMonitoredCluster({ groups: 1 }, async (cluster, [, monitor]) => {
    const run = (...words: string[]) => cli([cluster.node("n1").address], ...words);
    const node = cluster.node("n2");
    await node.kill("SIGTERM");
    const failure = { message: "cannot sync the log", timeMs: Date.now() };
    writeDamage(bunFileSystem(), node.dataDirectory, { findings: [], rebuilding: [], failure });
    await node.start();
    await cluster.untilCaughtUp(node);
    await monitor.untilReadiness("200");
    const doctor = await run("doctor");
    expect(doctor.output).toMatch(/n2: a disk error ended its process .* ago: cannot sync the log\n/);
    expect(doctor.code).toBe(1);
    expect((await monitor.samples()).disk_failed).toBe(1);
    expect(await run("verify")).toMatchObject({ code: 0 });
    expect(await run("clear-failure", "n2")).toMatchObject({
      code: 0,
      output: "cleared the disk error of n2\n",
    });
    expect((await monitor.samples()).disk_failed).toBe(0);
    expect(readdirSync(node.dataDirectory)).not.toContain("damage.json");
    expect(await run("clear-failure", "n9")).toMatchObject({
      code: 1,
      errors: expect.stringContaining("there is no node n9"),
    });
  });
});
