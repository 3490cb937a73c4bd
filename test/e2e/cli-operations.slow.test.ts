/** What an operator sees while nodes leave, fail, or start with old data. */
import { expect, test } from "bun:test";
import { cpSync, renameSync } from "node:fs";
import { settledStatus } from "../../src/cli/commands/waiting.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";

test("--wait returns when the node holds no shards, and the handover raises no alarm", async () => {
  await withCluster({ nodes: 4, shards: 8 }, async (cluster) => {
    const client = await cluster.connect();
    const holders = async () =>
      (await settledStatus(client)).shards.flatMap(({ lag }) => lag.map(({ node }) => String(node)));
    const draining = cli(cluster.addresses(), "drain", "n2", "--wait");
    while (Bun.peek.status(draining) === "pending") expect((await settledStatus(client)).available).toBe(1);
    expect(await draining).toMatchObject({ code: 0, output: "drained n2\n" });
    expect(await holders()).not.toContain("n2");

    await client.undrainNode("n2");
    expect(await cli([cluster.node("n3").address], "replace", "n3", "n2", "--wait")).toMatchObject({
      code: 0,
    });
    expect(await holders()).not.toContain("n3");
    expect(await cli(cluster.addresses(), "remove", "n4", "--wait", "--yes")).toMatchObject({ code: 0 });
    expect(await holders()).not.toContain("n4");
  });
});

test("a node with an old copy of its data says so, and info names the nodes that a majority needs", async () => {
  await withCluster({ shards: 4 }, async (cluster) => {
    const client = await cluster.connect();
    const node = cluster.node("n3");
    const copy = `${node.dataDirectory}.old`;
    await cluster.untilCaughtUp(node);
    // As with a snapshot of the disk. The handshake already refuses a copy from an earlier run.
    node.pause();
    cpSync(node.dataDirectory, copy, { recursive: true });
    node.resume();
    for (let key = 0; key < 40; key++) await client.put(`k${key}`, "v");
    await cluster.untilCaughtUp(node);
    await node.kill();
    cluster.wipe("n3");
    renameSync(copy, node.dataDirectory);
    // The node may exit before it serves.
    await Promise.allSettled([node.start()]);
    await eventually("exit code 74", () => node.lines.includes("--- n3 ended: exit code 74"));
    expect(node.lines.join("\n")).toContain("The data directory is an old copy");
    expect(node.lines.join("\n")).not.toContain("a bug in Flotilla");

    await cluster.node("n2").kill();
    const { output } = await cli([cluster.node("n1").address], "info");
    expect(output).toContain("only stale reads: no majority; waiting for n2, n3");
  });
});
