/** Exports and backups show one moment of the cluster. */
import { expect, spyOn, test } from "bun:test";
import { LOWEST_LEVEL } from "../../protocol/feature-level.ts";
import { shardId } from "../../protocol/ids.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { type ExportOptions, exportFile } from "../../src/migration/export/export.ts";
import { jsonLinesOutput } from "../../src/migration/export/json-lines.ts";
import type { OutputFormat } from "../../src/migration/export/output.ts";
import { RdbOutput } from "../../src/migration/export/rdb-output.ts";
import { savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

interface Line {
  readonly key?: string;
  readonly keyspace?: string;
  readonly value?: unknown;
  readonly library?: string;
  readonly index?: string;
  readonly expiresAtMs?: number;
}

const SHARDS = 4;
const ACCOUNTS = keyPerShard(SHARDS, "account");
const COUNTERS = keyPerShard(SHARDS, "counter");
const TRANSFER = "redis.call('DECRBY', KEYS[1], 7) return redis.call('INCRBY', KEYS[2], 7)";
const LIBRARY = "#!lua name=lib\n-- café\nredis.register_function('f', function() return 1 end)";

async function startCluster(count: number, options: MemoryNodeOptions = {}) {
  const nodes = await startMemoryNodes(count, { shards: SHARDS, ...options });
  const stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(nodes.map(({ node }) => node.stop()))));
  const open = async (login = {}): Promise<Client> =>
    stack.use(
      await connect(nodes.map(({ port }) => `127.0.0.1:${port}`).join(), {
        ...laneTimeouts().client,
        ...login,
      }),
    );
  const kept = (): number => nodes.reduce((sum, { node }) => sum + node.components!.backups.moments.count, 0);
  return { nodes, client: await open(), open, kept, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Runs `meanwhile` once, after the moment is fixed and before the first key is read. */
async function exported(
  client: Client,
  meanwhile?: () => Promise<unknown>,
  options: Partial<ExportOptions> = {},
) {
  const fs = new MemoryFileSystem();
  const job = testJob();
  let pending = meanwhile;
  const format: OutputFormat = (...args) => {
    const output = jsonLinesOutput(...args);
    const write: typeof output.write = (item) => {
      const work = pending?.();
      pending = undefined;
      return work === undefined ? output.write(item) : work.then(() => output.write(item));
    };
    return { ...output, write };
  };
  const all = { path: "/file", format, keyspace: undefined, prefix: undefined, ...options };
  const result = await exportFile({ ...job, env: { ...job.env, fs } }, client, all);
  expect(fs.list("/")).toEqual(["file"]);
  const bytes = Buffer.alloc(result.bytes);
  fs.open("/file", "read").read(bytes, 0, bytes.length, 0);
  const texts = options.format === undefined ? bytes.toString().trim().split("\n") : [];
  const lines: Line[] = texts.slice(1, -1).map((text) => JSON.parse(text));
  const values = new Map(lines.flatMap(({ key, value }) => (key === undefined ? [] : [[key, value]])));
  return { job, result, lines, values };
}

/** One client moves units between groups, and another increments a counter in each group in turn. */
async function startWriters(client: Client): Promise<AsyncDisposable & { rounds(): number }> {
  await client.putMany([
    ...ACCOUNTS.map((key) => [key, "250"] as const),
    ...COUNTERS.map((key) => [key, "0"] as const),
  ]);
  let [isOver, rounds] = [false, 0];
  const transfer = async (from: number): Promise<void> => {
    for (let n = from; !isOver; n++)
      await client.command([
        "EVAL",
        TRANSFER,
        2,
        ACCOUNTS[n % SHARDS]!,
        ACCOUNTS[(n + 1 + (n % 3)) % SHARDS]!,
      ]);
  };
  const count = async (): Promise<void> => {
    for (; !isOver; rounds++) for (const key of COUNTERS) await client.increment(key);
  };
  const writers = Promise.all([transfer(0), transfer(1), transfer(2), count()]);
  return {
    rounds: () => rounds,
    async [Symbol.asyncDispose]() {
      isOver = true;
      await writers;
    },
  };
}

function expectOneMoment(values: ReadonlyMap<string, unknown>): void {
  expect(ACCOUNTS.reduce((sum, key) => sum + Number(values.get(key)), 0)).toBe(1000);
  const counters = COUNTERS.map((key) => Number(values.get(key)));
  expect(counters).toEqual(counters.toSorted((a, b) => b - a));
  expect(counters[0]! - counters.at(-1)!).toBeLessThanOrEqual(1);
}

test.each([
  [1, 1],
  [1, 4],
  [3, 4],
])("sums and counters stay whole under writes, with %d nodes and %d groups", async (count, groups) => {
  await using cluster = await startCluster(count, { groups });
  const { client } = cluster;
  await using writers = await startWriters(await cluster.open());
  const someWrites = (): Promise<unknown> => {
    const goal = writers.rounds() + 2;
    return eventually("the writers go on", () => writers.rounds() >= goal);
  };
  for (let run = 0; run < 3; run++) {
    using store = new TestStore();
    store.beforeWrite(async (_name, writes) => void (writes === 0 && (await someWrites())));
    expectOneMoment(await savedStrings(await takeBackup(client, store)));
    const { values, job } = await exported(client, someWrites);
    expectOneMoment(values);
    expect(job.warnings).toEqual([]);
  }
  expect(cluster.kept()).toBe(0);
});

test("a moment is refused if a group changes although it was held", async () => {
  await using cluster = await startCluster(1);
  const { host } = cluster.nodes[0]!.node.components!;
  for (const replica of host.replicas)
    spyOn(replica, "holdWrites").mockReturnValue({ lastIndex: replica.appliedIndex, release: () => {} });
  const { router } = cluster.nodes[0]!.node.components!;
  const execute = router.execute.bind(router);
  let changes = 0;
  spyOn(router, "execute").mockImplementation((request: ClientRequest, ...rest) => {
    if (request.kind !== "keepMoment" || changes > 0) execute(request, ...rest);
    else void cluster.client.put("late", `${++changes}`).then(() => execute(request, ...rest));
  });
  expect([...(await exported(cluster.client)).values]).toEqual([["late", "1"]]);
});

test("a moment waits for a transaction that one group has applied, and another has not", async () => {
  await using cluster = await startCluster(1);
  const { client, nodes } = cluster;
  const { coordinator, host, router } = nodes[0]!.node.components!;
  await client.putMany([
    ...ACCOUNTS.map((key) => [key, "250"] as const),
    ...COUNTERS.map((key) => [key, "0"] as const),
  ]);
  await client.command(["EVAL", TRANSFER, 2, ACCOUNTS[0]!, ACCOUNTS[3]!]);
  await eventually("the first transfer has finished", () => coordinator.isIdle);
  const { locks } = host.replicas.find((replica) => replica.space?.shards.first === 3)!;
  const write = locks.write.bind(locks);
  const finishes: (() => void)[] = [];
  const delay = spyOn(locks, "write").mockImplementation((request, ...rest) => {
    if (request.kind === "finishBatch") finishes.push(() => write(request, ...rest));
    else write(request, ...rest);
  });
  await client.command(["EVAL", TRANSFER, 2, ACCOUNTS[0]!, ACCOUNTS[3]!]);
  await client.get(ACCOUNTS[0]!);
  // A new coordinator would not know of the batch yet.
  Object.defineProperty(coordinator, "isIdle", { value: true });
  const execute = router.execute.bind(router);
  spyOn(router, "execute").mockImplementation((request: ClientRequest, ...rest) => {
    if (request.kind === "keepMoment" && request.action === "release") {
      delay.mockRestore();
      for (const finish of finishes.splice(0)) finish();
    }
    execute(request, ...rest);
  });
  expectOneMoment((await exported(client)).values);
});

test("an export has the keys, functions, indexes and keyspaces of its moment", async () => {
  await using cluster = await startCluster(1, { groups: 1 });
  const { client } = cluster;
  await client.createKeyspace("orders", { colocated: true });
  await (await client.keyspace("orders")).put("order", "1");
  const fields = Array.from({ length: 6000 }, (_, n) => [`field ${n}`, "v".repeat(200)]);
  await client.command(["HSET", "hash", ...fields.flat()]);
  const elements = Array.from({ length: 20 }, (_, n) => `${n}`.padEnd(1_000_000, "e"));
  for (const element of elements) await client.command(["RPUSH", "list", element]);
  await client.putMany(Array.from({ length: 9000 }, (_, n) => [`{one shard}${n}`, ""]));
  await client.put("expiring", "x", { ttlMs: 3_600_000 });
  const expiresAtMs = await client.expiresAt("expiring");
  await client.command(["FUNCTION", "LOAD", LIBRARY]);
  await client.command(["FT.CREATE", "notes", "PREFIX", 1, "note:", "SCHEMA", "text", "TEXT"]);
  await client.command(["FT.ALTER", "notes", "SCHEMA", "ADD", "n", "NUMERIC"]);

  const { lines, result, job } = await exported(client, async () => {
    await client.command(["LPUSH", "list", "new"]);
    await client.command(["FLUSHDB"]);
    await client.command(["FUNCTION", "FLUSH"]);
    await client.dropKeyspace("orders");
    await client.put("new", "x");
    await client.splitGroup(2);
    // The snapshot's data now exists only in tables.
    await cluster.nodes[0]!.node.components!.engine.flush();
  });
  const partsOf = (name: string) =>
    lines.flatMap(({ key, value }) => (key === name ? (value as unknown[]) : []));
  expect([result.keys, job.warnings]).toEqual([9004, []]);
  expect(new Set(lines.flatMap(({ key }) => key ?? [])).size).toBe(9004);
  expect(partsOf("hash").toSorted()).toEqual(fields.toSorted());
  expect(Bun.deepEquals(partsOf("list"), elements)).toBe(true);
  expect(lines.filter(({ key }) => key === undefined || key === "order" || key === "expiring")).toMatchObject(
    [
      { library: LIBRARY },
      { key: "expiring", expiresAtMs },
      { index: "notes", args: ["PREFIX", "1", "note:", "SCHEMA", "text", "TEXT"], added: [["n", "NUMERIC"]] },
      { keyspace: "orders" },
      { keyspace: "orders", key: "order" },
    ],
  );
});

test("an export leaves out what had expired at its moment, and keeps what expires later", async () => {
  let aheadMs = 0;
  const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + aheadMs });
  await using cluster = await startCluster(1, { clock });
  const { client } = cluster;
  for (const replica of cluster.nodes[0]!.node.components!.host.replicas)
    spyOn(replica.cleanup, "propose").mockImplementation(() => {});
  await client.put("early", "x", { ttlMs: 20_000 });
  await client.put("late", "x", { ttlMs: 40_000 });
  await client.command(["HSET", "hash", "early", 1, "kept", 2]);
  await client.command(["HPEXPIRE", "hash", 20_000, "FIELDS", 1, "early"]);
  aheadMs = 30_000;
  const { values } = await exported(client, async () => {
    aheadMs = 50_000;
    await eventually("the key expires", async () => !(await client.exists("late")));
  });
  expect(Object.fromEntries(values)).toEqual({ late: "x", hash: [["kept", "2"]] });
});

