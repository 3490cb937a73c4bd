/** `flotilla recover` in clusters whose groups serve several shards. */
import { expect, test } from "bun:test";
import { cpSync, renameSync } from "node:fs";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import type { NodeProcess } from "../support/node-process.ts";

const KEYS = keyOfEachShard(8, "key");

async function putAll(cluster: TestCluster, value: string): Promise<void> {
  await (await cluster.connect()).batch(KEYS.map((key) => [key, value]));
}

async function getAll(cluster: TestCluster): Promise<(string | undefined)[]> {
  const client = await cluster.connect();
  return Promise.all(KEYS.map((key) => client.getText(key)));
}

async function recoverAt(cluster: TestCluster, node: NodeProcess): Promise<{ gone: number[] }> {
  // The command may ask any survivor for the status.
  for (const survivor of cluster.nodes.filter(({ isAlive }) => isAlive))
    await eventually(
      "the lost nodes are declared dead",
      async () =>
        (await cluster.status(survivor)).nodes.every(({ id, state, status }) =>
          cluster.node(id).isAlive ? status !== null : state === "dead",
        ),
      { intervalMs: 200 },
    );
  const { code, output, errors } = await cli([node.address], "recover", "--yes", "--json");
  expect(code, output + errors).toBe(0);
  return JSON.parse(output);
}

test.each([
  ["keeps its data if no child survives", false],
  ["yields to a child that survives elsewhere", true],
])("a survivor that missed two splits %s", async (_, hasChild) => {
  await withCluster({ groups: 1 }, async (cluster) => {
    // With this weight, n4 gets the metadata but no replicas.
    const [n1, n4] = [cluster.node("n1"), cluster.joiner("n4", "--label", "weight=0.1")];
    await n4.start();
    await putAll(cluster, "old");
    await cluster.untilCaughtUp(n1);
    const image = `${n1.dataDirectory}-image`;
    n1.pause();
    cpSync(n1.dataDirectory, image, { recursive: true });
    n1.resume();

    const client = await cluster.connect();
    for (const at of [4, 6]) await client.splitGroup(at);
    await putAll(cluster, "new");
    if (hasChild) await client.addReplica("n4", { shard: 5 });
    await eventually(
      "n4 is up to date",
      async () => {
        const { shards, nodes } = await cluster.status(n4);
        const own = nodes.find(({ id }) => id === "n4")!.status!.shards.find(({ shard }) => shard === 4);
        return shards[6]!.group?.first === 6 && (!hasChild || own?.appliedIndex === shards[4]!.commitIndex);
      },
      { intervalMs: 200 },
    );
    await Promise.all(cluster.others(n4).map((node) => node.kill("SIGKILL")));
    cluster.wipe("n1");
    renameSync(image, n1.dataDirectory);
    await n1.start();

    expect((await recoverAt(cluster, n4)).gone).toEqual([]);
    const child = hasChild ? "new" : "old";
    expect(await getAll(cluster)).toEqual(["old", "old", "old", "old", child, child, "old", "old"]);
    await putAll(cluster, "recovered");
    for (const node of [n1, n4]) await cluster.untilCaughtUp(node);
    for (const node of [n1, n4]) await node.kill("SIGKILL");
    await Promise.all([n1.start(), n4.start()]);
    await cluster.untilServing();
    expect(await getAll(cluster)).toEqual(KEYS.map(() => "recovered"));
  });
});

test("a group without survivors restarts empty, and can split and gain members afterwards", async () => {
  await withCluster({ groups: 2, flags: ["--replicas", "1"] }, async (cluster) => {
    await putAll(cluster, "old");
    const lost = cluster.node((await cluster.status()).shards[4]!.leader!);
    await lost.kill("SIGKILL");
    const survivors = cluster.others(lost);
    expect((await recoverAt(cluster, survivors[0]!)).gone).toEqual([4, 5, 6, 7]);
    expect(await getAll(cluster)).toEqual(KEYS.map((_, shard) => (shard < 4 ? "old" : undefined)));

    await putAll(cluster, "new");
    const client = await cluster.connect();
    await client.splitGroup(6);
    for (const { id } of survivors) await client.addReplica(id);
    expect(await getAll(cluster)).toEqual(KEYS.map(() => "new"));
    expect(survivors.map(({ isAlive }) => isAlive)).toEqual([true, true]);
  });
});
