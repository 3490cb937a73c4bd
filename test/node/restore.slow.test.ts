import { afterEach, expect, test } from "bun:test";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findBackup, formatTime } from "../../src/backup/format/backups.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { interrupt, restoreJobThat } from "../support/restore-job.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { storedData } from "../support/stored-data.ts";
import { testJob } from "../support/test-job.ts";

const SHARDS = 4;
const LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)";
const stops: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
});

async function startCluster(
  count: number,
  groups: number,
  options: MemoryNodeOptions = {},
): Promise<[Client, string]> {
  const nodes = await startMemoryNodes(count, {
    shards: SHARDS,
    groups,
    timings: { tickMs: 20 },
    ...options,
  });
  const address = `127.0.0.1:${nodes[0]!.port}`;
  const client = await connect(address, laneTimeouts().client);
  stops.push(async () => {
    await client.close();
    for (const { node } of nodes) await node.stop();
  });
  return [client, address];
}

/** Small and large values of every type. The large collections have tree pages and overflow pages. */
async function writeEveryType(client: Client, prefix: string): Promise<void> {
  for (const size of [3, 600]) {
    const members = Array.from({ length: size }, (_, n) => (n === 500 ? "long".repeat(2000) : `member:${n}`));
    const key = (type: string): string => `${prefix}${type}:${size}`;
    await client.put(key("string"), members.join());
    await client.put(key("expiring"), "soon", { ttlMs: 600_000 + size });
    await client.command(["RPUSH", key("list"), ...members]);
    await client.command(["SADD", key("set"), ...members]);
    await client.command(["HSET", key("hash"), ...members.flatMap((member, n) => [member, n])]);
    await client.command(["ZADD", key("zset"), ...members.flatMap((member, n) => [n / 2, member])]);
    await Promise.all(members.map((member) => client.command(["XADD", key("stream"), "*", "field", member])));
    await client.command(["XGROUP", "CREATE", key("stream"), "workers", "0"]);
    await client.command(["XREADGROUP", "GROUP", "workers", "w1", "COUNT", 2, "STREAMS", key("stream"), ">"]);
    await client.command(["PEXPIRE", key("hash"), 900_000]);
  }
}

async function dataOf(client: Client): Promise<Record<string, unknown>> {
  const names = (await client.listKeyspaces()).filter(({ mode }) => mode === "raft").map(({ name }) => name);
  const data: Record<string, unknown> = {};
  for (const name of ["default", ...names]) data[name] = await storedData(await client.keyspace(name));
  return data;
}

test("every type, keyspace and function reaches a cluster of another size, also after an interruption", async () => {
  const [original] = await startCluster(1, 1);
  await original.createKeyspace("dropped");
  await original.dropKeyspace("dropped");
  await original.createKeyspace("3", { colocated: true });
  await original.createKeyspace("orders");
  for (const name of ["default", "3", "orders"]) await writeEveryType(await original.keyspace(name), name);
  await original.put("largest", new Uint8Array(8 * 1024 * 1024).fill(7));
  for (const conflicts of ["lww", "siblings", "counter"] as const)
    await original.createKeyspace(conflicts, { mode: "quorum", conflicts });
  const registers = await original.keyspace("lww");
  await Promise.all(
    Array.from({ length: 3000 }, (_, n) => registers.put(`r${n}`, `${n}`, { ttlMs: 600_000 })),
  );
  await registers.delete("r0");
  for (const value of ["a", "b"]) await (await original.keyspace("siblings")).put("cart", value);
  await (await original.keyspace("counter")).increment("hits", 5);
  await original.command(["FUNCTION", "LOAD", LIBRARY]);
  using store = new TestStore();
  await takeBackup(original, store);

  const [copy] = await startCluster(3, 2);
  await expect(restore(store, copy, restoreJobThat(interrupt, 1))).rejects.toThrow("interrupted");
  await expect(copy.get("largest")).rejects.toMatchObject({ code: "RESTORING" });
  await expect((await copy.keyspace("lww")).get("r1")).rejects.toMatchObject({ code: "RESTORING" });
  expect(await restore(store, copy, testJob())).toMatchObject({ keyspaces: 5, libraries: 1, writes: 0 });

  expect(await dataOf(copy)).toEqual(await dataOf(original));
  expect(await copy.command(["FCALL", "greet", 0])).toBe("hello");
  const [before, after] = await Promise.all(
    [registers, await copy.keyspace("lww")].map((each) => Array.fromAsync(each.scan())),
  );
  expect(after).toEqual(before!);
  expect(await (await copy.keyspace("lww")).expiresAt("r1")).toBe(await registers.expiresAt("r1"));
  const { values } = await (await copy.keyspace("siblings")).getSiblings("cart");
  expect(values.map((value) => fromUtf8(value))).toEqual(["a", "b"]);
  expect(Number(await (await copy.keyspace("counter")).increment("hits"))).toBe(6);
  expect((await copy.status()).clusterId).not.toBe((await original.status()).clusterId);

  // New collections must not take the ids of restored ones.
  const restored = await storedData(copy);
  await writeEveryType(copy, "new");
  expect([...(await storedData(copy))].filter(([key]) => !key.startsWith("new"))).toEqual([...restored]);
});

