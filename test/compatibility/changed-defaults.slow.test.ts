/** The rise to feature level 10 changes the stored defaults of a cluster of 0.9.0, except the chosen ones. */
import { describe, expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { askNode } from "../support/raw-connection.ts";
import { releasedNodes } from "./released-nodes.ts";

const KEEP_OFF = ["--keep-redelivery-off", "0,locks"];

/** Restarts a node with this version, or with `main`. */
async function restart(cluster: TestCluster, id: string, flags: string[] = [], main?: string): Promise<void> {
  await cluster.node(id).kill("SIGTERM");
  await cluster.withFlags(id, ...flags).start(main);
  await cluster.untilServing();
}

async function untilUpgraded(cluster: TestCluster): Promise<void> {
  for (const node of cluster.nodes)
    await eventually("level 10", async () => (await cluster.status(node)).featureLevel === 10);
}

describe.each(await releasedNodes())("$version", ({ main }) => {
  /** n3 leads every group. */
  const withReleased = (run: (cluster: TestCluster) => Promise<void>) =>
    withCluster({ shards: "default", main }, async (cluster) => {
      await restart(cluster, "n3", ["--label", "leader-priority=1"], main);
      await eventually("n3 leads", async () => {
        const { shards } = (await cluster.status()).nodes[2]!.status!;
        return shards.every(({ role }) => role === "leader");
      });
      await run(cluster);
    });

  test("redelivery turns on unless a node keeps it off, and a pinned group stays whole", () =>
    withReleased(async (cluster) => {
      const client = await cluster.connect();
      const run = (...args: string[]) => cli([cluster.node("n1").address], ...args);
      for (const name of ["jobs", "locks"]) await client.createKeyspace(name);
      await client.batch(Object.entries({ a: "1", b: "2" }), { atomic: true });
      await eventually("the pin", async () => (await cluster.status()).splitting?.isPinned);
      await cluster.joiner("n4").start(main);

      await restart(cluster, "n1", KEEP_OFF);
      const turnOff = (id: number) =>
        askNode(cluster.node("n1").port, {
          kind: "setRedelivery",
          id: keyspaceId(id),
          isOn: false,
          forwarded: false,
        });
      const advice = expect.stringContaining("--keep-redelivery-off jobs");
      expect(await turnOff(1)).toMatchObject({ kind: "error", message: advice });
      expect(await turnOff(2)).toMatchObject({ kind: "boolean" });
      expect(await run("keyspace", "change", "jobs", "--no-redeliver")).toMatchObject({
        code: 1,
        output: advice,
      });
      expect((await run("auto-split", "on", "--yes")).output).toContain("pinned");
      await restart(cluster, "n1", [], main);
      await restart(cluster, "n1", KEEP_OFF);
      for (const id of ["n2", "n3", "n4"]) await restart(cluster, id);
      await untilUpgraded(cluster);

      const { keyspaces } = JSON.parse((await run("keyspace", "list", "--json")).output);
      expect(keyspaces).toMatchObject([
        { name: "default", redeliver: false },
        { name: "jobs", redeliver: true },
        { name: "locks", redeliver: false },
      ]);
      const { splitting } = await cluster.status();
      expect(splitting).toMatchObject({ groups: 1, isPinned: false, autoSplit: false });

      // The setting has done its work, and no longer has an effect.
      await client.setRedelivery("locks", true);
      await restart(cluster, "n1", KEEP_OFF);
      expect(await client.listKeyspaces()).toMatchObject([{ redeliver: true }, { redeliver: true }]);
    }));

  test("auto-split stays on if an operator says so while the old version leads", () =>
    withReleased(async (cluster) => {
      await restart(cluster, "n1");
      const run = (...args: string[]) => cli([cluster.node("n1").address], ...args);
      // The command may ask any node, and those of the old version say "on".
      expect((await cluster.status(cluster.node("n1"))).splitting?.autoSplit).toBe(false);
      expect((await run("auto-split", "on")).output).toBe("auto-split is on\n");
      for (const id of ["n2", "n3"]) await restart(cluster, id);
      await untilUpgraded(cluster);
      expect((await cluster.status()).splitting?.autoSplit).toBe(true);
    }));
});
