import { afterAll, describe, expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect, type WatchEvent, type Watcher } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { decodeToken } from "../../src/watch/token.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { testJob } from "../support/test-job.ts";

async function startCluster(count: number, options: MemoryNodeOptions) {
  const nodes = await startMemoryNodes(count, options);
  const store = await connect(`127.0.0.1:${nodes[0]!.port}`);
  const stop = async (): Promise<void> => {
    store.close();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  };
  return { nodes, store, [Symbol.asyncDispose]: stop };
}

/** Takes events without ending the watch. */
async function take(watcher: Watcher, count: number): Promise<WatchEvent[]> {
  const iterator = watcher[Symbol.asyncIterator]();
  const events = [];
  while (events.length < count) events.push((await iterator.next()).value!);
  return events;
}

async function until(watcher: Watcher, isLast: (event: WatchEvent) => boolean): Promise<WatchEvent[]> {
  const events = await take(watcher, 1);
  while (!isLast(events.at(-1)!)) events.push(...(await take(watcher, 1)));
  return events;
}

async function started(store: Client, options: Parameters<Client["watch"]>[0]): Promise<Watcher> {
  const watcher = store.watch(options);
  await watcher.ready;
  return watcher;
}

const line = ({ kind, keyText, valueText, type, operation }: WatchEvent): string =>
  [kind, keyText, kind === "update" ? `${type}/${operation}` : valueText].join(" ").trim();

const cluster = await startCluster(3, { shards: 8, groups: 1 });
const { store, nodes } = cluster;
afterAll(() => cluster[Symbol.asyncDispose]());

test("events have expiry times of the wall clock while the log is ahead of it", async () => {
  let aheadMs = 3_600_000;
  const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs });
  await using own = await startCluster(1, { clock });
  await own.store.put("early", "1");
  aheadMs = 0;
  using watcher = await started(own.store, { key: "k" });
  await own.store.put("k", "v", { ttlMs: 600_000 });
  using listing = await started(own.store, { key: "k", initial: true });
  const events = [...(await take(watcher, 1)), ...(await take(listing, 1))];
  const trueMs = (await own.store.expiresAt("k"))!;
  for (const { expiresAtMs } of events) expect(expiresAtMs).toBeWithin(trueMs - 1000, trueMs + 1000);
});

