/** A run that is discarded because it needs the disk leaves nothing behind, and wastes little time. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { pipelineOf } from "../../protocol/client/local-pipeline.ts";
import type { Clock } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { RedisRunner } from "../../src/redis/runner/runner.ts";
import { eventually } from "../support/eventually.ts";
import { type ColdNode, startColdNodes } from "../support/server/cold-node.ts";
import type { HeldRequest } from "../support/server/interceptor.ts";
import type { MemoryNodeOptions } from "../support/server/memory-node.ts";
import { pushableClock } from "../support/server/pushable-clock.ts";
import { RespClient } from "../support/server/resp-client.ts";

const listOf = <Item>(length: number, item: (i: number) => Item): Item[] =>
  Array.from({ length }, (_, i) => item(i));
const KEYS = listOf(300, (i) => `key${i}`);
const PADDING = "x".repeat(100);
const LONG = "x".repeat(17_000);

let node: ColdNode;
const clients: RespClient[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.raw.close();
  node.resume();
  await node.memory.node.stop();
});

async function connect(): Promise<RespClient> {
  clients.push(await RespClient.connect(node.memory.port));
  return clients.at(-1)!;
}

/** Starts a node that has `KEYS` and the results of `commands` on its disk. */
async function start(commands: string[][] = [], options: MemoryNodeOptions = {}): Promise<RespClient> {
  [node] = (await startColdNodes(1, { pageCacheBytes: 1, ...options })) as [ColdNode];
  const client = await connect();
  await client.pipeline([...KEYS.map((key) => ["SET", key, PADDING]), ...commands]);
  await node.chill();
  return client;
}

const hasClients = (client: RespClient, line: string): Promise<unknown> =>
  eventually(line, async () => (await client.call("INFO", "clients")).includes(`${line}\r`));

/**
 * Runs a transaction that reaches the leader in one request with an earlier write. It has a long reply, and
 * more misses than one run tolerates. Returns the end of its reply.
 */
async function crowded(client: RespClient, before: string[][], after: string[][]): Promise<string> {
  const { handler } = node.memory;
  const observer = await connect();
  const block = [["GET", "long"], ...before, ...KEYS.slice(0, 150).map((key) => ["STRLEN", key]), ...after];
  const held: HeldRequest[] = [];
  handler.held = held;
  const first = client.call("SET", "x", "1");
  await eventually("a write is in flight", () => held.length > 0);
  const commands = [["SET", "y", "1"], ["MULTI"], ...block, ["EXEC"]];
  client.raw.write(commands.map((args) => `${args.join(" ")}\r\n`).join(""));
  await eventually("EXEC is queued", async () =>
    (await observer.call("CLIENT", "LIST")).includes("cmd=exec"),
  );
  handler.held = undefined;
  for (const request of held) handler.release(request);
  let reply = await first;
  for (const _ of commands) reply = await client.next();
  return reply.slice(-1000);
}

test("no write of a cold transaction takes effect before the transaction", async () => {
  const client = await start();
  await client.pipeline([
    ["HSET", "h", "a", "1", "b", "2", "keep", "3"],
    ["SET", "long", LONG],
  ]);
  const reply = await crowded(client, [["HLEN", "h"]], [["HDEL", "h", "a", "b"]]);
  expect(reply).toMatch(/x\r\n:3\r\n(:100\r\n){150}:2$/);
});

test("a cold transaction does not change its own watched key", async () => {
  const client = await start();
  await client.pipeline([
    ["SET", "long", LONG],
    ["WATCH", "s"],
  ]);
  const reply = await crowded(
    client,
    [],
    [
      ["SADD", "s", "p", "q"],
      ["INCR", "n"],
    ],
  );
  expect(reply).toEndWith(":100\r\n:2\r\n:1");
});

test("a read-only function with a long reply behind a write counts once", async () => {
  const code = `#!lua name=library\nlocal calls = 0 redis.register_function{function_name = 'f', flags = {'no-writes'},
    callback = function(keys) calls = calls + 1 return {redis.call('get', keys[1]), calls} end}`;
  [node] = (await startColdNodes(1)) as [ColdNode];
  const client = await connect();
  const call = ["FCALL_RO", "f", "1", "long"];
  await client.pipeline([["FUNCTION", "LOAD", code], ["SET", "long", LONG], call]);
  expect((await client.pipeline([["APPEND", "long", "y"], call]))[1]!.slice(-5)).toBe("y\r\n:2");
});

const MEMBERS = listOf(20_000, (i) => `${i}${PADDING}`);

test.each([
  ["SRANDMEMBER", 1],
  ["SRANDMEMBER", 50],
  ["SPOP", 1],
  ["SPOP", 50],
])("%s in pipelines of %d does not prefer cached members", async (name, depth) => {
  const client = await start([["SADD", "set", ...MEMBERS]]);
  const picked: string[] = [];
  let cached = new Set<string>();
  while (picked.length < 800) {
    if (picked.length % 200 === 0) {
      node.dropPageCache();
      cached = new Set((await client.call("SSCAN", "set", "0", "COUNT", "5000")).split("\r\n"));
    }
    const replies = await client.pipeline(listOf(depth, () => [name, "set"]));
    for (const reply of replies) picked.push(cached.has(reply.split("\r\n")[1]!) ? "cached" : "cold");
  }
  // A quarter of the members are cached. The bounds are six standard deviations from the mean.
  expect(picked.filter((kind) => kind === "cached").length).toBeWithin(127, 280);
});

const LONG_SCRIPT = `local n = 0 for i = 1, 1e7 do n = n + i % 7 end
  for i = 1, 20 do n = redis.call('strlen', 'key' .. 10 * i) end return n`;