test("an export works on a full disk", async () => {
  await using cluster = await startCluster(1, { timings: { tickMs: 5, requestTimeoutMs: 5000 } });
  const { client } = cluster;
  const { fs, log } = cluster.nodes[0]!;
  await client.putMany(ACCOUNTS.map((key) => [key, "250"]));
  await client.command(["EVAL", TRANSFER, 2, ACCOUNTS[0]!, ACCOUNTS[3]!]);
  await eventually("the transfer has finished", () => cluster.nodes[0]!.node.components!.coordinator.isIdle);
  fs.capacityBytes = fs.usedBytes;
  const waiting = client.put("filler", "x".repeat(1024 * 1024)).catch(() => {});
  await eventually("a full disk", () => log.lines.join().includes("is full"));
  try {
    const { values } = await exported(client);
    expect(ACCOUNTS.map((key) => values.get(key))).toEqual(["243", "250", "250", "257"]);
  } finally {
    fs.capacityBytes = Number.POSITIVE_INFINITY;
    await waiting;
  }
});

test("an export keeps its moment if the leaders change", async () => {
  await using cluster = await startCluster(3, { groups: 1 });
  const { client } = cluster;
  await client.putMany(ACCOUNTS.map((key) => [key, "old"]));
  const { values, job } = await exported(client, async () => {
    const { leader } = (await client.topology()).shards[0]!;
    await client.transferLeader(leader === "n1" ? "n2" : "n1");
    await client.batch(ACCOUNTS.map((key) => [key, "new"]));
  });
  expect([[...values.values()], job.warnings]).toEqual([ACCOUNTS.map(() => "old"), []]);
});

