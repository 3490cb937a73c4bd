/**
 * The work and the result of a step do not depend on the groups of its keys, or on the other commands of its
 * connection.
 */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { FetchedKeys } from "../../src/coordinator/fetched-keys.ts";
import { Runs } from "../../src/coordinator/runs.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { Participant } from "../../src/replica/locks/participant.ts";
import { ReplicaHost } from "../../src/replica/replica-host.ts";
import { GroupData } from "../../src/replica/state/group-data.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SHARDS = 4;
/** One key for each group. */
const [A, B, C, D] = keyPerShard(SHARDS) as [string, string, string, string];
const MIB = 1024 * 1024;
/** No request times out on a busy machine. */
const TIMINGS = { requestTimeoutMs: 100_000 };
const CHAIN = "local key = ARGV[1] while key do key = redis.call('get', key) end";

let nodes: MemoryNode[] = [];

afterEach(async () => {
  await Promise.all(nodes.splice(0).map(({ node }) => node.stop()));
  mock.restore();
});

async function start(options: MemoryNodeOptions = {}): Promise<RespClient> {
  nodes = await startMemoryNodes(1, { shards: SHARDS, groups: SHARDS, timings: TIMINGS, ...options });
  return await RespClient.connect(nodes[0]!.port);
}

const range = <Item>(length: number, item: (i: number) => Item): Item[] =>
  Array.from({ length }, (_, i) => item(i));

/** Counts the keys that the coordinator locks, their watch tokens, and the bytes that it fetches. */
function countLocks(): { keysByBatch: Map<FetchedKeys, number>; tokens: number; bytes: number } {
  const counts = { keysByBatch: new Map<FetchedKeys, number>(), tokens: 0, bytes: 0 };
  const { add } = FetchedKeys.prototype;
  const { lock } = Participant.prototype;
  spyOn(FetchedKeys.prototype, "add").mockImplementation(function (this: FetchedKeys, need, found) {
    counts.keysByBatch.set(this, (counts.keysByBatch.get(this) ?? 0) + 1);
    if ("tokens" in need) counts.tokens += need.tokens.length;
    add.call(this, need, found);
  });
  spyOn(Participant.prototype, "lock").mockImplementation(function (this: Participant, ...args) {
    const response = lock.apply(this, args);
    if (response.kind === "value") counts.bytes += response.value!.length;
    return response;
  });
  return counts;
}

test("a batch of pipelined MSET commands locks only as many keys as its log record holds", async () => {
  using client = await start();
  const counts = countLocks();
  const commands = range(400, (i) => ["MSET", ...range(100, (j) => [`key:${i}:${j}`, "v"]).flat()]);
  expect(new Set(await client.pipeline(commands))).toEqual(new Set(["+OK"]));
  expect(Math.max(...counts.keysByBatch.values())).toBeLessThan(7000);
});

test("a step with too many keys for a replicated coordinator locks nothing, and fails alone", async () => {
  const clock = systemClock();
  nodes = await startMemoryNodes(3, {
    shards: SHARDS,
    groups: SHARDS,
    clock,
    timings: { requestTimeoutMs: 5000 },
  });
  using client = await RespClient.connect(nodes[0]!.port);
  expect(await client.call("MSET", A, "1", B, "1")).toBe("+OK");
  // The limit depends on the request timeout, so that keeps its default, and the clock stops instead.
  using _stopped = spyOn(clock, "nowMs").mockReturnValue(clock.nowMs());
  const counts = countLocks();
  const replies = await client.pipeline([
    ["MSETNX", C, "1", D, "1"],
    ["MULTI"],
    ["FLUSHDB"],
    ["MSETNX", ...range(131_073, (i) => [`many:${i}`, "v"]).flat()],
    ["EXEC"],
    ["MSETNX", "many:0", "1", "many:1", "1"],
  ]);
  expect([replies[0], ...replies.slice(-2)]).toEqual([
    ":1",
    expect.stringContaining("may name at most 131072 keys"),
    ":1",
  ]);
  expect(Math.max(...counts.keysByBatch.values())).toBeLessThanOrEqual(4);
});

test("a replica sends heartbeats while it applies a large step", async () => {
  using client = await start({ timings: { ...TIMINGS, commandCpuMs: 40_000 } });
  const { apply } = GroupData.prototype;
  let applied = 0;
  let mostApplied = 0;
  spyOn(GroupData.prototype, "apply").mockImplementation(function (this: GroupData, mutation) {
    mostApplied = Math.max(mostApplied, ++applied);
    apply.call(this, mutation);
  });
  spyOn(ReplicaHost.prototype, "keepAlive").mockImplementation(() => {
    applied = 0;
  });
  expect(await client.call("MSETNX", ...range(20_000, (i) => [`many:${i}`, "v"]).flat())).toBe(":1");
  expect(await client.call("DBSIZE")).toBe(":20000");
  expect(mostApplied).toBeWithin(1, 2000);
});

test("a key that is watched repeatedly keeps its first token", async () => {
  using client = await start();
  const counts = countLocks();
  const transaction = [["MULTI"], ["INCR", A], ["INCR", B], ["EXEC"]];
  await client.pipeline(range(500, () => ["WATCH", A]));
  expect((await client.pipeline(transaction)).at(-1)).toBe("*2\r\n:1\r\n:1");
  expect(counts.tokens).toBe(1);
  const changed = [["WATCH", A], ["INCR", A], ["WATCH", A], ...transaction];
  expect((await client.pipeline(changed)).at(-1)).toBe("*-1");
});