describe("events", () => {
  const many = Array.from({ length: 100 }, (_, n) => `member${n} ${n}`).join(" ");
  const scored = Array.from({ length: 100 }, (_, n) => `${n} member${n}`).join(" ");
  test.each([
    ["SET k 1,INCR k,DEL k,DEL k", "", "put k 1,put k 2,delete k"],
    ["SET k 2 NX,SET k 3 XX EX 100", "SET k 1", "put k 3"],
    ["EXPIRE k 100,PERSIST k", "SET k 1", "deadline k,deadline k"],
    ["APPEND k a,SETBIT k 0 1", "", "update k string/append,update k string/setbit"],
    ["RENAME k k2", "SET k 1", "put k2 1,delete k"],
    ["HSET k f 1,HDEL k f", "", "update k hash/hset,delete k"],
    ["HSET k f 1,HINCRBY k f 1", `HSET k ${many}`, "update k hash/hset,update k hash/hincrby"],
    ["RPOP k,LPUSH k a", `RPUSH k ${many}`, "update k list/rpop,update k list/lpush"],
    ["SREM k 1", `SADD k ${many}`, "update k set/srem"],
    ["ZINCRBY k 1 member1", `ZADD k ${scored}`, "update k zset/zincr"],
    ["XADD k 2 f 1", `XADD k 1 ${many}`, "update k stream/xadd"],
    ["PFADD k b c d", "PFADD k a", "update k string/pfadd"],
  ])("%s", async (commands, before, expected) => {
    await store.deleteMany(["k", "k2"]);
    if (before !== "") await store.command(before.split(" "));
    using watcher = await started(store, { prefix: "k" });
    for (const command of `${commands},SET other 1,SET k:end 1`.split(","))
      await store.command(command.split(" "));
    const events = await until(watcher, ({ keyText }) => keyText === "k:end");
    expect(events.slice(0, -1).map(line).sort()).toEqual(expected.split(",").sort());
  });

  test("a put has the key's revision and deadline, and its expiry follows", async () => {
    using watcher = await started(store, { key: "short" });
    const beforeMs = Date.now();
    await store.put("short:other", "1");
    const { revision } = await store.compareAndRun({
      success: [{ put: "short", value: "1", ttlMs: 20 }],
    });
    const [put, expire] = await take(watcher, 2);
    expect(put).toMatchObject({ kind: "put", revision });
    // The time of the log may differ a little from the wall clock.
    expect(put!.expiresAtMs).toBeWithin(beforeMs - 1000, Date.now() + 1000);
    expect(expire).toMatchObject({ kind: "expire", keyText: "short" });
    expect(expire!.revision).toBeGreaterThan(put!.revision);
  });

  test("a watch resumes after each event of a transaction, and `more` marks its end", async () => {
    using watcher = await started(store, { prefix: "{t}" });
    await store.batch(["{t}a", "{t}b", "{t}c"].map((key) => [key, "1"] as const));
    await store.put("{t}d", "1");
    const events = await take(watcher, 4);
    expect(events.map(({ more }) => more)).toEqual([true, true, false, false]);
    for (const [i, { token }] of events.entries()) {
      using resumed = store.watch({ prefix: "{t}", after: token });
      expect(await take(resumed, 3 - i)).toEqual(events.slice(i + 1));
    }
  });

  test("a transaction with values of the greatest size arrives whole, also for merged watchers", async () => {
    using all = store.watch({ prefix: "{big}" });
    using first = store.watch({ key: "{big}a" });
    await Promise.all([all.ready, first.ready]);
    const taken = Promise.all([take(all, 2), take(first, 1)]);
    await store.batch([
      ["{big}a", new Uint8Array(VALUE_BYTES_MAX)],
      ["{big}b", new Uint8Array(VALUE_BYTES_MAX - 1000)],
    ]);
    expect((await taken).flat().map(({ value, more }) => [value!.length, more])).toEqual([
      [VALUE_BYTES_MAX, true],
      [VALUE_BYTES_MAX - 1000, false],
      [VALUE_BYTES_MAX, false],
    ]);
    await store.deleteMany(["{big}a", "{big}b"]);
  });

  test("a keyspace has its own events, and a flush includes its keys", async () => {
    await store.createKeyspace("own");
    await store.createKeyspace("together", { colocated: true });
    for (const name of ["own", "together"]) {
      const keyspace = await store.keyspace(name);
      using watcher = await started(keyspace, {});
      await store.put("a", "elsewhere");
      await keyspace.put("a", name);
      await keyspace.command(["FLUSHDB"]);
      const events = await until(watcher, (event) => event.kind === "flush" && event.includes("a"));
      expect(events.map(line).filter((text) => text !== "flush")).toEqual([`put a ${name}`]);
      await store.dropKeyspace(name);
      await expect(until(watcher, () => false)).rejects.toMatchObject({ code: "NO_KEYSPACE" });
    }
  });
});

describe("the current keys", () => {
  const entries = Array.from({ length: 5000 }, (_, n) => [`list:${n}`, "old"] as const);

  test("come from one snapshot, and the changes follow it", async () => {
    await store.putMany(entries);
    await store.command(["SADD", "list:set", "a"]);
    using watcher = store.watch({ prefix: "list:", initial: true });
    const listed = await take(watcher, 1);
    await store.putMany(entries.map(([key]) => [key, "new"]));
    listed.push(...(await until(watcher, ({ kind }) => kind === "ready")));
    expect(listed.map(line).sort()).toEqual(
      [...entries.map(([key]) => `put ${key} old`), "update list:set set/", "ready"].sort(),
    );
    expect(new Set((await take(watcher, 5000)).map(({ valueText }) => valueText))).toEqual(new Set(["new"]));

    using resumed = store.watch({ prefix: "list:", initial: true, after: listed[10]!.token });
    const again = await until(resumed, ({ kind }) => kind === "ready");
    expect([again[0]!.kind, again[0]!.includes("list:1"), again.length]).toEqual(["reset", true, 5003]);
  });

  test("begin again if the leader changes meanwhile", async () => {
    await store.putMany(entries.map(([key]) => [`again:${key}`, "1"]));
    using watcher = store.watch({ prefix: "again:", initial: true });
    await take(watcher, 1);
    const { leader } = (await store.topology()).shards[0]!;
    await store.transferLeader(leader === "n1" ? "n2" : "n1", { shard: 0 });
    const events = await until(watcher, ({ kind }) => kind === "ready");
    expect(events.length - events.findLastIndex(({ kind }) => kind === "reset")).toBe(5002);
  });
});