test("an export starts again if a node loses its snapshots", async () => {
  await using cluster = await startCluster(3);
  const { client, nodes } = cluster;
  await client.putMany(ACCOUNTS.map((key) => [key, "old"]));
  const { values, job, lines } = await exported(client, async () => {
    await client.batch(ACCOUNTS.map((key) => [key, "new"]));
    const keeper = nodes.find(({ node }) => node.components!.host.replicaOf(shardId(3))!.isLeader)!;
    keeper.node.components!.backups.closeSnapshots();
  });
  expect([lines.length, ...new Set(values.values())]).toEqual([SHARDS, "new"]);
  expect(job.warnings).toEqual([expect.stringContaining("starting the export again")]);
});

test("a limited user exports what it may read, through any node", async () => {
  await using cluster = await startCluster(3, { secrets: () => ["s".repeat(32)] });
  const { client, nodes } = cluster;
  await client.createKeyspace("secret");
  await (await client.keyspace("secret")).put("app:secret", "x");
  await client.putMany([
    ["app:a", "1"],
    ["other", "2"],
    ["a:public", "3"],
    ["write:only", "4"],
  ]);
  await client.command(["HSET", "app:hash", "f", "v"]);
  await client.command(["SADD", "app:set", "m"]);
  await client.command(["HSET", "other hash", ...Array.from({ length: 2000 }, (_, n) => `hidden ${n}`)]);
  await client.put("app:expiring", "x", { ttlMs: 3_600_000 });
  await client.command(["FUNCTION", "LOAD", LIBRARY]);
  for (const name of ["app", "other"])
    await client.command(["FT.CREATE", name, "PREFIX", 1, `${name}:`, "SCHEMA", "f", "TAG"]);
  const rules = ["~app:*", "%R~*:public", "%W~write:*", "+scan", "+get", "+hgetall", "+ft._list", "+ft.info"];
  await client.setUser("app", ["on", ">secret", "keyspace=default", ...rules]);
  await eventually("all nodes know the user", () =>
    nodes.every(({ node }) => node.components!.membership.metadata.users.some(({ name }) => name === "app")),
  );
  for (const { port } of nodes) {
    const limited = await cluster.open({ user: "app", password: "secret" });
    const runner = Client.runnerOf(limited);
    const run = runner.run.bind(runner);
    runner.run = (request, answer) => run(request, answer, { address: `127.0.0.1:${port}` });
    const { lines, job } = await exported(limited);
    expect(lines.flatMap((line) => line.key ?? line.index ?? line.library ?? []).sort()).toEqual([
      "a:public",
      "app",
      "app:a",
      "app:hash",
    ]);
    expect(job.warnings.toSorted()).toEqual([
      expect.stringContaining("skipped in keyspace default: the search indexes that"),
      expect.stringContaining("skipped in keyspace default: the user may read only some keys"),
      'skipped key "app:expiring": the user has no permission for pttl',
      'skipped key "app:set": the user has no permission for sscan',
      expect.stringMatching(/^skipped keyspace secret: .*no access to keyspace secret/),
      expect.stringContaining("the function libraries"),
    ]);
    const own = await exported(limited, undefined, { keyspace: "default", prefix: utf8("app:a") });
    expect([[...own.values.keys()], own.job.warnings]).toEqual([["app:a"], []]);
  }
});