test("a restored key expires", async () => {
  const [original] = await startCluster(1, 1);
  await original.put("brief", "x", { ttlMs: 500 });
  using store = new TestStore();
  await takeBackup(original, store);
  const [copy] = await startCluster(1, 1);
  await restore(store, copy, testJob());
  await eventually("the leader has deleted the key", async () =>
    /^expired_keys:1\r$/m.test(String(await copy.command(["INFO", "stats"]))),
  );
});

test("the command refuses a wrong cluster, a wrong time and a bad backup, and changes nothing", async () => {
  const [original, originalAddress] = await startCluster(1, 1);
  await original.put("key", "value");
  using store = new TestStore();
  const { files, manifest } = await takeBackup(original, store);
  const [copy, address] = await startCluster(1, 1);
  const [, otherAddress] = await startCluster(1, 1, { shards: 2 });
  const expectRefusal = async (at: string, message: string, ...flags: string[]): Promise<void> => {
    const { code, errors } = await cli([at], "restore", store.location, ...flags);
    expect({ failed: code !== 0, errors }).toEqual({
      failed: true,
      errors: expect.stringContaining(message),
    });
  };
  await Promise.all([
    expectRefusal(originalAddress, "the cluster has keys"),
    expectRefusal(otherAddress, "--shards 4"),
    expectRefusal(address, manifest.id, "--until", "2020-01-01 10:00"),
    expectRefusal(address, "such as", "--until", "noon"),
  ]);
  const path = join(files.store.location, manifest.groups[0]!.file.name);
  const intact = readFileSync(path);
  writeFileSync(path, intact.with(-1, intact.at(-1)! ^ 1));
  await expectRefusal(address, manifest.groups[0]!.file.name);
  writeFileSync(path, intact);
  expect(await copy.get("key")).toBeUndefined();

  const restored = await cli([address], "--json", "restore", store.location);
  expect(JSON.parse(restored.output)).toMatchObject({ backup: manifest.id, keys: 1 });
  expect(await copy.getText("key")).toBe("value");
  await copy.delete("key");
  await copy.createKeyspace("brief");
  await copy.dropKeyspace("brief");
  await expectRefusal(address, "needs a new cluster");
  rmSync(join(files.store.location, "manifest.json"));
  await expectRefusal(address, "no complete backup");
});

test("--until brings back the moment before a flush, and before a drop", async () => {
  const [original, address] = await startCluster(1, 1);
  await writeEveryType(original, "old");
  await original.put("extended", "x", { ttlMs: 60_000 });
  using store = new TestStore();
  await using _following = followBackup([address], store);
  await untilCurrent(store);

  await original.createKeyspace("later");
  for (const client of [original, await original.keyspace("later")]) await writeEveryType(client, "new");
  for (const [n, key] of keyPerShard(SHARDS).entries()) {
    // Most of these copies are between two groups of the target.
    await original.command(["COPY", "oldzset:600", key]);
    await original.command(["ZREMRANGEBYRANK", key, n, 300]);
  }
  await original.command(["RENAME", "oldlist:600", "renamed"]);
  await original.command(["LPOP", "renamed", 200]);
  await original.command(["APPEND", "oldstring:3", "more"]);
  await original.command(["PERSIST", "extended"]);
  await original.deleteMany(["oldset:600", "oldexpiring:3"]);
  const beforeDrop = await dataOf(original);
  await original.dropKeyspace("later");
  await untilCurrent(store);
  await original.put("last", "write");
  const beforeFlush = await dataOf(original);
  await original.command(["FLUSHALL"]);
  await original.put("after", "flush");
  await untilCurrent(store);

  const { events } = await verifyBackup(await findBackup(store));
  expect(events.map(({ kind }) => kind)).toEqual(["drop", "flush"]);
  for (const [at, expected] of [beforeDrop, beforeFlush].entries()) {
    const [copy] = await startCluster(1, SHARDS);
    await restore(store, copy, testJob(), { untilMs: events[at]!.timeMs });
    expect(await dataOf(copy)).toEqual(expected);
  }
  const [copy] = await startCluster(1, 1);
  const job = testJob();
  await restore(store, copy, job);
  expect(await dataOf(copy)).toEqual(await dataOf(original));
  expect(job.warnings).toEqual([expect.stringContaining(`--until ${formatTime(events[1]!.timeMs)}`)]);
});

test("keys expire on time although the original's log is ahead of its clock", async () => {
  let aheadMs = 30 * 86_400_000;
  const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs });
  const [original] = await startCluster(1, 1, { clock });
  await original.put("lasting", "x");
  aheadMs = 0;
  await original.put("lease", "x", { ttlMs: 600_000 });
  using store = new TestStore();
  await takeBackup(original, store);
  const [copy] = await startCluster(1, 1);
  await restore(store, copy, testJob());
  for (const each of [original, copy]) {
    expect(Number(await each.command(["PTTL", "lease"]))).toBeWithin(540_000, 601_000);
    expect(Number(await each.command(["PTTL", "lasting"]))).toBe(-1);
  }
});
