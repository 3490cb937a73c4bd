import { expect, test } from "bun:test";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { backupJob, savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const SHARDS = 4;

test("a backup survives a split and the loss of the node that serves it, and keeps transactions whole", async () => {
  const nodes = await startMemoryNodes(3, { shards: SHARDS, groups: 1 });
  using client = await connect(nodes.map(({ port }) => `127.0.0.1:${port}`).join());
  using store = new TestStore();
  const tags = keyPerShard(SHARDS);
  // The filler lies between the two accounts of a shard, so that they are in different parts.
  for (const tag of tags)
    await client.batch([
      [`{${tag}}a`, "0"],
      [`{${tag}}filler`, "x".repeat(600_000)],
      [`{${tag}}z`, "0"],
    ]);
  let amount = 0;
  const transfer = (): Promise<unknown> => {
    amount++;
    return Promise.all(
      tags.map((tag) =>
        client.batch([
          [`{${tag}}a`, `${amount}`],
          [`{${tag}}z`, `${-amount}`],
        ]),
      ),
    );
  };
  let lost: (typeof nodes)[number] | undefined;
  store.beforeWrite(async (_name, writes) => {
    await transfer();
    if (writes !== 1 || lost !== undefined) return;
    const leader = await eventually(
      "shard 0 has a leader",
      async () => (await client.topology()).shards[0]!.leader ?? undefined,
    );
    lost = nodes[Number(leader.slice(1)) - 1]!;
    await client.splitGroup(2);
    await lost.node.stop();
  });
  try {
    const job = backupJob();
    const backup = await takeBackup(client, store, job);
    expect(job.warnings).toEqual([
      expect.stringContaining("saving the group of shard 0 again"),
      expect.stringContaining("starting the backup again"),
    ]);
    expect(backup.manifest.groups.map(({ shards }) => shards.end as number)).toEqual([2, 4]);
    const saved = await savedStrings(backup);
    expect(saved.size).toBe(3 * SHARDS);
    for (const tag of tags) {
      expect(Number(saved.get(`{${tag}}a`))).toBeWithin(2, amount);
      expect(saved.get(`{${tag}}z`)).toBe(`-${saved.get(`{${tag}}a`)}`);
    }
  } finally {
    for (const each of nodes) if (each !== lost) await each.node.stop();
  }
});

test("any node passes the requests of a backup on to the others", async () => {
  const nodes = await startMemoryNodes(3, { shards: SHARDS });
  const [gateway] = nodes;
  using client = await connect(`127.0.0.1:${gateway!.port}`);
  using store = new TestStore();
  try {
    const keys = keyPerShard(SHARDS);
    await client.putMany(keys.map((key) => [key, key]));
    await client.createKeyspace("leaderless", { mode: "quorum" });
    await (await client.keyspace("leaderless")).putMany(keys.map((key) => [key, key]));
    await client.transferLeader("n2", { address: `127.0.0.1:${gateway!.port}` });
    const runner = Client.runnerOf(client);
    const run = runner.run.bind(runner);
    runner.run = (request, answer) => run(request, answer, { address: `127.0.0.1:${gateway!.port}` });
    expect((await verifyBackup(await takeBackup(client, store))).keys).toBe(2 * SHARDS);
  } finally {
    for (const { node } of nodes) await node.stop();
  }
});
