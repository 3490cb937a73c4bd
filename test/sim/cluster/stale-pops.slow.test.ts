/** No pop runs for a client that left long ago, wherever it has waited. A client that stays gets its job. */
import { describe, expect, test } from "bun:test";
import type { SimulatedMachine } from "../world/machine.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask, type Busy, counting, FOLLOWER, LAYOUTS, type Layout, startBusy } from "./busy-cluster.ts";

const [LIST, OTHER, SET, STREAM] = [keyIn(0, "list"), keyIn(1, "other"), keyIn(0, "set"), keyIn(0, "stream")];
const JOBS = Array.from({ length: 30 }, (_, at) => `job${at}`);
const POP: Words = ["BRPOP", LIST, "0"];
const POPS: Words[] = [
  POP,
  ["BLPOP", LIST, "1"],
  ["BLMPOP", "0", "1", LIST, "LEFT"],
  ["BLMOVE", LIST, keyIn(0, "taken"), "LEFT", "LEFT", "0"],
  ["BRPOPLPUSH", LIST, keyIn(0, "taken"), "0"],
  ["BZPOPMIN", SET, "0"],
  ["BZMPOP", "0", "1", SET, "MAX"],
  ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "NOACK", "STREAMS", STREAM, ">"],
];
const script = (seconds: number, shard = 0): Words => counting([keyIn(shard, "count")], seconds * 100);

async function start(name: string, layout: Layout): Promise<Busy> {
  const busy = await startBusy(name, { costFactor: 200, ...layout });
  await busy.cluster.ask(
    busy.entry,
    ["RPUSH", LIST, ...JOBS],
    ["ZADD", SET, "1", "job"],
    ["XADD", STREAM, "1-1", "job", "1"],
    ["XGROUP", "CREATE", STREAM, "g", "0"],
  );
  return busy;
}

/** Resolves to the last reply. The client closes its connection after `timeoutMs`. */
async function send(busy: Busy, commands: Words[], timeoutMs = 300_000, node = busy.entry): Promise<unknown> {
  const connection = await busy.cluster.connect(node);
  const replies = await ask(connection, commands, timeoutMs);
  connection.close("finish");
  return replies.at(-1);
}

/** Sends each pipeline from a client that closes its connection after a second without a reply. */
async function leave(busy: Busy, pipelines: Words[][], connect = () => busy.connect(pipelines.length)) {
  const connections = await connect();
  for (const [at, connection] of connections.entries()) void connection.send(pipelines[at]!, 300_000);
  await busy.cluster.wait(1000);
  for (const connection of connections) connection.close("finish");
}

/** Checks that only `taken` jobs are gone, after the waiting pops have had time to run. */
async function expectJobs(busy: Busy, taken = 0): Promise<void> {
  await busy.cluster.wait(2000);
  const read = ["XREADGROUP", "GROUP", "g", "c", "STREAMS", STREAM, ">"];
  const replies = await busy.finish(busy.cluster.pipeline(busy.entry, ["LLEN", LIST], ["ZCARD", SET], read));
  expect(replies).toEqual([`${JOBS.length - taken}`, "1", [[STREAM, [["1-1", ["job", "1"]]]]]]);
}

/** Lets clients with each of `pops` come and go during `stall`, and one more stay. */
async function expectOnlyOnePop(busy: Busy, pops: Words[], stall: () => Promise<unknown>): Promise<void> {
  const connections = await busy.connect(pops.length);
  const stalled = stall();
  await busy.cluster.wait(300);
  const patient = send(busy, [pops[0]!]);
  await leave(
    busy,
    pops.map((pop) => [pop]),
    async () => connections,
  );
  await busy.finish(stalled);
  expect(await busy.finish(patient)).toEqual([LIST, JOBS.at(-1)]);
  await expectJobs(busy, 1);
}

async function freeze({ clock }: Busy, node: SimulatedMachine, durationMs: number): Promise<void> {
  node.pause();
  await new Promise<void>((resolve) => clock.timer(durationMs, resolve));
  node.resume();
}

describe.each(LAYOUTS)("%s", (where, layout) => {
  test("pops that arrive during a long step run only for clients that are still there", async () => {
    const busy = await start(`long step ${where}`, layout);
    await expectOnlyOnePop(busy, POPS, () => send(busy, [script(8)]));
    busy.expectNoElection();
  });

  test("a pop behind a long step of its own pipeline does not run", async () => {
    const busy = await start(`pipeline ${where}`, layout);
    await leave(busy, [[script(4), POP]]);
    await busy.cluster.wait(4000);
    await expectJobs(busy);
  });

  test("a client that a long step wakes has left meanwhile", async () => {
    const busy = await start(`woken ${where}`, layout);
    const [worker] = await busy.connect(1);
    void worker!.send([["BLPOP", keyIn(0, "empty"), "0"]], 300_000);
    await busy.cluster.wait(100);
    const text = `redis.call('rpush', KEYS[2], 'job') KEYS[2] = nil ${script(4)[1]}`;
    const step = send(busy, [["EVAL", text, "2", keyIn(0, "count"), keyIn(0, "empty")]]);
    await busy.cluster.wait(1000);
    worker!.close("finish");
    expect(await busy.finish(step)).toBe("1");
    await busy.cluster.wait(1000);
    expect(await busy.finish(send(busy, [["LLEN", keyIn(0, "empty")]]))).toBe("1");
  });

  test("a worker gets its jobs between long steps that follow each other at once", async () => {
    const busy = await start(`series ${where}`, layout);
    let isDone = false;
    const steps = [1, 2, 3].map(async () => {
      while (!isDone) await send(busy, [script(1.5)]);
    });
    await busy.cluster.wait(2000);
    const [worker] = await busy.connect(1);
    for (const job of JOBS.slice(-3).reverse())
      expect(await busy.finish(ask(worker!, [POP], 10_000))).toEqual([[LIST, job]]);
    isDone = true;
    await busy.finish(Promise.all(steps));
  });
});

