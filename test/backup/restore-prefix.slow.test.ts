/** `restore --prefix` and `backup --verify --prefix` against nodes in the test's process. */
import { expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { findBackup, formatTime } from "../../src/backup/format/backups.ts";
import { findKeyChanges, type KeyChanges } from "../../src/backup/prefix/key-changes.ts";
import {
  type PrefixOptions,
  type PrefixResult,
  restorePrefix,
} from "../../src/backup/prefix/restore-prefix.ts";
import type { BackupStore } from "../../src/backup/store/store.ts";
import { verifyAll } from "../../src/backup/verify-all.ts";
import type { CommandArgument } from "../../src/client/bytes.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { stagingName } from "../../src/migration/import/staging-key.ts";
import { byModuleType } from "../generated/module-samples.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { commandOf } from "../support/programs.ts";
import { interrupt, restoreJobThat } from "../support/restore-job.ts";
import { testSeed } from "../support/seed.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { canMount, onSmallDisk } from "../support/small-disk.ts";
import { testJob } from "../support/test-job.ts";

const SEED = testSeed("restore --prefix");
const LATER_MS = 4_000_000_000_000;
const TYPES = ["string", "list", "set", "hash", "zset", "stream"] as const;
const REFUSED = /^(WRONGTYPE|NOGROUP|BUSYGROUP|ERR (no such key|index out of range|source and destination))/;

async function startNode(shards: number, groups: number) {
  const { node, port } = (await startMemoryNodes(1, { shards, groups }))[0]!;
  const addresses = [`127.0.0.1:${port}`];
  const client = await connect({ addresses, requestTimeoutMs: 30_000 });
  const stop = async (): Promise<void> => {
    client.close();
    await node.stop();
  };
  return { client, addresses, [Symbol.asyncDispose]: stop };
}

function restored(
  store: BackupStore,
  client: Client,
  options: Partial<PrefixOptions>,
  job = testJob(),
): Promise<PrefixResult> {
  const all = { keyspace: DEFAULT_KEYSPACE, prefix: utf8(""), untilMs: undefined, confirm: () => true };
  return restorePrefix(store, client, job, { ...all, ...options });
}

async function changesOf(
  store: BackupStore,
  prefix: string,
  isExact: boolean,
  keyspace = DEFAULT_KEYSPACE,
): Promise<KeyChanges[]> {
  const [verdict] = await verifyAll(testJob(), store);
  return findKeyChanges(testJob(), verdict!.intact!, { keyspace, prefix: utf8(prefix), isExact });
}

/** A time after all earlier writes, and before all later ones. */
async function moment(): Promise<number> {
  const timeMs = Date.now() + 2;
  await eventually("the moment has passed", () => Date.now() > timeMs + 2, { intervalMs: 1 });
  return timeMs;
}

/** The keys with their types, deadlines and content. */
async function stateOf(client: Client, prefix: string): Promise<Record<string, unknown>> {
  const state: Record<string, unknown> = {};
  for await (const entry of client.scan({ prefix, keysOnly: true, withTypes: true })) {
    const key = fromUtf8(entry.key);
    const read = <Reply>(name: string, ...args: CommandArgument[]) =>
      client.command<Reply>([name, key, ...args]);
    const content = {
      string: () => read("GET"),
      list: () => read("LRANGE", 0, -1),
      set: async () => [...(await read<string[]>("SMEMBERS"))].sort(),
      hash: async () => {
        const hash = await read<Record<string, string>>("HGETALL");
        const fields = Object.keys(hash).sort();
        return [hash, await read("HPEXPIRETIME", "FIELDS", fields.length, ...fields)];
      },
      zset: () => read("ZRANGE", 0, -1, "WITHSCORES"),
      stream: async () => {
        const info = await client.command<object>(["XINFO", "STREAM", key, "FULL", "COUNT", 0]);
        return Object.entries(info).filter(([name]) => !name.startsWith("radix-tree"));
      },
      json: () => read("JSON.GET"),
      ...byModuleType(() => () => client.commandBytes(["DUMP", key])),
    }[entry.type ?? "string"];
    state[key] = [entry.type, await read("PEXPIRETIME"), await content()];
  }
  return state;
}

/**
 * A comparison ignores when the consumers of a stream were last seen. A written key must have those times.
 */
function differs(a: unknown, b: unknown): boolean {
  const withoutSeenTimes = (state: unknown): unknown =>
    JSON.parse(JSON.stringify(state, (name, value) => (name === "seen-time" ? undefined : value)));
  return !Bun.deepEquals(withoutSeenTimes(a), withoutSeenTimes(b));
}

/** Keys inside and outside of the prefix `in:`. Those with a hash tag keep their pages in a rename. */
function randomCommand(random: Random): CommandArgument[] {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const type = pick(TYPES);
  const keyOf = (): string => `${pick(["in:", "out:"])}${type}:${pick(["{t}", "a", "b"])}`;
  const key = keyOf();
  const member = (): string => `member ${random.below(600)}`;
  const text = (): string => `${random.below(1000)},`.repeat(pick([0, 1, 1, 5, 5, 20, 20, 600]));
  const many = (make: () => CommandArgument[]): CommandArgument[] =>
    Array.from({ length: pick([1, 5, 200]) }, make).flat();
  const ofType: Record<typeof type, CommandArgument[][]> = {
    string: [
      ["SET", key, text()],
      ["APPEND", key, text()],
      ["SETRANGE", key, random.below(5000), text()],
      ["MSET", key, text(), keyOf(), text()],
    ],
    list: [
      ["RPUSH", key, ...many(() => [text()])],
      ["LPUSH", key, ...many(() => [text()])],
      ["LPOP", key, 60],
      ["LSET", key, 7, text()],
      ["LMOVE", key, keyOf(), "LEFT", "RIGHT"],
    ],
    set: [
      ["SADD", key, ...many(() => [member()])],
      ["SREM", key, ...many(() => [member()])],
      ["SUNIONSTORE", key, key, keyOf()],
    ],
    hash: [
      ["HSET", key, ...many(() => [member(), text()])],
      ["HPEXPIREAT", key, LATER_MS + random.below(1000), "FIELDS", 40, ...Array.from({ length: 40 }, member)],
      ["HDEL", key, ...many(() => [member()])],
    ],
    zset: [
      ["ZADD", key, ...many(() => [random.below(99) / 4, member()])],
      ["ZPOPMIN", key, 40],
    ],
    stream: [
      ["XADD", key, "*", "field", text()],
      ["XADD", key, "MAXLEN", 5, "*", "f", "x".repeat(3000)],
      ["XGROUP", "CREATE", key, pick(["g", "h"]), 0, "MKSTREAM"],
      ["XREADGROUP", "GROUP", "g", pick(["c", "d"]), "COUNT", 2, "STREAMS", key, ">"],
    ],
  };
  const ofAny: CommandArgument[][] = [
    ["RENAME", key, keyOf()],
    ["COPY", key, keyOf(), "REPLACE"],
    ["COPY", key, keyOf()],
    ["PEXPIREAT", key, LATER_MS + random.below(1000)],
    pick([
      ["DEL", key],
      ["PERSIST", key],
    ]),
  ];
  return pick(random.below(4) === 0 ? ofAny : ofType[type]);
}

test.each([
  [1, 4],
  [4, 1],
])(
  "keys of %d groups return as they were at several times, into %d groups with other shards",
  async (groups, liveGroups) => {
    const random = seededRandom(SEED + groups);
    using store = new TestStore();
    await using original = await startNode(8, groups);
    await using live = await startNode(4, liveGroups);
    const write = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left--)
        await original.client
          .command(randomCommand(random))
          .catch((error: Error) => expect(error.message).toMatch(REFUSED));
    };
    await write(300);
    await using _following = followBackup(original.addresses, store);
    await untilCurrent(store);
    const moments: [number, Record<string, unknown>][] = [];
    for (const [round, count] of [0, 200, 200, 200, 20].entries()) {
      if (round === 4) await original.client.command(["FLUSHDB"]);
      await write(count);
      await original.client.put("in:round", String(round));
      moments.push([await moment(), await stateOf(original.client, "in:")]);
    }
    await untilCurrent(store);

    await live.client.putMany([
      ["in:only live", "1"],
      ["out:string:a", "2"],
    ]);
    let before = await stateOf(live.client, "");
    for (const [untilMs, state] of moments) {
      const keys = Object.keys(state);
      const create = keys.filter((key) => !(key in before)).length;
      const replace = keys.filter((key) => key in before && differs(before[key], state[key])).length;
      const extra = Object.keys(before).filter((key) => key.startsWith("in:") && !(key in state));
      const [options, job] = [{ prefix: utf8("in:"), untilMs, deletesExtra: true }, testJob()];
      expect(await restored(store, live.client, options, job)).toMatchObject({
        create,
        replace,
        kept: keys.length - create - replace,
        written: create + replace,
        deleted: extra.length,
      });
      expect(await restored(store, live.client, options, job)).toMatchObject({
        kept: keys.length,
        written: undefined,
      });
      expect(job.warnings).toEqual([]);
      const after = await stateOf(live.client, "");
      const unwritten = Object.entries(before).filter(
        ([key]) => key in state && !differs(before[key], state[key]),
      );
      expect(after).toEqual({
        "out:string:a": [undefined, -1, "2"],
        ...state,
        ...Object.fromEntries(unwritten),
      });
      before = after;
    }
  },
);

