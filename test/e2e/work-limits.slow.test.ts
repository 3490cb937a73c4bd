/**
 * The limits on the work and memory of a command, on three nodes. `test/generated` covers every command, and
 * `long-steps.slow.test.ts` the default limits on CPU time.
 */
import { describe, expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { costOf } from "../support/watched-command.ts";

const MIB = 1024 * 1024;
const TOO_LONG = /^-ERR the command ran for more than 90\d ms of CPU time/;
const times = (count: number, ...words: string[]): string[] => Array(count).fill(words).flat();
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
const SORTED_SET = numbers(10).map((i) => ["ZADD", "z", ...numbers(10_000).flatMap((n) => [n, `${i}:${n}`])]);
const STREAM = [
  ["XADD", "x", "1-1", "f", "v".repeat(8_000_000)],
  ["XGROUP", "CREATE", "x", "g", "0"],
];
/** 500 million comparisons, and no result that could reach a limit of its size first. */
const DIFFERENCE = ["ZDIFFSTORE", "d", "5000", ...times(5000, "z")];
/** On a slow machine, two seconds of CPU time may outlast the default timeout. */
const LONG_REQUESTS = ["--request-timeout-ms", "60000"];

describe("three nodes", () => {
  const cluster = sharedCluster({
    shards: "default",
    flags: [...LONG_REQUESTS, "--command-cpu-ms", "900", "--script-cpu-ms", "2000"],
  });

  /** A follower, the leader, and the other follower, after the commands have run on an empty database. */
  async function setUp(commands: string[][] = []): Promise<NodeProcess[]> {
    const leader = await cluster().busiestLeader();
    using client = await RespClient.connect(leader.port);
    const replies = await client.pipeline([["FLUSHALL"], ...commands]);
    expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
    return cluster().others(leader).toSpliced(1, 0, leader);
  }

  const terms = async () => (await cluster().status()).shards.map(({ term }) => term);

  test.each<[string, string[][], string[], RegExp]>([
    [
      "MGET",
      [["SET", "s", "v".repeat(8 * MIB)]],
      ["MGET", ...times(500, "s")],
      /^-ERR the replies .* larger/,
    ],
    [
      "XCLAIM",
      STREAM,
      ["XCLAIM", "x", "g", "c", "0", ...times(500, "1-1"), "FORCE"],
      /^-ERR the replies are larger/,
    ],
    [
      "XREADGROUP",
      STREAM,
      ["XREADGROUP", "GROUP", "g", "c", "STREAMS", ...times(500, "x"), ">", ...times(499, "0")],
      /^-ERR .* at most/,
    ],
    [
      "SORT",
      [["RPUSH", "l", ...numbers(20_000)]],
      ["SORT", "l", ...times(20_000, "GET", "#")],
      /^-ERR the (command|replies)/,
    ],
    [
      "SUNIONSTORE",
      [["SADD", "s", ...numbers(10_000)]],
      ["SUNIONSTORE", "d", ...times(5000, "s")],
      /^:10000$/,
    ],
    [
      "SSCAN",
      [["SADD", "s", "a".repeat(MIB)]],
      ["SSCAN", "s", "0", "MATCH", `*${"a".repeat(20_000)}b`],
      TOO_LONG,
    ],
    [
      "KEYS",
      [["MSET", ...numbers(9).flatMap((n) => ["a".repeat(65_000) + n, "v"])]],
      ["KEYS", `*${"a".repeat(30_000)}b`],
      TOO_LONG,
    ],
    [
      "COMMAND DOCS",
      [],
      ["COMMAND", "DOCS", ...times(200_000, "cluster")],
      /^-ERR a command may hold at most/,
    ],
    [
      "PFCOUNT",
      [["PFADD", "p", ...numbers(10_000)]],
      ["PFCOUNT", ...times(100_000, "p")],
      /^:\d+$|^-ERR the command ran/,
    ],
    ["ZDIFFSTORE", SORTED_SET, DIFFERENCE, TOO_LONG],
  ])(
    "%s through a follower stalls no node, and takes bounded memory",
    async (_name, commands, words, expected) => {
      const { reply, stallMs, growthBytes } = await costOf(await setUp(commands), words, "untilReply");
      expect(reply).toMatch(expected);
      expect(stallMs).toBeLessThan(1000);
      expect(growthBytes).toBeLessThan(512 * MIB);
    },
  );

  test.each([
    ["MGET", /^-ERR the replies .* larger/],
    ["EXISTS", /^:300$/],
  ])("%s of a large value in a leaderless keyspace takes bounded memory", async (name, expected) => {
    const store = await cluster().connect();
    const keyspace = `for-${name}`;
    await store.createKeyspace(keyspace, { mode: "quorum" });
    await (await store.keyspace(keyspace)).put("s", new Uint8Array(8 * MIB));
    const nodes = await setUp();
    const { reply, growthBytes } = await costOf(nodes, [name, ...times(300, "s")], "untilReply", 1, keyspace);
    expect(reply).toMatch(expected);
    // Each read leaves a copy of the value as garbage. On a large machine, up to 1 GiB of it gathers before
    // a collection.
    expect(growthBytes).toBeLessThan(1536 * MIB);
  });

  test("a refused transaction or script changes nothing, and its node keeps its leadership and its peers", async () => {
    const [follower] = await setUp(SORTED_SET);
    using client = await RespClient.connect(follower!.port);
    const before = await terms();
    const warnings = () =>
      cluster().nodes.flatMap(({ lines }) => lines.filter((line) => /is down|lost the conn/.test(line)));
    const warnedBefore = warnings();
    expect((await client.pipeline([["MULTI"], ["SET", "a", "1"], DIFFERENCE, ["EXEC"]]))[3]).toMatch(
      TOO_LONG,
    );
    const script = "redis.call('set', 'a', 1) redis.pcall(unpack(ARGV)) return 1";
    expect(await client.call("EVAL", script, "0", ...DIFFERENCE)).toStartWith(
      "-ERR the script ran for more than 2000 ms",
    );
    expect([await client.call("EXISTS", "a", "d"), await terms()]).toEqual([":0", before]);
    expect(warnings()).toEqual(warnedBefore);
  });

  test("a subscriber whose pattern exceeds the limit is disconnected, and the others get the message", async () => {
    const [{ port }] = (await setUp()) as [NodeProcess];
    using slow = await RespClient.connect(port);
    using ordinary = await RespClient.connect(port);
    using publisher = await RespClient.connect(port);
    await slow.call("PSUBSCRIBE", `*${"a".repeat(20_000)}b`);
    await ordinary.call("PSUBSCRIBE", "a*");
    expect(await publisher.call("PUBLISH", "a".repeat(MIB), "news")).toBe(":1");
    expect(await ordinary.next()).toEndWith("news");
    expect(await slow.raw.end()).toBe("");
  });
});

// One node, because a change of leader would restart the reads while their memory is still in use.
test("clients that do not read their unions share a bounded amount of memory", async () => {
  // The bound is a share of the node's memory, which by default depends on the machine.
  const flags = [...LONG_REQUESTS, "--memory-mib", "1024"];
  await withCluster({ nodes: 1, shards: "default", flags }, async ({ nodes: [node] }) => {
    using writer = await RespClient.connect(node!.port);
    for (const n of numbers(40)) expect(await writer.call("SADD", "big", n.padEnd(MIB, "x"))).toBe(":1");
    const clients = await Promise.all(numbers(12).map(() => RespClient.connect(node!.port)));
    const beginnings = await Promise.all(
      clients.map(async ({ raw }) => {
        raw.write("ZUNION 1 big\r\n");
        await raw.until(() => raw.received.length > 0);
        raw.pause();
        return raw.received.toString("latin1", 0, 20).split(/\s/)[0];
      }),
    );
    expect(new Set(beginnings)).toEqual(new Set(["*40", "-TRYAGAIN"]));
    const admitted = clients.filter((_, i) => beginnings[i] === "*40");
    expect(admitted.length).toBeLessThanOrEqual(4);
    for (const client of admitted) {
      client.raw.resume();
      expect((await client.next()).length).toBeGreaterThan(40 * MIB);
    }
    // The memory of a finished read is available again.
    expect(await admitted[0]!.call("ZUNION", "1", "big")).toStartWith("*40");
    for (const client of clients) client.raw.close();
  });
});

test("a script survives a pause of its process that is longer than its limit", () =>
  withCluster(
    { nodes: 1, shards: "default", flags: [...LONG_REQUESTS, "--script-cpu-ms", "1000"] },
    async ({ nodes: [node] }) => {
      using client = await RespClient.connect(node!.port);
      expect(await client.call("EVAL", "while true do end", "0")).toStartWith(
        "-ERR the script ran for more than 1000 ms",
      );
      // The script runs until it sees the clock jump. It compares all consecutive readings, because the
      // pause may come at any point.
      const script = `
        local function now() local time = redis.call('time') return time[1] * 1000 + time[2] / 1000 end
        local after = now()
        repeat local before = after for i = 1, 1e4 do end after = now() until after - before > 1000
        return redis.call('incr', 'n')`;
      await client.call("EVAL", "return 1", "0");
      const idleSeconds = node!.cpuSeconds();
      const reply = client.call("EVAL", script, "0");
      await eventually("the script runs", () => node!.cpuSeconds() > idleSeconds + 0.2);
      node!.pause();
      const resumeAtMs = performance.now() + 1500;
      await eventually("the limit has passed on the clock", () => performance.now() > resumeAtMs);
      node!.resume();
      expect(await reply).toBe(":1");
    },
  ));

test("a long transaction of ordinary commands may exceed the limit of one command", () =>
  withCluster(
    { nodes: 1, shards: "default", flags: ["--command-cpu-ms", "100"] },
    async ({ nodes: [node] }) => {
      using client = await RespClient.connect(node!.port);
      const queued = numbers(30_000).map((n) => ["HSET", "h", n, "v"]);
      expect((await client.pipeline([["MULTI"], ...queued, ["EXEC"]])).at(-1)).toStartWith("*30000\r\n:1");
    },
  ));

test("the first scan after many writes sorts them in time slices", () =>
  withCluster({ nodes: 1, shards: "default" }, async ({ nodes }) => {
    using client = await RespClient.connect(nodes[0]!.port);
    for (const batch of numbers(25))
      await client.call("MSET", ...numbers(10_000).flatMap((n) => [`key:${batch}:${n}`, "v"]));
    const { reply, stallMs } = await costOf(nodes, ["DBSIZE"], "untilReply");
    // A step takes up to 15 ms, and a garbage collection may add 35. Sorting at once takes 100 to 170 ms.
    expect([reply, stallMs < 80 || stallMs]).toEqual([":250000", true]);
  }));
