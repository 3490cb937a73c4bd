/** Steps across groups when a group is silent, and when requests are large or slow. */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import type { ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { Coordinator } from "../../src/coordinator/coordinator.ts";
import { Runs } from "../../src/coordinator/runs.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { CoordinatorRouter } from "../../src/routing/coordinator-router.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SHARDS = 4;
/** One key for each group. */
const [A, B, C, D] = keyPerShard(SHARDS) as [string, string, string, string];
/** A group counts as silent soon, and requests wait long. */
const TIMINGS = { tickMs: 5, heartbeatMs: 10, electionTimeoutMs: 100, requestTimeoutMs: 20_000 };
const REFUSED = errorResponse("UNAVAILABLE", "the test has cut the group off");
const { toParticipant } = CoordinatorRouter.prototype;

let nodes: MemoryNode[] = [];

afterEach(async () => {
  await Promise.all(nodes.splice(0).map(({ node }) => node.stop()));
  mock.restore();
});

async function start(count: number, options: MemoryNodeOptions = {}): Promise<() => Promise<RespClient>> {
  nodes = await startMemoryNodes(count, { shards: SHARDS, groups: SHARDS, ...options });
  const { port } = nodes[0]!;
  return () => RespClient.connect(port);
}

/** Lists the coordinator's requests to the groups, and fails those that `isRefused` selects. */
function intercept(isRefused = (_request: ParticipantRequest): boolean => false): ParticipantRequest[] {
  const requests: ParticipantRequest[] = [];
  spyOn(CoordinatorRouter.prototype, "toParticipant").mockImplementation(function (
    this: CoordinatorRouter,
    request,
    sink,
    requestId,
    routing,
  ) {
    requests.push(request);
    if (isRefused(request)) sink.reply(requestId, REFUSED);
    else toParticipant.call(this, request, sink, requestId, routing);
  });
  return requests;
}

test("a pop that has waited for a silent group takes nothing for a client that has left", async () => {
  const connect = await start(1, { timings: TIMINGS });
  using client = await connect();
  using staying = await connect();
  const leaving = await connect();
  await client.call("MSET", C, "1", D, "1");
  let isSilent = true;
  const requests = intercept(({ shard }) => isSilent && shard === 1);
  leaving.call("BRPOP", A, B, "0").catch(() => {});
  await eventually("a lock", () => requests.some(({ kind }) => kind === "lockKeys"));
  leaving[Symbol.dispose]();
  // The reply comes once the batch has given up on the silent group.
  expect(await client.call("RPUSH", A, "job")).toBe(":1");
  const popped = staying.call("BRPOP", A, B, "1");
  isSilent = false;
  expect(await popped).toEndWith("job");
});

test("a group with one voter answers no GET between a commit and its finish", async () => {
  const connect = await start(1, { timings: TIMINGS });
  using client = await connect();
  await client.call("MSET", A, "old", B, "old");
  expect(await client.call("GET", B)).toEndWith("old");
  let isSilent = true;
  const requests = intercept(({ kind, shard }) => isSilent && kind === "finishBatch" && shard === 1);
  expect(await client.call("MSET", A, "new", B, "new")).toBe("+OK");
  const read = client.call("GET", B);
  const sent = requests.length;
  await eventually("further attempts to finish", () => requests.length > sent + 2);
  isSilent = false;
  expect(await read).toEndWith("new");
});

test("a node that has stopped sends no further request to a silent group", async () => {
  const clock = systemClock();
  const connect = await start(1, { timings: TIMINGS, clock });
  using client = await connect();
  await client.call("MSET", C, "1", D, "1");
  const requests = intercept(({ kind, shard }) => kind === "finishBatch" && shard === 1);
  expect(await client.call("MSET", A, "1", B, "1")).toBe("+OK");
  await nodes.pop()!.node.stop();
  const count = requests.length;
  // A retry that is already scheduled is due before this timer.
  await new Promise<void>((resolve) => clock.timer(100, resolve));
  expect(requests).toHaveLength(count);
});

test("a blocking command whose waiters exceed a frame is refused, and leaves no locks", async () => {
  const connect = await start(3);
  using client = await connect();
  const group = "g".repeat(60_000);
  await client.pipeline([A, B, C, D].map((key) => ["XGROUP", "CREATE", key, group, "$", "MKSTREAM"]));
  const keys = [A, B, C, D].flatMap((key) => new Array<string>(300).fill(key));
  const read = ["XREADGROUP", "GROUP", group, "c", "BLOCK", "1", "STREAMS", ...keys, ...keys.map(() => ">")];
  const reply = await client.call(...read);
  expect(await client.pipeline([A, B, C, D].map((key) => ["XLEN", key]))).toEqual([":0", ":0", ":0", ":0"]);
  expect(reply).toContain("nothing was changed");
});

test("a command of one group keeps its limits behind a step across groups in a pipeline", async () => {
  const connect = await start(1, { groups: 2 });
  using client = await connect();
  for (let i = 0; i < 15; i++) await client.call("RPUSH", A, "x".repeat(1_000_000));
  const across = ["EVAL", "return 1", "0"];
  const replies = await client.pipeline([across, ["LRANGE", A, "0", "-1"], across, ["RENAME", A, B]]);
  expect(replies.map((reply) => reply.slice(0, 3))).toEqual([":1", "*15", ":1", "+OK"]);
});

test("the round trips of a step do not grow with the number of its collections", async () => {
  const connect = await start(1, { timings: TIMINGS });
  using client = await connect();
  const keys = Array.from({ length: 40 }, (_, i) => `set${i}`);
  const members = Array.from({ length: 200 }, (_, i) => String(i).padEnd(100, "."));
  await client.pipeline(keys.map((key) => ["SADD", key, ...members]));
  const requests = intercept();
  expect(await client.call("SUNIONSTORE", A, ...keys)).toBe(":200");
  expect(requests.filter(({ kind }) => kind === "lockKeys").length).toBeLessThan(8 * SHARDS);
});

test("the round trips of a step do not grow with the number of its elements", async () => {
  const connect = await start(1, { timings: TIMINGS });
  using client = await connect();
  const fields = Array.from({ length: 20_000 }, (_, i) => `field${i}`);
  await client.call("HSET", B, ...fields.flatMap((field) => [field, "x".repeat(200)]));
  await client.call("BF.RESERVE", C, "0.001", "2000000");
  expect(await client.call("BF.LOADCHUNK", C, "3000001", "@".repeat(3_000_000))).toBe("+OK");
  const some = fields.filter((_, i) => i % 400 === 0);
  const requests = intercept();
  for (const [command, reply] of [
    [["HSET", B, ...some.flatMap((field) => [field, "y".repeat(200)])], ":0"],
    [["BF.MADD", C, ...some], `*50${"\r\n:1".repeat(50)}`],
  ] as const) {
    requests.length = 0;
    const replies = await client.pipeline([["MULTI"], ["SET", A, "1"], [...command], ["EXEC"]]);
    expect(replies.at(-1)).toBe(`*2\r\n+OK\r\n${reply}`);
    // One request for the key, and at most one for each level of its tree.
    const fetches = requests.filter(({ kind, shard }) => kind === "lockKeys" && shard !== 0);
    expect(fetches.length, command[0]).toBeLessThanOrEqual(4);
  }
});

test("a step does not fetch the large values of the fields that it deletes", async () => {
  const connect = await start(1, { timings: TIMINGS });
  using client = await connect();
  const fields = Array.from({ length: 300 }, (_, i) => `field${i}`);
  await client.call("HSET", B, ...fields.flatMap((field) => [field, "x".repeat(20_000)]));
  await client.call("HEXPIRE", B, "1000", "FIELDS", "300", ...fields);
  const requests = intercept();
  const replies = await client.pipeline([["MULTI"], ["SET", A, "1"], ["HDEL", B, ...fields], ["EXEC"]]);
  expect(replies.at(-1)).toBe("*2\r\n+OK\r\n:300");
  const needs = requests.flatMap((request) => (request.kind === "lockKeys" ? request.needs : []));
  expect(needs.length).toBeLessThan(50);
});

test("many slow steps do not hold their locks until other requests fail", async () => {
  const clock = systemClock();
  const connect = await start(1, { timings: TIMINGS, clock });
  using reader = await connect();
  const writers = await Promise.all(Array.from({ length: 8 }, connect));
  await reader.call("MSET", A, "0", B, "0");

  // The steps reach the coordinator together, and each run takes a little less than the two seconds that
  // would begin a pause.
  const { execute } = Coordinator.prototype;
  const held: (() => void)[] = [];
  spyOn(Coordinator.prototype, "execute").mockImplementation(function (this: Coordinator, ...args) {
    // A step that the coordinator has returned arrives again.
    if (held.length === writers.length) return execute.apply(this, args);
    held.push(() => execute.apply(this, args));
    if (held.length === writers.length) for (const release of held) release();
  });
  const nowMs = clock.nowMs.bind(clock);
  const { add } = Runs.prototype;
  let runs = 0;
  let read: Promise<string> | undefined;
  spyOn(clock, "nowMs").mockImplementation(() => nowMs() + 1900 * runs);
  spyOn(Runs.prototype, "add").mockImplementation(function (this: Runs, ...args) {
    runs++;
    read ??= reader.call("GET", A);
    return add.apply(this, args);
  });
  const script = "return redis.call('incr', KEYS[1])";
  await Promise.all(writers.map((writer) => writer.call("EVAL", script, "2", A, B)));
  for (const writer of writers) writer[Symbol.dispose]();
  expect(await read).toMatch(/^\$1\r\n[1-4]$/);
});

test("two large commits that wait for silent groups are encoded once, and do not stop the other groups", async () => {
  const connect = await start(1, {
    timings: { ...TIMINGS, electionTimeoutMs: 1000, requestTimeoutMs: 100_000, commandCpuMs: 40_000 },
  });
  using client = await connect();
  await client.pipeline([["MSET", A, "0", B, "0", C, "0", D, "0"], ...[B, C].map((key) => ["GET", key])]);
  const isLarge = (request: ParticipantRequest) =>
    request.kind === "finishBatch" && request.mutations.length > 1024 * 1024;
  const requests = intercept(isLarge);
  const half = "x".repeat(5 * 1024 * 1024);
  for (const key of [B, C])
    expect(await client.call("MSET", A, "1", `{${key}}1`, half, `{${key}}2`, half)).toBe("+OK");
  expect(await client.call("MSET", A, "2", D, "2")).toBe("+OK");
  const parts = requests.filter(isLarge).map((request) => "mutations" in request && request.mutations);
  expect([parts.length > 2, new Set(parts).size]).toEqual([true, 2]);
});