test("each listed time undoes its change", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  await client.put("k", "first");
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const steps: [event: string, command: CommandArgument[], before: string | undefined][] = [
    ["append", ["APPEND", "k", "+"], "first"],
    ["rename_from", ["RENAME", "k", "k2"], "first+"],
    ["rename_to", ["RENAME", "k2", "k"], undefined],
    ["del", ["DEL", "k"], "first+"],
    ["set", ["SET", "k", "second"], undefined],
    ["flush", ["FLUSHALL"], "second"],
    ["set", ["SET", "k", "third"], undefined],
    ["expire", ["PEXPIRE", "k", 100], "third"],
  ];
  for (const [, command] of steps) {
    await client.command(command);
    await moment();
  }
  const changes = await eventually("the expiry is archived", async () => {
    const found = await changesOf(store, "k", true);
    return found.at(-1)?.event === "expired" && found;
  });
  expect(changes.map(({ event }) => event)).toEqual([...steps.map(([event]) => event), "expired"]);
  for (const [at, [, , before]] of steps.entries()) {
    await client.delete("k");
    await restored(store, client, { prefix: utf8("k"), untilMs: changes[at]!.beforeMs });
    expect(await client.getText("k")).toBe(before);
  }
  const expiring = await restored(store, client, { prefix: utf8("k"), untilMs: changes.at(-2)!.timeMs });
  expect(expiring).toMatchObject({ create: 0, replace: 0, expired: 1, written: undefined });
  expect(await client.getText("k")).toBe("third");

  const keys = Array.from({ length: 100 }, (_, n) => `many:${n}`);
  await client.putMany(keys.map((key) => [key, "x"]));
  for (const [at, key] of keys.entries()) {
    if (at % 4 === 0) await moment();
    await client.delete(key);
  }
  await untilCurrent(store);
  const deletions = (await changesOf(store, "many:", false)).filter(({ event }) => event === "del");
  expect(deletions.length).toBeLessThanOrEqual(2 + (deletions.at(-1)!.timeMs - deletions[0]!.timeMs) / 1000);
  expect(deletions.reduce((sum, { count }) => sum + count, 0)).toBe(100);
  expect(
    await restored(store, client, { prefix: utf8("many:"), untilMs: deletions[0]!.beforeMs }),
  ).toMatchObject({ create: 100 });
});

