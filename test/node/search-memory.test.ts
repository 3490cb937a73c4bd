import { expect, spyOn, test } from "bun:test";
import { systemClock } from "../../src/env/system-clock.ts";
import { MemoryAccount } from "../../src/memory/memory-account.ts";
import { USE } from "../../src/memory/uses.ts";
import { OpenSearch } from "../../src/replica/search/open-search.ts";
import { keyIn } from "../sim/world/several-groups.ts";
import { eventually } from "../support/eventually.ts";
import { IDLE_HOLDER } from "../support/memory-account.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

test("the builds of a node come to rest if its indexes do not fit into memory", async () => {
  const indexMemory = { ownBytes: 256 * 1024, bytesMax: 256 * 1024 };
  const nodes = await startMemoryNodes(3, { shards: 4, groups: 4, indexMemory, timings: { tickMs: 100 } });
  try {
    using redis = await SearchClient.connect(nodes[0]!.port);
    const tags = (n: number) => Array.from({ length: 8 }, (_, at) => `${n}-${at}`).join(",");
    await redis.runAll(Array.from({ length: 4000 }, (_, n) => ["HSET", `k${n}`, "tags", tags(n)]));
    await redis.run("FT.CREATE all SCHEMA tags TAG");
    expect(await redis.search("all", "*", "LIMIT 0 0")).toEqual(["4000"]);
    const statuses = () => nodes.map(({ node }) => node.components!.searches.indexes.status);
    await eventually("no node builds", () => statuses().every((status) => status?.building === 0));
  } finally {
    await Promise.all(nodes.map(({ node }) => node.stop()));
  }
});

test("the cursors of one user leave memory for those of others", async () => {
  const accountBytes = 4 * 1024 * 1024;
  const [first] = await startMemoryNodes(1, { secrets: () => ["s".repeat(32)], server: { accountBytes } });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => first!.node.stop());
  using owner = await SearchClient.connect(first!.port);
  await owner.run("FT.CREATE all SCHEMA n NUMERIC");
  const text = "x".repeat(20_000);
  await owner.runAll(Array.from({ length: 30 }, (_, n) => ["HSET", `k${n}`, "n", `${n}`, "text", text]));
  await owner.run("ACL SETUSER guest on >a-long-password +@read ~*");
  using guest = await SearchClient.connect(first!.port);
  await guest.run("AUTH guest a-long-password");
  const open = (rows: number) => `FT.AGGREGATE all * LOAD 1 text LIMIT 0 ${rows} WITHCURSOR COUNT 1`;
  const ids: string[] = [];
  const fill = async () => {
    while (ids.length < accountBytes / text.length) ids.push(((await guest.run(open(2))) as string[])[1]!);
  };
  await expect(fill()).rejects.toThrow("the cursors of this user");
  await owner.run(open(30));
  for (const id of ids) await guest.run(`FT.CURSOR DEL all ${id}`);
  await guest.run(open(30));
});

test("a search is cancelled if its client leaves while the node is short of memory", async () => {
  using opened = spyOn(MemoryAccount.prototype, "open");
  const clock = systemClock();
  const realMs = clock.nowMs.bind(clock);
  let skippedMs = 0;
  clock.nowMs = () => realMs() + skippedMs;
  const [first] = await startMemoryNodes(1, { clock, server: { accountBytes: 4 * 1024 * 1024 } });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => first!.node.stop());
  using redis = await SearchClient.connect(first!.port);
  await redis.run("FT.CREATE all SCHEMA n NUMERIC");
  await redis.runAll(Array.from({ length: 6000 }, (_, n) => ["HSET", `k${n}`, "n", `${n}`]));
  const account = opened.mock.contexts.at(-1) as MemoryAccount;
  const borrower = account.open(IDLE_HOLDER);
  borrower.add(USE.requests, account.maxBytes);
  await new Promise<void>((resume) => borrower.request(account.maxBytes, resume));
  const reply = redis.run("FT.AGGREGATE all * GROUPBY 1 @n");
  await eventually("the search waits", () => account.waiting > 0);
  redis.client.raw.shutdown();
  await eventually("the node notices that", () =>
    opened.mock.calls.some(([holder]) => "hasLeft" in holder && holder.hasLeft),
  );
  // A shorter search is never cancelled.
  skippedMs = 500;
  borrower.repay();
  await expect(reply).rejects.toThrow("cancelled");
});

