/** The warnings and refusals of `backup` and `restore`, and the next steps that they name. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LOWEST_LEVEL } from "../../protocol/feature-level.ts";
import { findBackup, formatTime } from "../../src/backup/format/backups.ts";
import { segmentName } from "../../src/backup/format/manifest.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { abandonRestore, restore } from "../../src/backup/restore/restore.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { follow } from "../../src/backup/take/follow.ts";
import { lookOf } from "../../src/cli/terminal.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { FlotillaError } from "../../src/client/errors.ts";
import { FileError } from "../../src/env/env.ts";
import { JobError } from "../../src/migration/job.ts";
import { openTarget, TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { interrupt, restoreJobThat } from "../support/restore-job.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

const SHARDS = 2;

async function startCluster(count = 1, extra: MemoryNodeOptions = {}) {
  const options = { shards: SHARDS, groups: SHARDS, timings: { tickMs: 20 }, ...extra };
  const nodes = await startMemoryNodes(count, options);
  const address = `127.0.0.1:${nodes[0]!.port}`;
  const client = await connect(address);
  const stop = async (): Promise<void> => {
    client.close();
    for (const { node } of nodes) await node.stop();
  };
  return { address, client, nodes, [Symbol.asyncDispose]: stop };
}

async function startFollowing(client: Client, store: TestStore) {
  const job = testJob();
  const source = await ClusterSource.open(job, Client.runnerOf(client));
  const options = { intervalMs: 20, snapshotEveryMs: 1e9, keep: undefined };
  const ended = follow(job, source, await openTarget(client, store, job), options);
  ended.catch(() => {});
  const stop = () => {
    job.stop.abort();
    return ended;
  };
  return { ended, stop };
}

test("the flushes of several databases are one event, and a restore asks before it includes a part of it", async () => {
  await using original = await startCluster();
  await using copy = await startCluster();
  using store = new TestStore();
  await original.client.createKeyspace("1", { colocated: true });
  await original.client.put("key", "value");
  const following = await startFollowing(original.client, store);
  await untilCurrent(store);
  await original.client.command(["FLUSHDB"]);
  await untilCurrent(store);
  await (await original.client.keyspace("1")).command(["FLUSHDB"]);
  const { events } = await verifyBackup(await following.stop());
  expect(events).toMatchObject([{ kind: "flush", keyspaces: ["default", "1"] }]);

  const { timeMs } = events[0]!;
  const confirm = () => Promise.resolve(false);
  for (const [untilMs, finding] of [
    [timeMs + 1, "a part of the flush"],
    [undefined, "includes the flush"],
  ] as const) {
    const job = testJob();
    await expect(restore(store, copy.client, job, { untilMs, confirm })).rejects.toThrow(
      "nothing was changed",
    );
    expect(job.warnings).toEqual([
      expect.stringMatching(new RegExp(`${finding}.*${formatTime(timeMs)}.*new cluster`)),
    ]);
  }
  const until = ["--until", formatTime(timeMs), "--yes"];
  const { output } = await cli([copy.address], "restore", store.location, ...until);
  expect(output).toContain("1 key in the snapshot");
  expect(await copy.client.getText("key")).toBe("value");
});

test("a lost file of changes leaves the times before it, and a damaged snapshot leaves the older backup", async () => {
  await using original = await startCluster();
  await using copy = await startCluster();
  using store = new TestStore();
  const older = await takeBackup(original.client, store);
  const following = await startFollowing(original.client, store);
  await eventually("an archive exists", async () => (await findBackup(store)).archive !== undefined);
  await original.client.put("key", "early");
  await untilCurrent(store);
  const { segments } = (await findBackup(store)).archive!;
  await original.client.put("key", "late");
  const { files, manifest } = await following.stop();
  await files.store.remove(segmentName(segments + 1));

  const { error } = JSON.parse((await cli([copy.address], "--json", "restore", store.location)).output);
  expect(error).toMatchObject({ code: "DAMAGED", outcome: "notDone" });
  const [advice, time] = /--until (\S+Z)/.exec(error.message)!;
  expect((await cli([copy.address], "backup", store.location, "--verify")).output).toContain(advice);
  await restore(store, copy.client, testJob(), { untilMs: Date.parse(time!) });
  expect(await copy.client.getText("key")).toBe("early");

  await copy.client.delete("key");
  writeFileSync(join(files.store.location, manifest.groups[0]!.file.name), "");
  await expect(restore(store, copy.client, testJob())).rejects.toThrow(`--until ${formatTime(older.fromMs)}`);
  rmSync(join(files.store.location, "archive.json"));
  const restored = await restore(store, copy.client, testJob(), { untilMs: older.fromMs });
  expect(restored.backup).toBe(older.manifest.id);
});

test("a restore that replays writes says how many keys result", async () => {
  await using original = await startCluster();
  await using copy = await startCluster();
  using store = new TestStore();
  await original.client.createKeyspace("orders");
  const following = await startFollowing(original.client, store);
  await untilCurrent(store);
  for (const key of ["a", "a", "b", "c"]) await original.client.put(key, "value");
  await original.client.delete("b");
  await (await original.client.keyspace("orders")).put("a", "value");
  await following.stop();
  const { output } = await cli([copy.address], "restore", store.location);
  expect(output).toMatch(/0 keys in the snapshot, 6 later writes.*; the cluster now has 3 keys/);
});

test.each(["check", "begin"])(
  "a cluster that refuses the step %s is unchanged, also if the request was sent twice",
  async (step) => {
    await using cluster = await startCluster();
    using store = new TestStore();
    await takeBackup(cluster.client, store);
    const runner = Client.runnerOf(cluster.client);
    const run = runner.run.bind(runner);
    runner.run = ((...args: Parameters<typeof run>) =>
      "step" in args[0] && args[0].step === step
        ? Promise.reject(
            new FlotillaError("BAD_REQUEST", "the cluster has keys; it may have happened", "unknown"),
          )
        : run(...args)) as typeof run;
    await expect(restore(store, cluster.client, testJob())).rejects.toMatchObject({
      message: "the cluster has keys; nothing was changed",
      outcome: "notDone",
    });
    await cluster.client.put("key", "the cluster is open");
  },
);

test("a wrong source or time gets one line that says what is wrong", async () => {
  await using cluster = await startCluster();
  using store = new TestStore();
  await takeBackup(cluster.client, store);
  const refusal = (source: TestStore, untilMs?: number) =>
    expect(restore(source, cluster.client, testJob(), { untilMs })).rejects;
  await refusal(store, 0).toThrow(/^[^\n]*covers[^\n]*$/);
  await refusal(new TestStore(join(store.location, "nope"))).toThrow("does not exist");
  await refusal(new TestStore(import.meta.path)).toThrow("flotilla import");
});

test("a terminal without a size does not wrap the result", () => {
  expect(lookOf({ isTTY: true, columns: 0, rows: 0 } as NodeJS.WriteStream).columns).toBeUndefined();
});

test("a restore names the node that a leaderless keyspace needs, and status shows a closed cluster", async () => {
  await using original = await startCluster();
  await using copy = await startCluster(3);
  using store = new TestStore();
  await original.client.createKeyspace("carts", { mode: "quorum" });
  await (await original.client.keyspace("carts")).put("key", "value");
  await takeBackup(original.client, store);
  await expect(restore(store, copy.client, restoreJobThat(interrupt, 0))).rejects.toThrow("interrupted");
  expect((await cli([copy.address], "status")).output).not.toContain("% available");
  await copy.nodes.pop()!.node.stop();
  await expect(restore(store, copy.client, testJob())).rejects.toThrow(/carts.*start n3/);
});

test("--abandon names a node whose disk is still full, and the node resumes once it has space", async () => {
  await using original = await startCluster();
  await using copy = await startCluster(1, { engine: { memtableBytes: 16 * 1024 } });
  using store = new TestStore();
  const value = new Uint8Array(64 * 1024);
  await Promise.all(Array.from({ length: 200 }, (_, i) => original.client.put(`key${i}`, value)));
  await takeBackup(original.client, store);
  const { fs } = copy.nodes[0]!;
  fs.onOperation = (operation, path) => {
    if (operation === "write" && path.endsWith(".table")) throw new FileError("ENOSPC", "no space left");
  };
  const restoring = testJob();
  const failure = restore(store, copy.client, restoring).catch((error: unknown) => error);
  const isReadOnly = async () => (await copy.client.status({ scope: "node" })).readOnly;
  await eventually("the disk is full", isReadOnly);
  interrupt(restoring);

  const abandoning = testJob();
  expect(await abandonRestore(copy.client, abandoning)).toBe(true);
  expect(abandoning.warnings).toEqual([expect.stringMatching(/n1 .*free space/)]);
  fs.onOperation = undefined;
  await eventually("the node accepts writes", () => copy.client.put("new", "value"));
  expect(await failure).toBeInstanceOf(Error);
  expect(await copy.client.command(["DBSIZE"])).toBe(1);
});

test("--follow says which times it has saved when the target is full", async () => {
  await using cluster = await startCluster();
  using store = new TestStore();
  const { ended } = await startFollowing(cluster.client, store);
  await untilCurrent(store);
  store.beforeWrite(() => Promise.reject(new JobError("STORE_FAILED", "ENOSPC")));
  await expect(ended).rejects.toThrow(/ENOSPC.*covers \S+Z/);
});

test("--follow discards a snapshot during which the cluster has begun a new history", async () => {
  await using cluster = await startCluster();
  using empty = new TestStore();
  using store = new TestStore();
  await takeBackup(cluster.client, empty);
  // A restore raises the epoch as a recovery does.
  store.beforeWrite(async (name, writes) => {
    if (name === "group-0000" && writes === 0) await restore(empty, cluster.client, testJob());
  });
  const following = await startFollowing(cluster.client, store);
  await expect(following.ended).rejects.toThrow("recovered or restored");
  expect(await store.list()).toEqual([]);
});

test("a restore warns of the user default, and fails if its own user loses permission", async () => {
  using store = new TestStore();
  using secrets = new TestStore();
  const secretFile = join(secrets.location, "secret");
  writeFileSync(secretFile, "5eed".repeat(16), { mode: 0o600 });
  const options = { nodes: 1, shards: SHARDS, flags: ["--cluster-secret-file", secretFile] };
  const rules = ["on", ">secret", "allkeys", "allchannels", "+@all"];
  const admin = { user: "admin", password: "secret" };
  await withCluster(options, async (cluster) => {
    const client = await cluster.connect();
    await client.setUser("admin", rules);
    await client.setUser("default", ["off"]);
    await takeBackup(await cluster.connect(admin), store);
  });
  await withCluster(options, async (cluster) => {
    const open = await cluster.connect();
    await open.setUser("admin", rules);
    const client = await cluster.connect(admin);
    const runner = Client.runnerOf(client);
    const run = runner.run.bind(runner);
    runner.run = (async (...args: Parameters<typeof run>) => {
      if ("action" in args[0] && args[0].action === "finish") await open.setUser("admin", ["-@all"]);
      return run(...args);
    }) as typeof run;
    await expect(restore(store, client, testJob())).rejects.toMatchObject({ code: "DENIED" });
    await expect(restore(store, client, testJob())).rejects.toThrow("all commands, keys");
    const job = testJob();
    await restore(store, open, job);
    expect(job.warnings).toEqual([
      expect.stringContaining("the user admin has other rules"),
      expect.stringMatching(/user default.*--skip-users/),
    ]);
  });
});

test("a cluster below level 10 gets no type that the previous release lacks", async () => {
  using store = new TestStore();
  await using source = await startCluster();
  await using target = await startCluster();
  await source.client.command(["VADD", "vectors", "VALUES", 1, 1, "a"]);
  await takeBackup(source.client, store);
  const { handler } = target.nodes[0]!;
  handler.topology = { ...(await handler.ownTopology()), featureLevel: LOWEST_LEVEL.level };
  await expect(restore(store, target.client, testJob())).rejects.toThrow("0.10.0 on all nodes");
  expect(await handler.keys()).toEqual([]);

  await source.client.command(["SET", "vectors", "none"]);
  using later = new TestStore();
  await takeBackup(source.client, later);
  expect(await restore(later, target.client, testJob())).toMatchObject({ keys: 1 });
});

test.each([
  ["XCFGSET s IDMP-MAXSIZE 5", "archive"],
  ["XADD s IDMP p 1 * f v", "snapshot"],
  ["XREADGROUP GROUP g c CLAIM 5 STREAMS s >", "snapshot"],
  ["XREADGROUP GROUP g c CLAIM 5 STREAMS s >", "archive"],
])("a cluster below level 10 gets no stream after %s from the %s", async (line, place) => {
  using store = new TestStore();
  await using source = await startCluster();
  await using target = await startCluster();
  const { client } = source;
  const { handler } = target.nodes[0]!;
  handler.topology = { ...(await handler.ownTopology()), featureLevel: LOWEST_LEVEL.level };
  // The log holds only the edits of a stream of this size.
  await client.command(["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]);
  for (let n = 0; n < 200; n++) await client.command(["XADD", "s", "*", "f", "v".repeat(50)]);
  await client.command("XREADGROUP GROUP g c STREAMS s >".split(" "));
  using plain = new TestStore();
  await takeBackup(client, plain);
  const write = async (): Promise<void> => {
    await client.command(line.split(" "));
    await client.command(["XADD", "s", "*", "f", "v"]);
  };
  if (place === "snapshot") await write().then(() => takeBackup(client, store));
  else {
    const following = await startFollowing(client, store);
    await untilCurrent(store);
    await write();
    await untilCurrent(store);
    await following.stop();
  }
  await expect(restore(store, target.client, testJob())).rejects.toThrow("0.10.0 on all nodes");
  expect(await restore(plain, target.client, testJob())).toMatchObject({ keys: 1 });
});