test("one delete --prefix is one row, whose time brings back all keys; a plain backup says that it has no rows", async () => {
  using store = new TestStore();
  using plain = new TestStore();
  await using node = await startNode(8, 4);
  const { client, addresses } = node;
  await client.putMany(Array.from({ length: 3000 }, (_, n) => [`customer:${n}`, "x"]));
  await takeBackup(client, plain);
  await using _following = followBackup(addresses, store);
  await untilCurrent(store);
  await moment();
  await cli(addresses, "delete", "--prefix", "customer:1", "--yes");
  await untilCurrent(store);
  const rows = await changesOf(store, "customer:", false);
  expect(rows).toMatchObject([{ event: "del", count: 1111 }]);
  const options = { untilMs: rows[0]!.beforeMs, isOnlyMissing: true };
  expect(await restored(store, client, options)).toMatchObject({ written: 1111, kept: 1889 });
  const { output } = await cli(addresses, "backup", plain.location, "--verify", "--prefix", "customer:");
  expect(output).toContain("this backup records no changes");
});

test.each([1, 4])(
  "with %d groups, --since restores the writes that a slow deletion overtook",
  async (groups) => {
    const random = seededRandom(SEED + groups);
    using store = new TestStore();
    await using node = await startNode(8, groups);
    const { client } = node;
    const write = async (commands: CommandArgument[][]): Promise<void> => {
      for (const command of commands)
        await client.command(command).catch((error: Error) => expect(error.message).toMatch(REFUSED));
    };
    await write([...creations("in:old:"), ["SET", "in:earlier", "x"], ["SET", "in:later", "x"]]);
    await using _following = followBackup(node.addresses, store);
    await untilCurrent(store);
    await write([["DEL", "in:earlier"]]);
    const sinceMs = await moment();
    const expected = await stateOf(client, "in:old:string:");
    await write([
      ...Object.keys(expected).map((key) => ["DEL", key]),
      ...creations("in:new:"),
      ...Array.from({ length: 200 }, () => randomCommand(random)).filter(([name]) => name !== "DEL"),
      ["RPUSH", "in:old:list:large", "meanwhile"],
      ["RPUSH", "in:queue", "job"],
      ["LPOP", "in:queue"],
      ["EVAL", "redis.call('DEL', KEYS[1]) redis.call('SADD', KEYS[1], 'new')", 1, "in:old:set:large"],
    ]);
    Object.assign(expected, await stateOf(client, "in:"));
    const { "in:later": later, ...mistaken } = expected;
    await write(Object.keys(mistaken).map((key) => ["DEL", key]));
    // A second run of the faulty job deletes what the application has written after the first.
    await write([
      ["RPUSH", "in:new:list:large", "after"],
      ["DEL", "in:new:list:large"],
    ]);
    for (const name of ["in:large", `in:{a}${"x".repeat(300)}`]) {
      const staging = stagingName(utf8(name));
      await write([
        ["RPUSH", staging, "part"],
        ["DEL", staging],
      ]);
    }
    const untilMs = await moment();
    await write([
      ["DEL", "in:later"],
      ["SET", "in:old:string:0", "again"],
      ["SET", "in:never deleted", "x"],
    ]);
    Object.assign(mistaken, await stateOf(client, "in:"));
    await untilCurrent(store);
    const options = { prefix: utf8("in:"), sinceMs, isOnlyMissing: true };
    expect(await restored(store, client, { ...options, untilMs })).toMatchObject({
      kept: 1,
      keptKeys: [utf8("in:old:string:0")],
    });
    expect(await stateOf(client, "in:")).toEqual(mistaken);
    expect(await restored(store, client, options)).toMatchObject({
      written: 1,
      kept: Object.keys(mistaken).length - 1,
    });
    expect(await stateOf(client, "in:")).toEqual({ ...mistaken, "in:later": later });
    const since = ["--only-missing", "--since", new Date(sinceMs).toISOString(), "--yes"];
    const again = (prefix: string) =>
      cli(node.addresses, "restore", store.location, "--prefix", prefix, ...since);
    for (const prefix of ["in:old:list", "in:later"])
      expect(await again(prefix)).toMatchObject({
        code: 0,
        output: expect.stringContaining("no key is missing"),
      });
    expect(await again("in:never")).toMatchObject({
      code: 1,
      output: expect.stringContaining("no keys to restore"),
    });

    await write([["HSET", "in:new:hash:large", "last", "1"]]);
    const flushed = await stateOf(client, "in:");
    await moment();
    await write([["FLUSHDB"]]);
    await untilCurrent(store);
    const flush = (await changesOf(store, "in:", false)).at(-1)!;
    await restored(store, client, { ...options, sinceMs: flush.beforeMs });
    expect(await stateOf(client, "in:")).toEqual(flushed);
    await expect(restored(store, client, { ...options, untilMs: LATER_MS })).rejects.toThrow(
      "Choose an earlier --until",
    );
  },
);