test("the groups of an aggregation have a limit of their own, above that of a reply", async () => {
  const MIB = 1024 * 1024;
  const server = { accountBytes: 16 * MIB, heldBytesMax: 4 * MIB, gatherBytesMax: MIB, replyBytesPause: MIB };
  const [first] = await startMemoryNodes(1, { server });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => first!.node.stop());
  using redis = await SearchClient.connect(first!.port);
  await redis.run("FT.CREATE all SCHEMA n NUMERIC");
  const buyersOf = (n: number) => Array.from({ length: 100 }, (_, at) => (at === 0 ? "best" : `${n}-${at}`));
  await redis.runAll(
    Array.from({ length: 500 }, (_, n) => ["HSET", `k${n}`, "n", `${n}`, "b", `${buyersOf(n)}`]),
  );
  const count = (query: string, rest: string) =>
    redis.run(
      "FT.AGGREGATE all",
      query,
      ...`LOAD 1 b APPLY split(@b) AS b GROUPBY 1 @b REDUCE COUNT 0 AS c${rest}`.split(" "),
    );
  const top = " SORTBY 2 @c DESC MAX 1";
  await expect(count("*", top)).rejects.toThrow(`groups of an aggregation may take at most ${8 * MIB} bytes`);
  await expect(count("@n:[1 300]", "")).rejects.toThrow(`would be larger than ${MIB} bytes`);
  expect(await count("@n:[1 300]", top)).toEqual(["29701", ["b", "best", "c", "300"]]);
  const info = String(await redis.run("INFO memory"));
  for (const use of ["replies", "paused_reads"])
    expect(Number(new RegExp(`_${use}:(\\d+)`).exec(info)![1])).toBeLessThan(64 * 1024);
});

/**
 * A node with four Raft groups, whose documents all differ in `n`. The first group has `firstCount` of them.
 */
async function startGroups(server: object, firstCount: number, count: number) {
  const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 4, server }))[0]!;
  const redis = await SearchClient.connect(port);
  await redis.run("FT.CREATE all SCHEMA n NUMERIC");
  const keyOf = (n: number) => keyIn(n < firstCount ? 0 : 1 + (n % 3), `k${n}`);
  await redis.runAll(Array.from({ length: count }, (_, n) => ["HSET", keyOf(n), "n", `${n}`, "v", "1"]));
  const stop = (): Promise<void> => {
    redis[Symbol.dispose]();
    return node.stop();
  };
  return { redis, port, searches: node.components!.searches, [Symbol.asyncDispose]: stop };
}

test("Raft groups work ahead only after one has sent little", async () => {
  await using large = await startGroups({}, 5000, 20_000);
  await large.redis.run("FT.AGGREGATE all * GROUPBY 1 @n REDUCE SUM 1 @n LIMIT 0 1");
  expect(large.searches.begun).toBe(4);
});

test("a failed aggregation closes the searches that work ahead", async () => {
  await using started = await startGroups({}, 1, 12_000);
  await started.redis.run(`HSET ${keyIn(1, "k3")} v word`);
  using opened = spyOn(OpenSearch.prototype, "serve");
  using closed = spyOn(OpenSearch.prototype, "close");
  using _ = spyOn(started.searches, "maintain").mockImplementation(() => {});
  const command = "FT.AGGREGATE all * LOAD 1 v APPLY @v+1 AS x GROUPBY 1 @n REDUCE SUM 1 @x LIMIT 0 1";
  await expect(started.redis.run(command)).rejects.toThrow("word");
  // This search ends after the first requests of the others.
  await started.redis.run("FT.AGGREGATE all * LOAD 1 v GROUPBY 1 @v");
  await eventually(
    "no search is open",
    () => new Set(opened.mock.contexts).size === closed.mock.calls.length,
  );
});

test("groups that grow without a response from a leader cannot overfill the account", async () => {
  const MIB = 1024 * 1024;
  await using started = await startGroups({ accountBytes: 4 * MIB, heldBytesMax: 8 * MIB }, 1, 4);
  const list = `split('${Array.from({ length: 64 }, (_, at) => at)}')`;
  const command = `FT.AGGREGATE all * GROUPBY 1 @n APPLY ${list} AS a APPLY ${list} AS b GROUPBY 3 @n @a @b LIMIT 0 1`;
  await started.redis.run(command);
  using opened = spyOn(MemoryAccount.prototype, "open");
  using other = await SearchClient.connect(started.port);
  await other.run("PING");
  (opened.mock.contexts.at(-1) as MemoryAccount).open(IDLE_HOLDER).add(USE.requests, 13 * MIB);
  await expect(started.redis.run(command)).rejects.toThrow("other commands hold too much");
});

test("a sort by large values holds only the rows up to its page", async () => {
  await using started = await startGroups({ gatherBytesMax: 4 * 1024 * 1024 }, 1, 1);
  const largeValue = (n: number) => String(n).padStart(3, "0").padEnd(40_000, "x");
  await started.redis.runAll(
    Array.from({ length: 200 }, (_, n) => ["HSET", keyIn(n % 4, `k${n}`), "v", largeValue(n)]),
  );
  const [, row] = (await started.redis.run(
    "FT.AGGREGATE all * LOAD 1 v SORTBY 1 @v LIMIT 40 1",
  )) as string[][];
  expect(row![1]).toBe(largeValue(40));
});