test("groups are listed one at a time, and other groups wait for the rest of a transaction", async () => {
  await using own = await startCluster(1, { shards: 2, groups: 2 });
  const keys = keyPerShard(2).flatMap((tag) => Array.from({ length: 3000 }, (_, n) => `{${tag}}${n}`));
  await own.store.putMany(keys.map((key) => [key, "1"]));
  using watcher = own.store.watch({ initial: true });
  const tags = (await take(watcher, 6001)).map(({ keyText }) => keyText.split("}")[0]);
  expect(tags.filter((tag, i) => tag !== tags[i - 1])).toHaveLength(3);

  await own.store.batch([
    [keys[0]!, new Uint8Array(5 * 1024 * 1024)],
    [keys[1]!, "2"],
  ]);
  const events = await take(watcher, 1);
  await own.store.put(keys.at(-1)!, "2");
  events.push(...(await take(watcher, 2)));
  expect(events.map(({ keyText }) => keyText)).toEqual([keys[0]!, keys[1]!, keys.at(-1)!]);
});

// These tests wait for the timers of a node, so they run at the same time.
describe.concurrent("over time", () => {
  test("the token of a waiting watcher advances past the writes of other keys", async () => {
    using watcher = await started(store, { key: "rare" });
    void take(watcher, 1);
    for (let round = 0; round < 2; round++) {
      const { token } = watcher;
      await store.put("frequent", "1");
      await eventually("the token advances", () => watcher.token !== token);
    }
  });

  test("a quiet key resumes from a follower if the leader has compacted its log", async () => {
    let started = 0;
    await using own = await startCluster(3, {
      // Only n1 has a short history.
      get logBytesMax() {
        return started++ === 0 ? 1024 : 1e8;
      },
      engine: { memtableBytes: 16 * 1024 },
    });
    await own.store.transferLeader("n1", { shard: 0 });
    using first = own.store.watch({ key: "quiet" });
    await first.ready;
    const { history, positions } = decodeToken(first.token!)!;
    const filters = [{ key: Buffer.from("quiet"), isPrefix: false }];
    const request = { kind: "changes", history, from: positions[0]!, filters, waitMs: 0 } as const;
    const { handler } = own.nodes[0]!;
    await eventually(
      "n1 has compacted the position",
      async () => {
        await own.store.put("busy", new Uint8Array(4096));
        return handler.send({ ...request, isFallback: true }, "changes").then(
          () => false,
          (error) => /too old/.test(error.message),
        );
      },
      { intervalMs: 100 },
    );
    const { next } = await handler.send({ ...request, isFallback: false }, "changes");
    expect(next.index).toBeGreaterThan(request.from.index);
  });

  test("a position that no replica has is too old, while an idle watcher's token stays valid", async () => {
    await using small = await startCluster(1, {
      logBytesMax: 256 * 1024,
      engine: { memtableBytes: 32 * 1024 },
    });
    using idle = await started(small.store, { key: "idle" });
    const first = take(idle, 1);
    const after = idle.token;
    await small.store.put("busy", "1");
    await eventually("the token is too old", async () => {
      await small.store.put("busy", new Uint8Array(32 * 1024));
      using old = small.store.watch({ key: "busy", after });
      return await take(old, 1).then(
        () => false,
        ({ code, message }) => code === "COMPACTED" && message.includes("the token is too old"),
      );
    });
    await small.store.put("idle", "1");
    expect((await first).map(line)).toEqual(["put idle 1"]);
  });

  test("a new epoch ends a watch that waits", async () => {
    await using own = await startCluster(1, { shards: 4, groups: 1 });
    using watcher = await started(own.store, {});
    const { requests } = own.store.counts;
    const next = take(watcher, 1).catch(({ code }) => code);
    await eventually("the watcher waits", () => own.store.counts.requests >= requests + 2);
    const catalog = {
      shards: 4,
      isPinned: false,
      nextKeyspace: keyspaceId(1),
      keyspaces: [],
      users: [],
      libraries: [],
    };
    await new RestoreTarget(Client.runnerOf(own.store), testJob()).begin(catalog, 10);
    expect(await next).toBe("COMPACTED");
  });
});