/** Repeats a restore with `--since` as long as an omission names the time for another run. */
async function restoredInTurn(store: BackupStore, client: Client, options: Partial<PrefixOptions>) {
  const results: PrefixResult[] = [];
  for (let { sinceMs } = options; sinceMs !== undefined; ) {
    const run = { ...options, sinceMs, isOnlyMissing: true };
    sinceMs = undefined;
    const job = testJob();
    results.push(await restored(store, client, run, job));
    for (const { reason } of job.omissions.json().problems)
      sinceMs ??= Date.parse(/--since (\S+)$/.exec(reason)?.[1] ?? "") || undefined;
  }
  return results;
}

test("--since restores only the deletions that the archive has, and says where it ends", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  await client.command(["MSET", "deleted", "old", "lock", "owner", "renamed", "old", "stale", "old"]);
  await client.command(["RPUSH", "queue", "job"]);
  await using following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const since = new Date(await moment()).toISOString();
  await client.delete("deleted");
  await untilCurrent(store);
  await following[Symbol.asyncDispose]();
  for (const line of ["PEXPIRE lock 1", "LPOP queue", "RENAME renamed final", "SET stale new", "DEL stale"])
    await client.command(line.split(" "));
  await moment();
  const flags = ["--prefix", "", "--only-missing", "--since", since, "--yes"];
  const { code, errors } = await cli(node.addresses, "restore", store.location, ...flags);
  expect(code).toBe(0);
  expect(Object.keys(await stateOf(client, "")).sort()).toEqual(["deleted", "final"]);
  const endMs = (await findBackup(store)).untilMs;
  expect(errors).toContain(
    `ends at ${formatTime(endMs)}; for later deletions, repeat the command with --since ${formatTime(endMs + 1)}`,
  );

  // This backup begins after a gap.
  using later = new TestStore();
  await using next = followBackup(node.addresses, later);
  await untilCurrent(later);
  await next[Symbol.asyncDispose]();
  const { files, fromMs, manifest } = await findBackup(later);
  cpSync(files.store.location, join(store.location, manifest.id), { recursive: true });
  expect(await cli(node.addresses, "restore", store.location, ...flags)).toMatchObject({
    code: 1,
    errors: expect.stringContaining(`a gap from ${formatTime(endMs)} to ${formatTime(fromMs)}`),
  });
});

test("--since takes a later deleted value if the first one has expired", async () => {
  using store = new TestStore();
  await using node = await startNode(1, 1);
  const { client } = node;
  await using following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const sinceMs = await moment();
  await client.put("session", "old");
  const expiresAtMs = Date.now() + 2000;
  await client.command(["PEXPIREAT", "session", expiresAtMs]);
  await client.delete("session");
  await client.put("session", "new");
  await client.delete("session");
  await untilCurrent(store);
  await following[Symbol.asyncDispose]();
  await eventually("the expiry time has passed", () => Date.now() > expiresAtMs);
  await restored(store, client, { sinceMs, isOnlyMissing: true });
  expect(await client.getText("session")).toBe("new");
});

test("--since covers a keyspace that is created, dropped and created again in its period", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const sinceMs = await moment();
  const create = async (text: string, ...keys: string[]): Promise<Client> => {
    await moment();
    await node.client.createKeyspace("named");
    const client = await node.client.keyspace("named");
    await client.putMany(keys.map((key) => [key, text]));
    await untilCurrent(store);
    return client;
  };
  await create("old", "both", "dropped");
  await node.client.dropKeyspace("named");
  const client = await create("new", "both", "deleted");
  await client.delete("deleted");
  await untilCurrent(store);
  expect(await restoredInTurn(store, node.client, { keyspace: "named", sinceMs })).toMatchObject([
    { written: 1, keptKeys: [utf8("both")] },
    { written: 1, keptKeys: [] },
  ]);
  const texts = await Promise.all(["both", "dropped", "deleted"].map((key) => client.getText(key)));
  expect(texts).toEqual(["new", "old", "new"]);

  await node.client.dropKeyspace("named");
  await untilCurrent(store);
  const lateMs = await moment();
  await untilCurrent(store);
  await expect(restoredInTurn(store, node.client, { keyspace: "named", sinceMs: lateMs })).rejects.toThrow(
    "before its drop, use --since",
  );
});

test("--since refuses a keyspace that was leaderless, because its deletions are not archived", async () => {
  using store = new TestStore();
  await using node = await startNode(1, 1);
  await node.client.createKeyspace("named", { mode: "quorum" });
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const sinceMs = await moment();
  await node.client.dropKeyspace("named");
  await node.client.createKeyspace("named");
  await untilCurrent(store);
  await expect(restoredInTurn(store, node.client, { keyspace: "named", sinceMs })).rejects.toThrow(
    "was leaderless",
  );
});

