/** Reads across groups while a disk is too full to log their locks. */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import type { ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { Runs } from "../../src/coordinator/runs.ts";
import { UnlockedReads } from "../../src/coordinator/unlocked-reads.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { CoordinatorRouter } from "../../src/routing/coordinator-router.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const [A, B, C, D] = keyPerShard(4) as [string, string, string, string];

const FULL = errorResponse("READ_ONLY", "the disk that holds the Raft log is full");
const { toParticipant } = CoordinatorRouter.prototype;

let nodes: MemoryNode[] = [];

afterEach(async () => {
  mock.restore();
  for (const { fs } of nodes) fs.capacityBytes = Number.POSITIVE_INFINITY;
  await Promise.all(nodes.splice(0).map(({ node }) => node.stop()));
});

async function start(options: MemoryNodeOptions = {}): Promise<RespClient> {
  // Some tests wait for the request timeout.
  const timings = { tickMs: 5, requestTimeoutMs: 5000 };
  nodes = await startMemoryNodes(1, { shards: 4, groups: 4, timings, ...options });
  return await RespClient.connect(nodes[0]!.port);
}

test("reads across groups work on a full disk, and writes name it", async () => {
  using client = await start();
  const members = Array.from({ length: 5000 }, (_, i) => `member:${i}`);
  await client.call("SADD", A, ...members);
  await client.call("SADD", B, "member:4321", "other");
  await client.call("SET", C, D);
  await client.call("SET", D, "value");
  const { fs } = nodes[0]!;
  fs.capacityBytes = fs.usedBytes;
  // The write that finds the disk full waits for space.
  using writer = await RespClient.connect(nodes[0]!.port);
  const waiting = writer.call("SET", "filler", "x".repeat(1024 * 1024));
  await eventually("a full disk", () => nodes[0]!.log.lines.join().includes("is full"));

  expect(await client.call("SINTER", A, B)).toBe("*1\r\n$11\r\nmember:4321");
  const chain = "return redis.call('get', redis.call('get', KEYS[1]))";
  expect(await client.call("EVAL_RO", chain, "1", C)).toBe("$5\r\nvalue");
  const block = [["WATCH", C], ["MULTI"], ["SCARD", A], ["GET", D], ["KEYS", C], ["EXEC"]];
  expect((await client.pipeline(block)).at(-1)).toBe(
    `*3\r\n:5000\r\n$5\r\nvalue\r\n*1\r\n$${C.length}\r\n${C}`,
  );
  expect(await client.call("SUNIONSTORE", C, A, B)).toStartWith("-MISCONF");
  fs.capacityBytes = Number.POSITIVE_INFINITY;
  await waiting;
});

/**
 * Answers the coordinator's requests as a full disk would if `decide` says so, and otherwise passes them on
 * once it has resolved.
 */
function intercept(decide: (request: ParticipantRequest) => Promise<"full" | undefined>): void {
  spyOn(CoordinatorRouter.prototype, "toParticipant").mockImplementation(async function (
    this: CoordinatorRouter,
    request,
    sink,
    requestId,
    routing,
  ) {
    if ((await decide(request)) === "full") sink.reply(requestId, FULL);
    else toParticipant.call(this, request, sink, requestId, routing);
  });
}

test("a read that a full participant cannot lock sees one moment, although its keys change meanwhile", async () => {
  using client = await start();
  using writer = await RespClient.connect(nodes[0]!.port);
  await client.pipeline([
    ["MSET", A, "old", B, "old"],
    ["GET", A],
    ["GET", B],
  ]);
  let isChanged = false;
  intercept(async ({ kind, shard }) => {
    if (shard !== 1) return undefined;
    if (kind !== "readKeys") return "full";
    if (!isChanged) for (const key of [A, B]) await writer.call("SET", key, "new");
    isChanged = true;
    return undefined;
  });
  const both = "return redis.call('get', KEYS[1]) .. redis.call('get', ARGV[1])";
  expect(await client.call("EVAL_RO", both, "1", A, B)).toBe("$6\r\nnewnew");
});

test("a read on a full disk that runs again leaves no trace in the variables of a function", async () => {
  using client = await start();
  const body = "n = n + 1 seen = seen or redis.call('get', keys[1]) return n .. seen";
  const library = `#!lua name=library\nlocal n, seen = 0
    redis.register_function('load', function() end)
    redis.register_function{function_name='f', flags={'no-writes'}, callback=function(keys) ${body} end}`;
  await client.pipeline([
    ["FUNCTION", "LOAD", library],
    ["FCALL", "load", "1", A],
    ["SET", B, "old"],
  ]);
  using writer = await RespClient.connect(nodes[0]!.port);
  using runs = spyOn(Runs.prototype, "add");
  let isChanged = false;
  intercept(async ({ kind, shard }) => {
    if (shard !== 1) return undefined;
    if (kind !== "readKeys") return "full";
    if (isChanged || runs.mock.calls.length === 0) return undefined;
    isChanged = true;
    await writer.call("SET", B, "new");
    return undefined;
  });
  expect(await client.call("FCALL_RO", "f", "2", B, A)).toBe("$4\r\n1new");
  expect(await client.call("FCALL_RO", "f", "1", A)).toBe("$4\r\n2new");
});

test("a read on a full disk does not see a part of an unfinished transaction", async () => {
  using client = await start();
  await client.pipeline([
    ["MSET", A, "old", B, "old"],
    ["GET", A],
    ["GET", B],
  ]);
  let isRead = false;
  intercept(async ({ kind, shard }) => {
    isRead ||= kind === "readKeys" && shard === 1;
    return kind === "finishBatch" && shard === 1 && !isRead ? "full" : undefined;
  });
  expect(await client.call("MSET", A, "new", B, "new")).toBe("+OK");
  const replies = await client.pipeline([["MULTI"], ["GET", A], ["GET", B], ["EXEC"]]);
  expect([replies.at(-1), isRead]).toEqual(["*2\r\n$3\r\nnew\r\n$3\r\nnew", true]);
});

test("a write that a full participant cannot lock names the disk, and changes nothing", async () => {
  using client = await start();
  await client.call("SET", B, "old");
  intercept(async ({ shard }) => (shard === 1 ? "full" : undefined));
  expect(await client.call("RENAME", B, A)).toContain("a disk is full");
  expect(await client.call("GET", B)).toBe("$3\r\nold");
});

test("slow reads on a full disk expire in the queue, with an error that names the disk", async () => {
  const clock = systemClock();
  const nowMs = clock.nowMs.bind(clock);
  // By default, the node would repeat an expired read.
  using client = await start({ clock, redisOutage: "errors" });
  await client.pipeline([
    ["MSET", A, "1", B, "1"],
    ["GET", A],
    ["GET", B],
  ]);
  const readers = await Promise.all(Array.from({ length: 10 }, () => RespClient.connect(nodes[0]!.port)));
  const { fs, log } = nodes[0]!;
  fs.capacityBytes = fs.usedBytes;
  const waiting = client.call("SET", "filler", "x".repeat(1024 * 1024));
  await eventually("a full disk", () => log.lines.join().includes("is full"));
  // The first read waits until all have arrived, and each takes clearly less than the two seconds that
  // would begin a pause.
  using added = spyOn(UnlockedReads.prototype, "add");
  using runs = spyOn(Runs.prototype, "add");
  const arrived = eventually("all reads", () => added.mock.calls.length === readers.length);
  intercept(() => arrived.then(() => undefined));
  spyOn(clock, "nowMs").mockImplementation(() => nowMs() + 1600 * runs.mock.calls.length);
  const replies = await Promise.all(readers.map((reader) => reader.call("EVAL_RO", "return 1", "2", A, B)));
  for (const reader of readers) reader.raw.close();
  expect(replies.filter((reply) => reply.includes("a disk is full")).length).toBeGreaterThanOrEqual(7);
  fs.capacityBytes = Number.POSITIVE_INFINITY;
  await waiting;
});