const IDS = listOf(60_000, (i) => `${i}`);

test.each([
  ["script", ["EVAL", LONG_SCRIPT, "0"], ":100"],
  ["read-only script", ["EVAL_RO", LONG_SCRIPT, "0"], ":100"],
  ["SORT", ["SORT", "ids", "LIMIT", "100", "200", "GET", "key*"], "*200"],
])("a long %s on a few cold keys runs at most three times", async (_name, command, reply) => {
  const client = await start([], { clock: systemClock(), timings: { tickMs: 5, requestTimeoutMs: 60_000 } });
  await client.pipeline([
    ["RPUSH", "ids", ...IDS],
    ["EVAL", "return 1", "0"],
  ]);
  using runs = spyOn(RedisRunner.prototype, "run");
  expect(await client.call(...command)).toStartWith(reply);
  expect(runs.mock.calls.length).toBeWithin(2, 4);
});

const UNION = ["ZUNION", "1", "z"];
/** Ways in which a node never asks for the second part of a reply. */
const ABANDONED: Readonly<Record<string, (client: RespClient, round: number) => Promise<unknown>>> = {
  "follows a cold read": (client, round) => client.pipeline([["GET", KEYS[30 * round]!], UNION]),
  "is not wanted": async (client) => {
    client.raw.write(`CLIENT REPLY SKIP\r\n${UNION.join(" ")}\r\n`);
    await client.call("SET", "z:after", "1");
    await client.call("ZCARD", "z");
  },
  "loses its client": async (client, round) => {
    const leaving = await connect();
    node.stall();
    leaving.raw.write(`CLIENT SETNAME leaving\r\nAPPEND ${KEYS[30 * round]} y\r\n${UNION.join(" ")}\r\n`);
    await eventually("the write is parked", () => node.reads.inFlight > 0);
    const [, id] = /id=(\d+) \S+ name=leaving/.exec(await client.call("CLIENT", "LIST"))!;
    await client.call("CLIENT", "KILL", "ID", id!);
    node.resume();
    await client.call("APPEND", KEYS[30 * round]!, "y");
  },
  "meets a key that has just expired": async (client) => {
    await client.call("ZADD", "brief", "1", "a");
    await client.call("PEXPIRE", "brief", "1000000");
    aheadMs += 1_000_000;
    await client.call("ZUNION", "2", "z", "brief");
  },
};
let aheadMs = 0;

test.each(Object.keys(ABANDONED))("a long read that %s frees its memory", async (way) => {
  const system = systemClock();
  const clock = { ...pushableClock(), wallMs: () => system.wallMs() + aheadMs };
  const client = await start([], { clock, server: { heldBytesMax: 8_000_000 } });
  await client.call("ZADD", "z", "1", "m".repeat(1_500_000));
  await client.call("ZCARD", "brief");
  for (let round = 0; round < 6; round++) {
    await ABANDONED[way]!(client, round);
    expect((await client.call(...UNION)).slice(0, 100)).toStartWith("*1\r\n$1500000");
  }
});

test("a woken client keeps its place in line while its command waits for the disk", async () => {
  const system = systemClock();
  /** While this is set, the test decides when the node's longer timers fire. */
  let held: Set<{ readonly delayMs: number; readonly callback: () => void }> | undefined;
  const timer: Clock["timer"] = (delayMs, callback) => {
    if (held === undefined || delayMs < 100) return system.timer(delayMs, callback);
    const started = { delayMs, callback };
    held.add(started);
    return { cancel: () => void held?.delete(started) };
  };
  const client = await start([["RPUSH", "target", ...MEMBERS.slice(0, 1000)]], {
    clock: { ...pushableClock(), timer },
  });
  const [first, second] = [await connect(), await connect()];
  await client.pipeline([
    ["RPUSH", "queue", "warm"],
    ["LPOP", "queue"],
  ]);
  const moved = first.call("BLMOVE", "queue", "target", "LEFT", "RIGHT", "0");
  await hasClients(client, "blocked_clients:1");
  const popped = second.call("BLPOP", "queue", "0");
  await hasClients(client, "blocked_clients:2");
  node.dropPageCache();
  node.stall();
  held = new Set();
  await client.call("RPUSH", "queue", "job1");
  await eventually("the move is parked", () => node.reads.inFlight > 0);
  const timers = held;
  held = undefined;
  for (const { delayMs, callback } of timers) if (delayMs <= 500) callback();
  node.resume();
  await client.call("RPUSH", "queue", "job2");
  expect([await moved, await popped]).toEqual(["$4\r\njob1", "*2\r\n$5\r\nqueue\r\n$4\r\njob2"]);
});

test("deep pipelines of cold reads wait in their connections, where they have no timeout", async () => {
  const client = await start([], { timings: { tickMs: 5, requestTimeoutMs: 60_000 } });
  const readers = await Promise.all(listOf(20, connect));
  using execute = spyOn(node.memory.handler, "execute");
  const sentReads = (): number =>
    execute.mock.calls
      .map(([sent]) => (sent.kind === "query" ? pipelineOf(sent).steps.length : Number(sent.kind === "get")))
      .reduce((sum, steps) => sum + steps, 0);
  node.stall();
  const replies = Promise.all(readers.map((reader) => reader.pipeline(KEYS.map((key) => ["STRLEN", key]))));
  await eventually("the node is crowded", () => sentReads() >= 1024);
  for (let i = 0; i < 10; i++) await client.call("PING");
  expect(sentReads()).toBeLessThanOrEqual(1024 + 4 * readers.length);
  node.resume();
  expect(new Set((await replies).flat())).toEqual(new Set([":100"]));
});