test("--since lists the keys that exist again: once, before it writes, and also if no key is missing", async () => {
  using store = new TestStore();
  await using node = await startNode(8, 4);
  const { client } = node;
  const counters = Array.from({ length: 40 }, (_, n) => `counter:${n}`);
  await client.putMany([...counters, "other"].map((key) => [key, "41"]));
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  const since = new Date(await moment()).toISOString();
  await client.command(["DEL", ...counters, "other"]);
  for (const key of counters) await client.command(["INCR", key]);
  await untilCurrent(store);
  const run = (prefix: string, ...flags: string[]) =>
    cli(
      node.addresses,
      "restore",
      store.location,
      "--prefix",
      prefix,
      "--only-missing",
      "--since",
      since,
      ...flags,
    );
  const list = /^[^\n]*\n(kept key "counter:\d+": it exists again.*\n){40}(?!kept)/;
  const incomplete = { code: 1, errors: expect.stringMatching(list) };
  expect(await run("counter", "--yes")).toMatchObject(incomplete);
  // The list precedes the question, and so the first write.
  expect(await run("")).toMatchObject(incomplete);
  expect(await run("", "--yes")).toMatchObject({
    ...incomplete,
    output: expect.stringMatching(/^restored 1 key\n/),
  });
  // The restored key is equal to its deleted value.
  expect(await run("", "--accept", "existing")).toMatchObject({ ...incomplete, code: 0 });
});

test("--since reads one backup of an archive, and names the time for the next", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  await client.command(["MSET", "early", "old", "late", "old", "renamed", "old"]);
  await using following = followBackup(node.addresses, store, "--snapshot-every", "4s");
  await untilCurrent(store);
  const sinceMs = await moment();
  await client.delete("early");
  const trimmed = "redis.call('XADD', KEYS[1], 'MAXLEN', 1, '*', 'f', 'v') redis.call('DEL', KEYS[1])";
  await client.command(["XADD", "stream", "*", "f", "v"]);
  await client.command(["EVAL", trimmed, 1, "stream"]);
  const deletedMs = await moment();
  await eventually("the next backup has begun", async () => (await findBackup(store)).fromMs > deletedMs);
  await untilCurrent(store);
  await client.put("late", "new");
  await client.command(["RENAME", "renamed", "final"]);
  await client.delete("late");
  await untilCurrent(store);
  await following[Symbol.asyncDispose]();
  await restoredInTurn(store, client, { sinceMs });
  expect(Object.keys(await stateOf(client, "")).sort()).toEqual(["early", "final", "late", "stream"]);
  expect(await client.getText("late")).toBe("new");
});

/** A command for each way in which the importer writes. The large collections take several chunks. */
function creations(prefix: string): CommandArgument[][] {
  const sized = (size: string, count: number): CommandArgument[][] => {
    const numbers = Array.from({ length: count }, (_, n) => n);
    return [
      ["RPUSH", `${prefix}list:${size}`, ...numbers],
      ["SADD", `${prefix}set:${size}`, ...numbers],
      ["HSET", `${prefix}hash:${size}`, ...numbers.flatMap((n) => [n, n])],
      ["ZADD", `${prefix}zset:${size}`, ...numbers.flatMap((n) => [n, n])],
    ];
  };
  return [
    ...Array.from({ length: 30 }, (_, n) => ["SET", `${prefix}string:${n}`, "old", "PXAT", LATER_MS]),
    ["XADD", `${prefix}stream`, "1-1", "f", "v"],
    ...sized("small", 3),
    ...sized("large", 6000),
  ];
}

test.each([1, 4])(
  "with %d groups, --only-missing leaves live keys alone, also those created after the preview",
  async (groups) => {
    using store = new TestStore();
    await using node = await startNode(4, groups);
    const { client } = node;
    for (const command of ["deleted:", "changed:", "created:"].flatMap(creations))
      await client.command(command);
    const deleted = await stateOf(client, "deleted:");
    await takeBackup(client, store);
    await client.command(["FLUSHDB"]);
    const overwrite = async (prefix: string): Promise<void> => {
      for (const [at, [, key]] of creations(prefix).entries())
        await client.command([at % 2 === 0 ? "SET" : "RPUSH", key!, "new"]);
    };
    await overwrite("changed:");
    let live = {};
    const confirm = async (): Promise<boolean> => {
      await overwrite("created:");
      live = await stateOf(client, "");
      return true;
    };
    const count = Object.keys(deleted).length;
    expect(await restored(store, client, { isOnlyMissing: true, confirm })).toMatchObject({
      create: 2 * count,
      replace: 0,
      kept: 2 * count,
      written: count,
    });
    expect(await stateOf(client, "")).toEqual({ ...live, ...deleted });
  },
);