describe("errors", () => {
  test.each([
    [{ key: "a", prefix: "a" }, "BAD_REQUEST", "either key or prefix"],
    [{ revision: 3 } as object, "BAD_REQUEST", "did you mean after?"],
    [{ after: "0.8-0-0.0-0123456789ab" }, "COMPACTED", "belongs to another cluster"],
    [{ after: "17" }, "BAD_REQUEST", "is not the token of a watch"],
    [{ after: "0.4-2-0.0-0123456789ab" }, "BAD_REQUEST", "a watch of other keys"],
    [{ after: "0.8-2-0.0-0123456789ab" }, "COMPACTED", "belongs to another cluster"],
  ])("%j", async (options, code, message) => {
    const failure = { code, message: expect.stringContaining(message) };
    await expect(take(store.watch(options), 1)).rejects.toMatchObject(failure);
  });

  test("a token that is ahead of the cluster is refused", async () => {
    using watcher = await started(store, { key: "k" });
    const after = watcher.token!.replace(/-\d+-/, "-99999999-");
    await expect(store.watch({ key: "k", after }).ready).rejects.toThrow("ahead of the cluster");
  });

  test("a signal ends a loop and the wait for a lock while the cluster is down", async () => {
    const [{ node, port }] = (await startMemoryNodes(1)) as [MemoryNode];
    using patient = await connect(`127.0.0.1:${port}`, { requestTimeoutMs: 600_000 });
    await node.stop();
    const stop = new AbortController();
    const { signal } = stop;
    const results = Promise.allSettled([
      Array.fromAsync(patient.watch({ signal })),
      patient.lock("a", { signal }),
    ]);
    stop.abort();
    expect(await results).toMatchObject([{ value: [] }, { reason: { code: "TIMEOUT" } }]);
  });

  test("a signal or a closed client ends the loop", async () => {
    const own = await connect(`127.0.0.1:${nodes[0]!.port}`);
    const stop = new AbortController();
    const watchers = [own.watch({ key: "none", signal: stop.signal }), own.watch({ key: "none" })];
    const loops = watchers.map((watcher) => Array.fromAsync(watcher));
    await Promise.all(watchers.map(({ ready }) => ready));
    stop.abort();
    expect(await loops[0]).toEqual([]);
    own.close();
    expect(await loops[1]).toEqual([]);
  });

  test("a watcher loses its events with its permission, and its neighbor keeps them", async () => {
    await using own = await startCluster(1, {});
    const admin = await RespClient.connect(own.nodes[0]!.port);
    await admin.call(..."ACL SETUSER default on nopass ~* &* +@all".split(" "));
    await admin.call(..."ACL SETUSER app on >secret ~a:* ~b:* +@read".split(" "));
    using app = await connect(`127.0.0.1:${own.nodes[0]!.port}`, { user: "app", password: "secret" });
    await expect(app.watch({}).ready).rejects.toMatchObject({ code: "DENIED" });
    const [a, b] = [app.watch({ prefix: "a:" }), app.watch({ prefix: "b:" })];
    await Promise.all([a.ready, b.ready]);
    const results = Promise.allSettled([take(a, 1), take(b, 1)]);
    // Their first request does not wait, and their second one does.
    const { requests } = app.counts;
    await eventually("both watchers wait", () => app.counts.requests >= requests + 2);
    await admin.call(..."ACL SETUSER app resetkeys ~a:*".split(" "));
    await admin.call("MSET", "b:1", "secret", "a:1", "1");
    expect(await results).toMatchObject([{ value: [{ keyText: "a:1" }] }, { reason: { code: "DENIED" } }]);
    admin.raw.close();
  });
});

test("idle watchers share their requests", async () => {
  const watchers = Array.from({ length: 1000 }, (_, n) => store.watch({ prefix: `idle:${n}:` }));
  await Promise.all(watchers.map(({ ready }) => ready));
  const before = store.counts.requests;
  const firsts = watchers.map((watcher) => take(watcher, 1));
  await store.put("idle:7:a", "1");
  expect((await firsts[7])!.map(line)).toEqual(["put idle:7:a 1"]);
  expect(store.counts.requests - before).toBeLessThan(100);
  for (const watcher of watchers) watcher.close();
});

test("each change arrives once and in order while the group splits and its leaders change", async () => {
  await using own = await startCluster(3, { shards: 8, groups: 1 });
  const keys = keyPerShard(8);
  using all = await started(own.store, {});
  using one = await started(own.store, { key: keys[6]! });
  const after = all.token;
  let isDone = false;
  const counts = Promise.all(
    keys.map(async (key) => {
      let count = 0;
      while (!isDone) count = Number(await own.store.increment(key));
      await own.store.delete(key);
      return count;
    }),
  );
  const valuesOf = async (watcher: Watcher, watched: readonly string[]): Promise<unknown> => {
    let left = watched.length;
    const events = await until(watcher, ({ kind }) => kind === "delete" && --left === 0);
    const byKey = Map.groupBy(events, ({ keyText }) => keyText);
    return watched.map((key) => byKey.get(key)!.map(({ valueText }) => valueText));
  };
  const live = Promise.all([valuesOf(all, keys), valuesOf(one, [keys[6]!])]);
  try {
    for (const at of [4, 2, 6, 7]) {
      await own.store.splitGroup(at);
      await own.store.transferLeader(`n${(at % 3) + 1}`, { shard: at });
    }
  } finally {
    isDone = true;
  }
  const expected = (await counts).map((count) => [
    ...Array.from({ length: count }, (_, n) => String(n + 1)),
    undefined,
  ]);
  expect(await live).toEqual([expected, [expected[6]]]);
  using late = own.store.watch({ after });
  expect(await valuesOf(late, keys)).toEqual(expected);
});
