/** Nodes that must stop, or must not start, because a disk has lost data. */
import { expect, test } from "bun:test";
import { cpSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readDamage } from "../../src/cluster/damage/damage-record.ts";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { runEngine } from "../support/stopped-node.ts";

async function outputAtExit(node: NodeProcess): Promise<string> {
  await eventually("exit code 74", () => node.lines.includes(`--- ${node.id} ended: exit code 74`));
  return node.lines.join("\n");
}

test("a member whose log and tables are gone does not start, however often it tries", async () => {
  await withCluster({ nodes: 2, shards: 1 }, async (cluster) => {
    const node = cluster.node("n1");
    await node.kill();
    for (const name of ["engine", "raft-log"]) rmSync(join(node.dataDirectory, name), { recursive: true });
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(node.start()).rejects.toThrow(
        /exit code 74[\s\S]*Raft log in .* is missing[\s\S]*replace it/,
      );
  });
});

test("a node records the disk error that ends it", async () => {
  await withCluster({ nodes: 2, shards: 1 }, async (cluster) => {
    const [node, peer] = cluster.nodes as [NodeProcess, NodeProcess];
    // The node fails to save the next start of its peer.
    mkdirSync(join(node.dataDirectory, "starts.json.new"));
    await peer.kill();
    await peer.start();
    await outputAtExit(node);
    expect(readDamage(bunFileSystem(), node.dataDirectory).failure?.message).toContain("starts.json.new");
  });
});

test("a node whose peers have lost committed writes stops, and asks to keep its directory", async () => {
  await withCluster({ shards: 1 }, async (cluster) => {
    const [reset, witness, behind] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const copy = `${reset.dataDirectory}.copy`;
    await behind.kill("SIGTERM");
    reset.pause();
    cpSync(reset.dataDirectory, copy, { recursive: true });
    reset.resume();
    const client = await cluster.connect();
    for (let key = 0; key < 20; key++) await client.put(`k${key}`, "v");
    await cluster.untilCaughtUp(witness);
    await witness.kill("SIGTERM");
    await reset.kill();
    cluster.wipe(reset.id);
    renameSync(copy, reset.dataDirectory);
    await Promise.all([reset.start(), behind.start()]);
    await (await cluster.connect()).put("after", "the reset");
    await Promise.allSettled([witness.start()]);
    expect(await outputAtExit(witness)).toContain("keep its data directory");
  });
});

test("the last copy is repaired after its node has set the tables aside, and continues the cluster", async () => {
  await withCluster({ shards: 2, groups: 1 }, async (cluster) => {
    const node = cluster.node("n1");
    await (await cluster.connect()).put("flushed", "in the tables");
    await cluster.untilCaughtUp(node);
    await node.kill("SIGTERM");
    await node.start();
    await (await cluster.connect()).put("logged", "in the log");
    await cluster.untilCaughtUp(node);
    await Promise.all(cluster.nodes.map((each) => each.kill()));
    writeFileSync(join(node.dataDirectory, "engine", "CURRENT"), "damaged");
    await node.start();
    await node.kill("SIGTERM");
    expect(existsSync(join(node.dataDirectory, "damaged", "1"))).toBe(true);

    const repaired = await runEngine(bunFileSystem(), "repair", node.dataDirectory, "--last-copy", "--yes");
    expect(repaired).toMatchObject({ code: 0, out: expect.stringContaining("uncertain:\n  - nothing") });
    await node.start();
    await eventually(
      "the recovery succeeds",
      async () => (await cli([node.address], "recover", "--yes")).code === 0,
      { intervalMs: 500 },
    );
    const client = await cluster.connect();
    const values = await Promise.all(["flushed", "logged"].map((key) => client.get(key)));
    expect(values.map((value) => fromUtf8(value!))).toEqual(["in the tables", "in the log"]);
  });
});