test("--only-missing keeps a key that is created while a large collection of that name is written", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  for (let n = 0; n < 18; n++)
    await client.command(["RPUSH", "list", ...Array<string>(1000).fill("x".repeat(1000))]);
  await takeBackup(client, store);
  await client.command(["FLUSHDB"]);
  const restoring = restored(store, client, { isOnlyMissing: true });
  await eventually("the first chunk is written", () => client.exists(stagingName(utf8("list"))), {
    intervalMs: 1,
  });
  expect(await client.command<number>(["RPUSH", "list", "new"])).toBe(1);
  expect(await restoring).toMatchObject({ create: 1, kept: 1, written: 0 });
  expect(await stateOf(client, "")).toEqual({ list: ["list", -1, ["new"]] });
});

test.each(["default", "1"])("--only-missing refuses to make the keyspace %s evict keys", async (name) => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  if (name !== "default") await node.client.createKeyspace(name, { colocated: true });
  const client = await node.client.keyspace(name);
  const fill = (prefix: string, count: number) =>
    client.putMany(Array.from({ length: count }, (_, n) => [`${prefix}${n}`, "x".repeat(1000)]));
  await fill("old:", 700);
  await fill("{tag}", 300);
  await takeBackup(node.client, store);
  await client.command(["FLUSHDB"]);
  await node.client.limitKeyspace(name, { bytes: 1024 * 1024, whenFull: "evict" });
  await fill("live:", 600);
  const run = (prefix: string, ...args: string[]) =>
    cli(node.addresses, "restore", store.location, "--keyspace", name, "--prefix", prefix, ...args);
  const refusal = { code: 1, errors: expect.stringMatching(/would evict keys.*--max-size 2mb/s) };
  for (const flag of ["--yes", "--dry-run"])
    expect(await run("old:", "--only-missing", flag)).toMatchObject(refusal);
  expect(await run("old:")).toMatchObject({ ...refusal, output: "nothing was changed\n" });
  // In the default keyspace, one group gets all these keys, and has half of the limit.
  expect((await run("{tag}", "--only-missing", "--dry-run")).code).toBe(name === "default" ? 1 : 0);
  expect(await client.command<number>(["DBSIZE"])).toBe(600);

  expect((await cli(node.addresses, "keyspace", "change", name, "--max-size", "2mb", "--yes")).code).toBe(0);
  expect(await run("old:", "--only-missing", "--yes")).toMatchObject({ code: 0 });
  expect(await client.command<number>(["DBSIZE"])).toBe(1300);
  await client.delete("old:1");
  await node.client.setUser("default", ["-@all", "+@read", "+@write"]);
  await expect(node.client.keyspaceUsage()).rejects.toThrow();
  expect(await run("old:", "--only-missing", "--yes")).toMatchObject({ code: 0, output: "restored 1 key\n" });
});

test("the question counts and shows the keys that differ", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  for (const command of creations("")) await client.command(command);
  // This hash is read in pages.
  for (let n = 0; n < 6; n++) await client.command(["HSET", "paged", n, "x".repeat(1_000_000)]);
  await takeBackup(client, store);
  const run = (...args: string[]) => cli(node.addresses, "restore", store.location, "--prefix", "", ...args);
  const differing = async () => JSON.parse((await run("--dry-run", "--json")).output);
  await client.put("only live", "1");
  expect((await run()).errors).toContain('kept key "only live"');
  await client.delete("only live");
  expect(await run()).toMatchObject({ code: 0, output: expect.stringContaining("40 keys are equal") });
  expect(await run("--only-missing", "--yes")).toMatchObject({
    code: 0,
    output: expect.stringContaining("no key is missing"),
  });
  const changes: CommandArgument[][] = [
    ["PERSIST", "string:1"],
    ["SET", "string:2", "new", "KEEPTTL"],
    ["LMOVE", "list:large", "list:large", "LEFT", "RIGHT"],
    ["HPEXPIREAT", "paged", LATER_MS, "FIELDS", 1, 5],
    ["ZINCRBY", "zset:small", 0.5, 1],
    ["XGROUP", "CREATE", "stream", "g", 0],
    ["HSET", "hash:small", 0, 1, 1, 0],
  ];
  for (const [at, change] of changes.entries()) {
    await client.command(change);
    if (at === 1) expect((await differing()).differentKeys.sort()).toEqual(["string:1", "string:2"]);
  }
  await client.delete("string:3");
  expect((await run()).errors).toMatch(
    /1 key to create, 7 to replace, 32 to leave alone\n7 existing keys differ .*\n( +".*"\n){5} +and 2 more\n.*--only-missing/,
  );
  await client.setUser("default", ["-scan", "-scanprefix", "-scanrange"]);
  expect(await differing()).toMatchObject({ replace: 39, different: 39, problems: [{ kind: "unchecked" }] });
});

test("fields keep their deadlines, and those that have expired since are left out", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  // The large hash is written in chunks.
  await client.command(["HSET", "large", ...Array.from({ length: 6000 }, (_, n) => [`f${n}`, "v"]).flat()]);
  await client.command(["HSET", "small", "f0", "v", "f1", "v", "f2", "v"]);
  await client.command(["HSET", "gone", "f0", "v"]);
  for (const key of ["large", "small"])
    await client.command(["HPEXPIREAT", key, LATER_MS, "FIELDS", 1, "f1"]);
  const script = "for _, key in ipairs(KEYS) do redis.call('hpexpire', key, 100, 'fields', 1, 'f0') end";
  await client.command(["EVAL", script, 2, "large", "small"]);
  // This is the last change that is restored, so the key has not yet expired there, however long a step
  // takes.
  await client.command(["HPEXPIRE", "gone", 100, "FIELDS", 1, "f0"]);
  await eventually("the fields expire", async () => !(await client.exists("gone")));
  const state = await stateOf(client, "");
  await client.command(["FLUSHDB"]);
  await client.put("gone", "live");
  const live = await stateOf(client, "");
  await untilCurrent(store);

  const { timeMs } = (await changesOf(store, "", false)).findLast(({ event }) => event === "hexpire")!;
  expect(await restored(store, client, { untilMs: timeMs })).toMatchObject({
    create: 2,
    replace: 0,
    expired: 1,
  });
  expect(await stateOf(client, "")).toEqual({ ...state, ...live });
});