test("a blind write fetches no old values, and a script gets the values that it reads", async () => {
  using client = await start();
  const keys = range(80, (i) => `large:${i}`);
  const fill = async (): Promise<void> => {
    for (const key of keys) expect(await client.call("SET", key, "x".repeat(MIB))).toBe("+OK");
  };
  await fill();
  const lengths = "local n = 0 for i = 1, #KEYS do n = n + #redis.call('get', KEYS[i]) end return n";
  expect(await client.call("EVAL", lengths, "50", ...keys.slice(0, 50))).toBe(`:${50 * MIB}`);
  const counts = countLocks();
  expect((await client.pipeline([["MULTI"], ["EXISTS", ...keys], ["EXEC"]])).at(-1)).toBe("*1\r\n:80");
  expect(await client.call("MSET", ...keys.flatMap((key) => [key, "new"]))).toBe("+OK");
  expect(counts.bytes).toBeLessThan(MIB);
  await fill();
  expect(await client.call("EVAL", "return redis.call('del', unpack(ARGV))", "0", ...keys)).toBe(":80");
});

test("a transaction of one group keeps its limits behind a step across groups", async () => {
  using client = await start();
  for (const key of ["{t}a", "{t}b"]) await client.call("SET", key, "x".repeat(7 * MIB));
  const across = [["MULTI"], ["INCR", A], ["INCR", B], ["EXEC"]];
  const large = [["MULTI"], ["GET", "{t}a"], ["GET", "{t}b"], ["EXEC"]];
  const replies = await client.pipeline([...across, ...large, ...across]);
  expect(replies[7]!.slice(0, 12)).toBe(`*2\r\n$${7 * MIB}`);
  expect(replies[11]).toBe("*2\r\n:2\r\n:2");
});

test("a script that runs again reads the same time", async () => {
  const clock = systemClock();
  using client = await start({ clock });
  const wallMs = clock.wallMs.bind(clock);
  const { add } = Runs.prototype;
  let runs = 0;
  await client.call("MSET", ...range(1000, (i) => [`ms:${i}`, "0"]).flat());
  spyOn(clock, "wallMs").mockImplementation(() => wallMs() + runs);
  spyOn(Runs.prototype, "add").mockImplementation(function (this: Runs, ...args) {
    runs++;
    return add.apply(this, args);
  });
  const script = "return redis.call('incr', 'ms:' .. math.floor(redis.call('time')[2] / 1000))";
  expect(await client.call("EVAL", script, "2", A, B)).toBe(":1");
  expect(runs).toBe(2);
});

test("a step with a long search for its keys lets others pass, and fails alone", async () => {
  const clock = systemClock();
  using client = await start({ clock });
  await client.call("MSET", ...range(100, (i) => [`link:${i}`, `link:${i + 1}`]).flat());
  using searcher = await RespClient.connect(nodes[0]!.port);
  // Each run takes a twentieth of the request timeout, so a search ends after ten.
  const nowMs = clock.nowMs.bind(clock);
  const { add } = Runs.prototype;
  let slowRuns = 0;
  let slowRunsBeforeWrite = Number.POSITIVE_INFINITY;
  let write: Promise<string> | undefined;
  let workedMs = 0;
  spyOn(clock, "nowMs").mockImplementation(() => nowMs() + workedMs);
  spyOn(Runs.prototype, "add").mockImplementation(function (this: Runs, ...args) {
    const isAdded = add.apply(this, args);
    if (this.list.at(-1)!.misses.guesses.size > 0) slowRuns++;
    else if (this.mutations.length === 2) slowRunsBeforeWrite = slowRuns;
    // Like a real script, the run keeps the node alive. A jump of the clock alone would count as a stall.
    while (workedMs < (slowRuns * TIMINGS.requestTimeoutMs) / 20) {
      workedMs += 100;
      nodes[0]!.node.components!.host.keepAlive();
    }
    write ??= client.call("MSETNX", C, "1", D, "1");
    return isAdded;
  });
  expect(await searcher.call("EVAL", CHAIN, "2", A, B, "link:0")).toContain("must find its keys");
  expect(await write).toBe(":1");
  expect(slowRunsBeforeWrite).toBeLessThan(8);
  expect(slowRuns).toBeLessThanOrEqual(10);
});

test("a script deletes 50,000 undeclared keys", async () => {
  using client = await start();
  await client.pipeline(range(50, (i) => ["MSET", ...range(1000, (j) => [`c:${1000 * i + j}`, "v"]).flat()]));
  const script = "local n = 0 for i = 0, 49999 do n = n + redis.call('del', 'c:' .. i) end return n";
  expect(await client.call("EVAL", script, "0")).toBe(":50000");
});

test.each([
  ["one group", A],
  ["two groups", B],
])("a transaction in %s is rolled back at its limit of CPU time", async (_name, other) => {
  using client = await start({ timings: { ...TIMINGS, transactionCpuMs: 100 } });
  const loops = range(5000, () => ["EVAL", "for i = 1, 50000 do end", "0"]);
  const replies = await client.pipeline([
    ["MULTI"],
    ["SET", A, "1"],
    ["SET", other, "1"],
    ...loops,
    ["EXEC"],
  ]);
  expect(replies.at(-1)).toMatch(/^-ERR the transaction ran for more than 100 ms .* --transaction-cpu-ms$/);
  expect(await client.call("EXISTS", A, other)).toBe(":0");
});