test("pops that arrive while the client's node is stopped do not run", async () => {
  const busy = await start("stopped follower", FOLLOWER);
  await expectOnlyOnePop(busy, POPS, () => freeze(busy, busy.entry, 1800));
});

test("a wake-up that arrives while the client's node is blocked causes no pop", async () => {
  const busy = await start("blocked follower", { ...FOLLOWER, groups: 4 });
  const [worker] = await busy.connect(1);
  const [n1] = busy.cluster.machines;
  void worker!.send([["BLPOP", keyIn(0, "empty"), "0"]], 300_000);
  await busy.cluster.wait(100);
  const step = send(busy, [script(4, 1)]);
  await busy.cluster.wait(500);
  await busy.finish(send(busy, [["RPUSH", keyIn(0, "empty"), "job"]], 1000, n1));
  worker!.close("finish");
  await busy.finish(step);
  await busy.cluster.wait(1000);
  expect(await busy.finish(send(busy, [["LLEN", keyIn(0, "empty")]]))).toBe("1");
});

test.each([
  ["the coordinator", 0],
  ["the leader of one of their keys", 1],
])("pops across groups that wait for a long step of %s do not run", async (name, shard) => {
  const busy = await start(name, { groups: 4 });
  const [, , n3] = busy.cluster.machines;
  const pop = ["BRPOP", OTHER, LIST, "0"];
  await expectOnlyOnePop(
    { ...busy, entry: n3, connect: (count) => busy.connect(count, n3) },
    [pop, pop],
    () => send(busy, [script(6, shard)]),
  );
});

test("pops that wait in the write queue for a stalled disk do not run", async () => {
  const busy = await start("disk", { isSingle: true });
  await expectOnlyOnePop(busy, POPS, () => {
    busy.entry.holdLog(1800);
    return send(busy, [["INCR", OTHER]]);
  });
});

test("a worker gets its jobs from a disk that is always slow", async () => {
  const busy = await start("slow disk", { isSingle: true, timings: { requestTimeoutMs: 30_000 } });
  busy.entry.logDelaysMs = [1500];
  let isDone = false;
  const writers = [1, 2].map(async (at) => {
    await (await busy.cluster.connect(busy.entry)).pause(at * 100);
    while (!isDone) await send(busy, [["INCR", OTHER]]);
  });
  await busy.cluster.wait(300);
  expect(await busy.finish(send(busy, [POP], 10_000))).toEqual([LIST, JOBS.at(-1)]);
  isDone = true;
  await busy.finish(Promise.all(writers));
});

test("pops that wait for a failover do not run", async () => {
  const busy = await start("failover", { ...FOLLOWER, timings: { electionTimeoutMs: 2000 } });
  await expectOnlyOnePop(busy, POPS, async () => busy.cluster.machines[0].end("powerLost"));
});

test("a pop does not wait behind a large request on a slow link", async () => {
  const sizes = { server: { largeBytes: 1 << 18 }, log: { segmentBytes: 1 << 18, cacheBytes: 1 << 16 } };
  const links = { megabitsPerSecond: 2, roundTripMs: 10, bufferMs: 50 };
  const busy = await start("slow link", { ...FOLLOWER, costFactor: 0, sizes, links });
  const large = send(busy, [["SET", keyIn(0, "large"), "v".repeat(1 << 21)]]);
  await busy.cluster.wait(500);
  expect(await busy.finish(send(busy, [POP], 3000))).toEqual([LIST, JOBS.at(-1)]);
  expect(await busy.finish(large)).toBe("OK");
});

test("a pop that has waited in the socket of its relay runs only if its client is still there", async () => {
  const busy = await start("relay", { groups: 4 });
  const { cluster } = busy;
  const [, relay, n3] = cluster.machines;
  cluster.network.setLinks("n1", [n3], "stalled");
  await cluster.wait(8000);
  const connections = await busy.connect(5, n3);
  const step = send(busy, [script(8, 1)], 300_000, relay);
  await cluster.wait(1200);
  const patient = send(busy, [POP], 300_000, n3);
  await leave(busy, Array(5).fill([POP]), async () => connections);
  await busy.finish(step);
  expect(await busy.finish(patient)).toEqual([LIST, JOBS.at(-1)]);
  await expectJobs(busy, 1);
});