test("databases, dropped keyspaces and leaderless keyspaces return one at a time", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  const kinds = {
    "1": { colocated: true },
    named: {},
    lww: { mode: "quorum" },
    siblings: { mode: "quorum", conflicts: "siblings" },
    counter: { mode: "quorum", conflicts: "counter" },
  } as const;
  for (const [name, options] of Object.entries(kinds)) {
    await client.createKeyspace(name, options);
    const keyspace = await client.keyspace(name);
    for (const key of ["in", "out"]) {
      if (name === "counter") await keyspace.increment(key, 7n);
      else await keyspace.put(key, name, { expiresAtMs: LATER_MS });
      if (name === "siblings") await keyspace.put(key, "concurrent", { expiresAtMs: LATER_MS });
    }
  }
  const settings = async () => (await client.listKeyspaces()).map(({ id: _, ...rest }) => rest);
  const original = await settings();
  await using _following = followBackup(node.addresses, store);
  await untilCurrent(store);
  await moment();
  for (const name of Object.keys(kinds)) await client.dropKeyspace(name);
  await moment();
  await untilCurrent(store);

  await expect(restored(store, client, { keyspace: "named" })).rejects.toMatchObject({
    message: expect.stringMatching(/no keyspace "named" at .* before its drop, use --until/),
    outcome: "notDone",
  });
  for (const [at, name] of Object.keys(kinds).entries()) {
    const changes = await changesOf(store, "in", false, name);
    expect(changes).toMatchObject([{ event: "drop" }]);
    const options = { keyspace: name, prefix: utf8("in"), untilMs: changes[0]!.beforeMs };
    expect(await restored(store, client, { ...options, confirm: () => false })).toMatchObject({ create: 1 });
    const onlyMissing = () =>
      restored(store, client, { ...options, isOnlyMissing: true, confirm: () => false });
    const expectOnlyMissing = (counts: object) =>
      "mode" in kinds[name as keyof typeof kinds]
        ? expect(onlyMissing()).rejects.toMatchObject({
            message: expect.stringMatching(/needs conditional writes, which the leaderless keyspace/),
            outcome: "notDone",
          })
        : expect(onlyMissing()).resolves.toMatchObject(counts);
    await expectOnlyMissing({ create: 1 });
    expect(await settings()).toEqual(original.slice(0, at));
    expect(await restored(store, client, options)).toMatchObject({ create: 1, written: 1 });
    expect(await restored(store, client, options)).toMatchObject({
      kept: 1,
      written: undefined,
    });
    await expectOnlyMissing({ create: 0, kept: 1 });
    const keyspace = await client.keyspace(name);
    expect(await keyspace.exists("out")).toBe(false);
    if (name !== "counter") expect(await keyspace.expiresAt("in")).toBe(LATER_MS);
    if (name === "siblings")
      expect((await keyspace.getSiblings("in")).values.map(fromUtf8)).toEqual([name, "concurrent"]);
    else expect(await keyspace.getText("in")).toBe(name === "counter" ? "7" : name);
  }
  expect(await settings()).toEqual(original);
  expect(await client.exists("in")).toBe(false);
});

test("a user who may not check for keys is told so, and not that the backup has none", async () => {
  using store = new TestStore();
  await using node = await startNode(1, 1);
  await node.client.put("a", "1");
  await takeBackup(node.client, store);
  await node.client.delete("a");
  await node.client.setUser("default", ["-exists"]);
  expect(await cli(node.addresses, "restore", store.location, "--prefix", "a", "--yes")).toMatchObject({
    code: 1,
    output: expect.stringContaining("no key can be restored"),
    errors: expect.stringMatching(/skipped key "a": .*exists/),
  });
});

