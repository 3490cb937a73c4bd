/** An operator turns the spares of a cluster with one group into replicas. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { AUDIT_FILE } from "../../src/cluster/access/audit-log.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";

const KEYS = keyOfEachShard(64, "key");
const POLL_MS = 250;

test("five nodes with five replicas survive two deaths with a single group", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const client = await cluster.connect();
    const run = (...args: string[]) => cli([cluster.node("n3").address], ...args);
    const putAll = (value: string) =>
      client.batch(
        KEYS.map((key) => [key, value]),
        { atomic: true },
      );
    const tolerates = (failures: number) =>
      eventually(
        `the cluster tolerates ${failures} failures`,
        async () => (await client.status()).redundancy?.toleratedFailures === failures,
        { intervalMs: POLL_MS },
      );
    await putAll("before");
    for (const id of ["n4", "n5"]) await cluster.joiner(id).start();
    await eventually("n5 explains its join", () =>
      /n5 has joined the cluster\..* auto-split is off.* n5 is a spare .*flotilla replicas 5/.test(
        cluster.node("n5").lines.join("\n"),
      ),
    );
    const advice = /n4, n5 hold no voting replica.*flotilla replicas 5/s;
    await eventually("doctor's advice", async () => advice.test((await run("doctor")).output), {
      intervalMs: 500,
    });

    expect(await run("replicas")).toMatchObject({ code: 0, output: "3 replicas of each shard\n" });
    expect(await run("replicas", "17")).toMatchObject({ code: 2 });
    const raised = await run("replicas", "5");
    expect(raised).toMatchObject({ code: 0, output: "5 replicas of each shard\n" });
    expect(raised.errors).toStartWith("waiting for ");
    expect((await client.status()).shards[0]!.lag).toHaveLength(5);
    await tolerates(2);
    expect((await run("doctor")).output).not.toContain("flotilla replicas");
    expect(JSON.parse((await run("replicas", "5", "--json")).output)).toEqual({
      replicas: 5,
      changed: false,
    });
    const audit = cluster.nodes.flatMap(({ dataDirectory }) => auditLines(dataDirectory));
    expect(audit.filter((line) => /"setReplicas".*"replicas":5/.test(line))).toHaveLength(2);

    const unconfirmed = await run("replicas", "2");
    expect(unconfirmed.code).toBe(1);
    expect(unconfirmed.errors).toContain("one failure makes shards unavailable");

    await Promise.all(["n1", "n2"].map((id) => cluster.node(id).kill()));
    expect(await client.getText(KEYS[63]!)).toBe("before");
    await putAll("after");
    await client.createKeyspace("needs-the-system-group");

    // A restart accepts both the original number and the current one.
    await cluster.withFlags("n1", "--replicas", "3").start();
    await cluster.withFlags("n2", "--replicas", "5").start();
    await tolerates(2);
    expect(await run("replicas", "3")).toMatchObject({ code: 0, output: "3 replicas of each shard\n" });
    const { shards, splitting } = await client.status();
    expect([shards[0]!.lag.length, splitting?.groups]).toEqual([3, 1]);
    expect(await client.getText(KEYS[0]!)).toBe("after");
  });
});

function auditLines(directory: string): string[] {
  const path = join(directory, AUDIT_FILE);
  return existsSync(path) ? readFileSync(path, "utf8").split("\n") : [];
}
