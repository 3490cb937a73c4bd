/** Steps that block a node for many seconds, with the default timings and limits. */
import { describe, expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { CHECKS } from "../../../src/health/checks.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { keyIn, multi, type Words } from "../world/several-groups.ts";
import { ask, type Busy, counting, FOLLOWER, LAYOUTS, type Layout, startBusy } from "./busy-cluster.ts";

/** Virtual time passes ten times as fast as in the other busy clusters. */
const start = (name: string, layout: Layout) => startBusy(name, { ...layout, costFactor: 200 });
const KEY = keyIn(0, "count");
const script = (seconds: number, comment = "", key = KEY): Words => counting([key], seconds * 100, comment);
const endless = (comment = ""): Words => [
  "EVAL",
  `redis.call('incr', KEYS[1]) while true do end -- ${comment}`,
  "1",
  KEY,
];
const loop = (seconds: number): string => script(seconds)[1]!.split(" local n")[0]!;
const PATIENCE_MS = 300_000;
const NEIGHBOURS: Words[] = [
  ["GET", keyIn(0, "missing")],
  ["SET", keyIn(0, "a"), "1"],
  ["SET", keyIn(1, "a"), "1"],
  ["MSET", keyIn(0, "b"), "1", keyIn(1, "b"), "1", keyIn(2, "b"), "1"],
  ["MGET", keyIn(0, "missing"), keyIn(1, "missing"), keyIn(2, "missing")],
  ["EVAL", "redis.call('set', KEYS[1], 1) redis.call('set', KEYS[2], 1)", "2", keyIn(1, "c"), keyIn(2, "c")],
  ["PUBLISH", "channel", "message"],
];

/** Resolves to the last reply, and to the seconds that it took. It does not advance the clock. */
async function send({ cluster, clock, entry }: Busy, commands: Words[], node = entry) {
  const connection = await cluster.connect(node);
  const sentMs = clock.nowMs();
  const reply = (await ask(connection, commands, PATIENCE_MS)).at(-1);
  return { reply, seconds: (clock.nowMs() - sentMs) / 1000 };
}

const call = (busy: Busy, ...commands: Words[]) => busy.finish(send(busy, commands));

describe.each(LAYOUTS)("%s", (where, layout) => {
  test.each([
    [1, 0],
    [4, 0],
    [4, 1],
  ])("a script of 25 s only delays the other clients, in %d groups, on shard %d", async (groups, shard) => {
    // By default, the connections would hide timeouts by repeating their commands.
    const busy = await start(`long ${where}, ${groups}, ${shard}`, {
      ...layout,
      groups,
      redisOutage: "errors",
    });
    const stop = await busy.startNeighbours(NEIGHBOURS);
    await busy.cluster.wait(200);
    const { reply, seconds } = await call(busy, script(25, "", keyIn(shard, "count")));
    expect([reply, seconds > 24]).toEqual(["1", true]);
    await busy.cluster.wait(3000);
    await stop(32_000);
    busy.expectNoElection();
  });

  test("long steps of several clients run once each, with a rest in between", async () => {
    const busy = await start(`several ${where}`, layout);
    const stop = await busy.startNeighbours(NEIGHBOURS);
    const steps = [
      [script(20)],
      multi(script(20), ["GET", KEY]),
      [["PING"], ["SET", KEY + 1, "1"], script(20)],
    ];
    const results = await busy.finish(Promise.all(steps.map((commands) => send(busy, commands))));
    expect(results.map(({ reply }) => [reply].flat()[0]).sort()).toEqual(["1", "2", "3"]);
    const [first, second, third] = results.map(({ seconds }) => seconds).sort((a, b) => a - b);
    expect(Math.min(second! - first!, third! - second!)).toBeGreaterThan(25);
    await stop(35_000);
    busy.expectNoElection();
  });

  test("a long step does not make a delivered element return", async () => {
    const busy = await start(`receipt ${where}`, layout);
    await busy.cluster.wait(500);
    const list = keyIn(0, "jobs");
    await call(busy, ["RPUSH", list, "job"]);
    const [worker] = await busy.connect(1);
    const work = ask(worker!, [["BLPOP", list, "0"]]).then(() => ask(worker!, [script(25)]));
    expect(await busy.finish(work)).toEqual(["1"]);
    await busy.cluster.wait(3000);
    expect((await call(busy, ["LLEN", list])).reply).toBe("0");
  });

  test("an endless script is undone, and its retries get the usual limit", async () => {
    const busy = await start(`endless ${where}`, layout);
    expect((await call(busy, endless())).reply).toMatch(/^ERR the script ran for more than 30000 ms/);
    for (let retry = 0; retry < 3; retry++) {
      await busy.cluster.wait(5000);
      const { reply, seconds } = await call(busy, endless());
      expect(reply).toMatch(/more than 2000 ms .* an earlier attempt has run long and failed$/);
      expect(seconds).toBeLessThan(3);
    }
    expect((await call(busy, script(10))).reply).toBe("1");
    expect(busy.cluster.machines[0].components!.status().failingSteps).toEqual([
      { name: expect.stringMatching(/^script [0-9a-f]{40}$/), failures: 4, error: expect.any(String) },
    ]);
    busy.expectNoElection();
  });
});

test("endless scripts with ever new texts run long only three times", async () => {
  const busy = await start("new texts", { isSingle: true });
  const limits: unknown[] = [];
  for (let attempt = 0; attempt < 5; attempt++)
    limits.push(/more than (\d+) ms/.exec(`${(await call(busy, endless(`${attempt}`))).reply}`)?.[1]);
  expect(limits).toEqual(["30000", "30000", "30000", "2000", "2000"]);
});

test.each([
  ["after its work", `${loop(20)} redis.call('incr', '${keyIn(1, "other")}')`],
  ["first", `redis.pcall('get', '${keyIn(1, "other")}') while true do end`],
])("a script that meets another group's key %s, and fails, does not run long again", async (when, text) => {
  const busy = await start(`another group ${when}`, { groups: 4 });
  // The coordinator guesses that the key is missing, and a right guess would let the script succeed.
  await call(busy, ["SET", keyIn(1, "other"), "1"]);
  expect((await call(busy, ["EVAL", text, "1", KEY])).reply).toMatch(/^ERR the script ran for more than/);
  await busy.cluster.wait(11_000);
  const { reply, seconds } = await call(busy, ["EVAL", text, "1", KEY]);
  expect([reply, seconds < 10]).toEqual([expect.stringContaining("more than 2000 ms"), true]);
});

test("a script of one group may run long between commands across groups", async () => {
  const busy = await start("guest", { groups: 4 });
  const [client] = await busy.connect(1);
  const mset = ["MSET", keyIn(0, "b"), "0", keyIn(1, "b"), "1"];
  expect(await busy.finish(ask(client!, [mset, script(5), mset]))).toEqual(["OK", "1", "OK"]);
});

test("queued scans and a paused read outlast a step of 30 s", async () => {
  const busy = await start("reads", FOLLOWER);
  const list = keyIn(0, "list");
  for (let i = 0; i < 8; i++) await call(busy, ["RPUSH", list, ...Array(50).fill("x".repeat(6000))]);
  const [reader, ...scanners] = await busy.connect(50);
  reader!.stall(300);
  const read = ask(reader!, [["LRANGE", list, "0", "-1"]]);
  await busy.cluster.wait(200);
  await call(busy, ["LPUSH", list, "new"]);
  void send(busy, [endless()]);
  await busy.cluster.wait(500);
  const scans = await busy.finish(Promise.all(scanners.map((each) => ask(each, [["KEYS", "none"]]))));
  expect(scans.flat(2)).toEqual([]);
  expect((await busy.finish(read))[0]).toHaveLength(400);
});

test("MONITOR on a blocked node shows what the other nodes have done meanwhile", async () => {
  const busy = await start("monitor", { groups: 4 });
  const [monitor] = await busy.connect(1);
  await busy.finish(ask(monitor!, [["MONITOR"]]));
  await busy.cluster.wait(1500);
  const long = send(busy, [script(20)]);
  await busy.cluster.wait(10_000);
  await busy.finish(send(busy, [["SET", keyIn(2, "marker"), "1"]], busy.cluster.machines[2]));
  await busy.finish(long);
  const lines = [];
  while (monitor!.isOpen) lines.push(String(await busy.finish(monitor!.receive(4000))));
  expect(lines.join()).toContain("marker");
});

test("a step that waits for the end of a rest is cancelled if its client gives up", async () => {
  const busy = await start("rest", FOLLOWER);
  await call(busy, script(6));
  const [client] = await busy.connect(1);
  expect(await busy.finish(ask(client!, [script(6)], 4000))).toEqual(["no reply"]);
  await busy.cluster.wait(19_000);
  expect(await busy.counters([KEY])).toEqual(["1"]);
});

test.each([
  [500, /more than 500 ms of CPU time; .* --script-cpu-ms$/],
  [9000, /more than 9000 ms of CPU time; .* --script-cpu-ms$/],
])("the limit --script-cpu-ms %d applies to every attempt", async (scriptCpuMs, error) => {
  const busy = await start(`limit of ${scriptCpuMs}`, { ...FOLLOWER, timings: { scriptCpuMs } });
  for (let attempt = 0; attempt < 2; attempt++) expect((await call(busy, endless())).reply).toMatch(error);
  busy.expectNoElection();
});

test("a long step may make only as many changes as the memory allows", async () => {
  const busy = await startBusy("changes", { isSingle: true });
  const writing = (count: number): Words => {
    const text = `${loop(30)} for i = 1, ${count} do redis.call('incr', KEYS[1]) end`;
    return ["EVAL", text, "1", KEY];
  };
  expect((await call(busy, writing(131_073))).reply).toMatch(/at most 131072 changes; nothing was changed/);
  expect((await call(busy, writing(131_073))).reply).toMatch(/stopped early, .* raise --step-mib/);
  expect((await call(busy, writing(1000), ["GET", KEY])).reply).toBe("1000");
});

test("the other nodes stay ready, and keep their view of the blocked one", async () => {
  const busy = await start("ready", { ...FOLLOWER, groups: 4 });
  const [, ...others] = busy.cluster.machines;
  const result = send(busy, [script(25)]);
  const reasons = new Set<string>();
  while (Bun.peek.status(result) === "pending") {
    await busy.cluster.wait(100);
    for (const { components } of others) {
      reasons.add(components!.readiness.check().reason);
      for (const { state } of components!.status().peers) if (state === "dead") reasons.add(state);
    }
  }
  expect([...reasons]).toEqual(["ready"]);
});

describe("a node that falls silent", () => {
  /** Runs a script that ends after 3 s, and stops the process of `node` before its pause has ended. */
  async function freezeInPause(busy: Busy, node: SimulatedMachine, shard = 0): Promise<void> {
    await call(busy, script(3, "", keyIn(shard, "count")));
    node.process!.run(() => node.pause());
    await busy.cluster.until(() => node.isPaused);
  }

  test("in its pause causes no election for 8 s", async () => {
    const busy = await start("short silence", FOLLOWER);
    const [leader] = busy.cluster.machines;
    await freezeInPause(busy, leader);
    const result = send(busy, [["INCR", KEY]]);
    await busy.cluster.wait(8000);
    expect(busy.entry.components!.status().peers.map(({ state }) => state)).not.toContain("dead");
    leader.resume();
    expect((await busy.finish(result)).reply).toBe("2");
    busy.expectNoElection();
  });

  test("in its pause is replaced after 10 s", async () => {
    const busy = await start("long silence", FOLLOWER);
    await freezeInPause(busy, busy.cluster.machines[0]);
    const { reply, seconds } = await call(busy, ["INCR", KEY]);
    expect([reply, seconds > 9, seconds < 13]).toEqual(["2", true, true]);
  });

  test("after its pause is replaced as fast as usual", async () => {
    const busy = await start("later silence", FOLLOWER);
    const [leader] = busy.cluster.machines;
    await call(busy, script(3));
    await busy.cluster.wait(1200);
    leader.process!.run(() => leader.pause());
    const { reply, seconds } = await call(busy, ["INCR", KEY]);
    expect([reply, seconds < 2]).toEqual(["2", true]);
  });

  test("in its pause still counts for the majority of its leader", async () => {
    const busy = await start("silent follower", { groups: 4 });
    const [n1, n2, n3] = busy.cluster.machines;
    await busy.cluster.lead(2, n1);
    n3.end("killed");
    await freezeInPause(busy, n2, 1);
    const { term } = n1.describe(shardId(0), 0)!;
    const result = send(busy, [["INCR", KEY]]);
    await busy.cluster.wait(8000);
    expect(Bun.peek.status(result)).toBe("pending");
    n2.resume();
    expect([(await busy.finish(result)).reply, n1.describe(shardId(0), 0)!.term]).toEqual(["1", term]);
  });
});

test.each([3000, 19_000])("a script takes effect once if its leader is killed after %d ms", async (ms) => {
  const busy = await start(`killed after ${ms}`, FOLLOWER);
  const result = send(busy, [script(20)]);
  await busy.cluster.wait(ms);
  busy.cluster.machines[0].end("killed");
  expect((await busy.finish(result)).reply).toBe("1");
  expect(await busy.counters([KEY])).toEqual(["1"]);
});

test("status and doctor name a leader in a long step as busy, and not as lost", async () => {
  const busy = await startBusy("status", FOLLOWER);
  const [connection] = await busy.connect(1);
  const step = ask(connection!, [counting([keyIn(0, "count")], 8000)]);
  await busy.cluster.wait(3000);
  const response = await busy.cluster.execute(busy.entry, { kind: "status", scope: "cluster" });
  if (typeof response === "string" || response.kind !== "clusterStatus") throw new Error("no status");
  const findings = [CHECKS.nodes!, CHECKS.redundancy!].flatMap((check) => [...check(response.status, 0)]);
  expect(findings.map(({ severity, cause }) => `${severity}: ${cause}`)).toEqual([
    "warning: is busy with a long step or a large write, and was not checked",
    "warning: the requests for 4 of 4 shards wait for n1",
  ]);
  await busy.finish(step);
});