test("the command line takes binary and empty prefixes, and refuses options that it would ignore", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  const binary = Uint8Array.of(0xff, 0, 1);
  await client.putMany([
    [binary, "binary"],
    ["", ""],
  ]);
  await takeBackup(client, store);
  await client.command(["FLUSHDB"]);
  const run = (...args: string[]) => cli(node.addresses, "restore", store.location, ...args);
  for (const args of [
    ["--dry-run"],
    ["--only-missing"],
    ["--prefix", "a", "--since", "2026-03-01"],
    ["--escaped"],
  ])
    expect(await run(...args)).toMatchObject({ code: 2 });
  expect(await cli(node.addresses, "backup", store.location, "--prefix", "a")).toMatchObject({ code: 2 });
  expect(await run("--prefix", "\\xff", "--yes")).toMatchObject({
    code: 1,
    output: expect.stringContaining("no keys to restore"),
  });
  const mistyped = await cli(
    node.addresses,
    "backup",
    store.location,
    "--verify",
    "--key",
    "a",
    "--keyspace",
    "odrers",
  );
  expect(mistyped.errors).toContain('has no keyspace "odrers"');
  expect((await run("--prefix", "a*")).output).toContain("not a pattern");
  expect(await run("--prefix", "")).toMatchObject({
    code: 1,
    errors: expect.stringMatching(/2 keys to create, 0 to replace.*add --yes/s),
    output: "nothing was changed\n",
  });
  const dry = await run("--prefix", "", "--dry-run", "--yes", "--json");
  expect([dry.code, JSON.parse(dry.output)]).toMatchObject([0, { dryRun: true, create: 2, written: 0 }]);
  expect(await client.command<number>(["DBSIZE"])).toBe(0);
  expect(await run("--prefix", "\\xff\\x00", "--escaped", "--yes")).toMatchObject({
    code: 0,
    output: "restored 1 key\n",
  });
  expect([await client.getText(binary), await client.getText("")]).toEqual(["binary", undefined]);
  expect(await run("--prefix", "", "--yes")).toMatchObject({ code: 0, output: "restored 1 key\n" });
  expect(await client.getText("")).toBe("");
  await client.createKeyspace("orders");
  await takeBackup(client, store);
  expect((await run("--prefix", "", "--dry-run")).errors).toContain("with --keyspace for orders");
});

test("a watch sees the restored keys as writes", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  const { client } = node;
  await client.command(["SADD", "in:set", "a"]);
  await client.putMany([
    ["in:string", "1"],
    ["out", "1"],
  ]);
  await takeBackup(client, store);
  await client.command(["FLUSHDB"]);
  const command = [...commandOf("cli"), "--addr", node.addresses.join(), "--json", "watch", "--initial"];
  const watch = new CommandProcess(command, store.location);
  await using _killing = { [Symbol.asyncDispose]: () => watch.kill() };
  await watch.says(/"ready"/);
  await restored(store, client, { prefix: utf8("in:") });
  await Promise.all([watch.says(/"in:set"/), watch.says(/"in:string"/)]);
});

test.skipIf(!canMount())("a full temporary directory ends the command before it writes", async () => {
  using store = new TestStore();
  await using node = await startNode(4, 2);
  for (let n = 0; n < 12; n++) await node.client.put(`k${n}`, "x".repeat(1024 * 1024));
  await takeBackup(node.client, store);
  await node.client.command(["FLUSHDB"]);
  const small = join(store.location, "small");
  const program = ["env", `TMPDIR=${small}`, ...commandOf("cli"), "--addr", node.addresses.join(), "--json"];
  const args = ["restore", ".", "--prefix", "k", "--yes"];
  const command = new CommandProcess(
    [...onSmallDisk(small, 1024 * 1024), ...program, ...args],
    store.location,
  );
  await using _killing = { [Symbol.asyncDispose]: () => command.kill() };
  expect(await command.exitCode()).toBe(1);
  expect(JSON.parse(command.out).error).toMatchObject({
    message: expect.stringMatching(/disk is full\. Set TMPDIR/),
    outcome: "notDone",
  });
  expect(await node.client.command<number>(["DBSIZE"])).toBe(0);
});

test("a second run completes an interrupted one across a failover, and a large key appears at once", async () => {
  const count = 30_000;
  using store = new TestStore();
  await withCluster({ shards: 4, groups: 2 }, async (cluster) => {
    const client = await cluster.connect();
    await client.putMany(Array.from({ length: count }, (_, n) => [`in:${n}`, String(n)]));
    // The list exceeds the limit of DUMP.
    for (let n = 0; n < 18; n++)
      await client.command(["RPUSH", "list", ...Array<string>(1000).fill(`${n}`.padEnd(1000))]);
    await takeBackup(client, store);
    await client.command(["FLUSHDB"]);

    const options = { prefix: utf8("in:") };
    await expect(restored(store, client, options, restoreJobThat(interrupt))).rejects.toThrow("interrupted");
    const done = await client.command<number>(["DBSIZE"]);
    expect(done).toBeWithin(1, count);
    const leader = await cluster.busiestLeader();
    // Otherwise the remaining keys may all belong to a group that keeps its leader.
    for (const shard of (await client.topology()).groups!) await client.transferLeader(leader.id, { shard });
    let exit: Promise<unknown> | undefined;
    const failing = restoreJobThat(() => {
      exit = leader.kill("SIGKILL");
    });
    expect(await restored(store, client, options, failing)).toMatchObject({
      kept: done,
      written: count - done,
    });
    expect(await exit).toMatchObject({ signal: "SIGKILL" });
    const entries = await Array.fromAsync(client.scan({ prefix: "" }));
    expect(entries.filter(({ key, value }) => fromUtf8(key) === `in:${fromUtf8(value)}`)).toHaveLength(count);

    await client.command(["RPUSH", "list", "live"]);
    const restoring = restored(store, client, {
      prefix: utf8("list"),
      untilMs: (await findBackup(store)).fromMs,
    });
    const lengths = new Set<number>();
    while (Bun.peek.status(restoring) === "pending")
      lengths.add(await client.command<number>(["LLEN", "list"]));
    await restoring;
    expect([...lengths.add(await client.command<number>(["LLEN", "list"]))]).toEqual([1, 18_000]);
    expect(await client.command<number>(["DBSIZE"])).toBe(count + 1);
  });
});