test("what an RDB file cannot hold is an omission, and a leaderless keyspace is named", async () => {
  await using cluster = await startCluster(1);
  const { client } = cluster;
  await client.createKeyspace("carts", { mode: "quorum" });
  await (await client.keyspace("carts")).put("cart", "tea");
  await client.command(["FT.CREATE", "notes", "SCHEMA", "text", "TEXT"]);
  const json = await exported(client);
  expect([json.result.leaderless, json.values.get("cart"), json.job.warnings]).toEqual([
    ["carts"],
    "tea",
    [],
  ]);
  const { omissions } = (await exported(client, undefined, { format: (...args) => new RdbOutput(...args) }))
    .job;
  expect([omissions.count("keyspaces"), omissions.count("indexes"), omissions.count()]).toEqual([1, 1, 2]);
});

test("an export is refused until all nodes can fix a moment", async () => {
  await using cluster = await startCluster(1);
  const { handler } = cluster.nodes[0]!;
  handler.topology = { ...(await handler.ownTopology()), featureLevel: LOWEST_LEVEL.level };
  await expect(exported(cluster.client)).rejects.toThrow("on all nodes");
});

test("an export names the keys whose siblings one line cannot hold", async () => {
  await using cluster = await startCluster(1);
  await cluster.client.createKeyspace("carts", { mode: "quorum", conflicts: "siblings" });
  const carts = await cluster.client.keyspace("carts");
  const expiresAtMs = Date.now() + 3_600_000;
  const deadlines = {
    none: [],
    same: [expiresAtMs, expiresAtMs],
    older: [expiresAtMs],
    newer: [undefined, expiresAtMs],
  };
  for (const [key, ofKey] of Object.entries(deadlines))
    for (const at of [0, 1]) await carts.put(key, `value ${at}`, { expiresAtMs: ofKey[at] });
  const { job, values } = await exported(cluster.client);
  expect(values.size).toBe(4);
  const problems = job.omissions.json().problems.map(({ kind, key }) => `${kind} ${key}`);
  expect(problems.sort()).toEqual(["altered newer", "altered older"]);
});
