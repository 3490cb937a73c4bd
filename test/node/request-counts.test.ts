/**
 * Counts the work of common requests, so that no change makes them slower unnoticed. The node is real, but
 * its time stands still and one client sends one request at a time, so the counts are exact. If a change
 * lowers a count, update the table. If it raises one, measure with `bun run bench cost` first.
 */
import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { Queue, Worker } from "bullmq";
import { nodeId } from "../../protocol/ids.ts";
import { Page } from "../../src/data/tree/page.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Clock } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemMemoryUse } from "../../src/env/system-limits.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { Backpressure } from "../../src/net/backpressure.ts";
import { createNode, type FlotillaNode } from "../../src/node/node.ts";
import { memberAt } from "../../src/settings/config.ts";
import { freePorts } from "../support/free-port.ts";
import { inlineBackground } from "../support/inline-background.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { MemoryLog } from "../support/server/memory-log.ts";
import { RespClient } from "../support/server/resp-client.ts";

/**
 * The counts are sums over this many requests. As many run before, so that the collections have several
 * pages.
 */
const REQUESTS = 100;
const VALUE = "v".repeat(100);

const port = freePorts(1)[0]!;
const fs = new MemoryFileSystem();
let node: FlotillaNode;
/** Set while the node's time stands still. */
let frozen: { nowMs: number; wallMs: number; timers: (() => void)[] } | undefined;

beforeAll(async () => {
  const real = systemClock();
  const clock: Clock = {
    nowMs: () => frozen?.nowMs ?? real.nowMs(),
    wallMs: () => frozen?.wallMs ?? real.wallMs(),
    timer: (delayMs, callback) =>
      real.timer(delayMs, () => (frozen === undefined ? callback() : frozen.timers.push(callback))),
    endOfTurn: (callback) => real.endOfTurn(callback),
  };
  const outside = { clock, fs, background: inlineBackground(fs), transport: bunTransport() };
  const env = { ...outside, random: seededRandom(1), log: new MemoryLog(), memoryUse: systemMemoryUse };
  const member = memberAt(nodeId("n1"), "127.0.0.1", port);
  const config = { ...member, dataDirectory: "/data", members: [member], logLevel: "error" } as const;
  node = createNode(
    env,
    { ...config, shards: 64, groups: 1 },
    { onFatal: (error) => expect.unreachable(error) },
  );
  await node.start();
  await node.ready();
  await node.components!.engine.flush();
  frozen = { nowMs: real.nowMs(), wallMs: real.wallMs(), timers: [] };
});

afterAll(() => {
  const { timers } = frozen!;
  frozen = undefined;
  for (const callback of timers) callback();
  return node.stop();
});

async function countsOf(request: (number: number) => Promise<unknown>) {
  const { engine, logStore } = node.components!;
  for (let number = 0; number < REQUESTS; number++) await request(number);
  using engineReads = spyOn(engine, "getSync");
  using parsedPages = spyOn(Page, "load");
  using socketWrites = spyOn(Backpressure.prototype, "send");
  const { unloggedBytes } = engine;
  const logBytes = logStore.byteLength;
  let syncs = 0;
  fs.onOperation = (operation) => {
    if (operation === "sync") syncs++;
  };
  for (let number = REQUESTS; number < 2 * REQUESTS; number++) await request(number);
  return {
    engineReads: engineReads.mock.calls.length,
    parsedPages: parsedPages.mock.calls.length,
    logBytes: logStore.byteLength - logBytes,
    memtableBytes: engine.unloggedBytes - unloggedBytes,
    syncs,
    socketWrites: socketWrites.mock.calls.length,
  };
}

type Row = [number, number, number, number, number, number];

const counts = (...[engineReads, parsedPages, logBytes, memtableBytes, syncs, socketWrites]: Row) => ({
  engineReads,
  parsedPages,
  logBytes,
  memtableBytes,
  syncs,
  socketWrites,
});

test.each<[string, (n: number) => string[], ReturnType<typeof counts>]>([
  // Engine reads, parsed pages, log bytes, memtable bytes, syncs, socket writes.
  ["SET", (n) => ["SET", `key:${n}`, VALUE], counts(0, 0, 19_665, 13_400, 100, 100)],
  ["GET", (n) => ["GET", `key:${n}`], counts(100, 0, 0, 0, 0, 100)],
  ["HSET", (n) => ["HSET", "hash", `field:${n}`, VALUE], counts(216, 0, 25_636, 77_526, 100, 100)],
  [
    "ZADD",
    (n) => ["ZADD", "zset", String((n * 7919) % 1000), `member:${n}`],
    counts(199, 0, 34_138, 59_024, 100, 100),
  ],
])("the work of 100 %s commands", async (_name, command, expected) => {
  using client = await RespClient.connect(port);
  const send = async (n: number) => expect(await client.call(...command(n))).not.toStartWith("-");
  expect(await countsOf(send)).toEqual(expected);
});

test("the work of 100 BullMQ jobs, each added, fetched and completed", async () => {
  const connection = { host: "127.0.0.1", port };
  const queue = new Queue("jobs", { connection });
  const worker = new Worker("jobs", null, { connection, autorun: false });
  const runJob = async () => {
    await queue.add("job", { text: VALUE }, { removeOnComplete: true });
    const job = await worker.getNextJob("token", { block: false });
    await job!.moveToCompleted("done", "token", false);
  };
  try {
    expect(await countsOf(runJob)).toEqual(counts(4812, 0, 201_428, 493_903, 300, 300));
  } finally {
    await Promise.all([worker.close(), queue.close()]);
  }
});

const field = (n: number): string[] => [`small-hash:${n % REQUESTS}`, "field"];

// With the lone SET and GET above, these are the commands of `bun run bench cost`.
test.each<[string, number, (n: number) => string[], ReturnType<typeof counts>]>([
  ["HSET", 1, (n) => ["HSET", ...field(n), `${n}`], counts(0, 0, 12_357, 5690, 100, 100)],
  ["HGET", 1, (n) => ["HGET", ...field(n)], counts(100, 100, 0, 0, 0, 100)],
  ["SET", 16, (n) => ["SET", `piped:${n % REQUESTS}`, `${n}`], counts(1600, 0, 42_480, 45_840, 100, 100)],
  ["GET", 16, (n) => ["GET", `piped:${n % REQUESTS}`], counts(1600, 0, 0, 0, 0, 100)],
  ["HSET", 16, (n) => ["HSET", ...field(n), `${n}`], counts(0, 0, 79_312, 74_640, 100, 100)],
  ["HGET", 16, (n) => ["HGET", ...field(n)], counts(1600, 1600, 0, 0, 0, 100)],
])("the work of %s on small keys, in 100 pipelines of %d", async (_name, length, command, expected) => {
  using client = await RespClient.connect(port);
  const send = async (n: number) => {
    const replies = await client.pipeline(Array.from({ length }, (_, i) => command(length * n + i)));
    for (const reply of replies) expect(reply).not.toMatch(/^\$?-/);
  };
  expect(await countsOf(send)).toEqual(expected);
});
