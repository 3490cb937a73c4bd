/** More scripts and reads than a leader can execute within the request timeout. */
import { describe, expect, test } from "bun:test";
import type { RedisConnection } from "../clients/redis-connection.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import {
  ask,
  type Busy,
  counterOf,
  counting,
  FOLLOWER,
  LAYOUTS,
  type Layout,
  LEADER,
  startBusy,
} from "./busy-cluster.ts";

/** Their scripts take nine seconds together. */
const CLIENTS = 300;
const REQUEST_TIMEOUT_MS = 5000;
const NEIGHBOUR_MS_MAX = 300;
const NEIGHBOURS: readonly Words[] = [
  ["GET", keyIn(0, "string")],
  ["HGET", keyIn(0, "hash"), "field"],
  ["SET", keyIn(0, "lock"), "mine"],
  ["EVAL", "return redis.call('pexpire', KEYS[1], 60000)", "1", keyIn(0, "lease")],
];

/** A client's pipeline. It increments each of `keys` once, and each reply is 1. */
type Load = (client: number) => { readonly keys: Words; readonly commands: readonly Words[] };

const script =
  (shardsOf: (client: number) => number[], durationMs = 30, isGenerated = false): Load =>
  (client) => {
    const keys = shardsOf(client).map((shard) => counterOf(client, shard));
    return { keys, commands: [counting(keys, durationMs, isGenerated ? `${client}` : "")] };
  };
const SCRIPT = script(() => [0]);
const SPANNING_SCRIPT = script(() => [0, 1]);
const SPANNING_PIPELINE: Load = (client) => {
  const keys = [1, 0, 2].map((shard) => counterOf(client, shard));
  return { keys, commands: keys.map((key, i) => (i === 1 ? counting([key]) : ["INCR", key])) };
};
const LOADS: [string, Load, Layout & { readonly clients?: number }][] = [
  ["one script", SCRIPT, {}],
  ["generated scripts", script(() => [0], 30, true), {}],
  // The groups of a node take turns, so a neighbour waits for a few scripts of each. These must be shorter.
  ["scripts in four groups", script((client) => [client % 4], 10), { groups: 4, clients: 800 }],
  ["scripts across groups", SPANNING_SCRIPT, { groups: 4 }],
  ["pipelines across groups", SPANNING_PIPELINE, { groups: 4, pipelineOrder: "group" }],
  ["ordered pipelines across groups", SPANNING_PIPELINE, { groups: 4, pipelineOrder: "connection" }],
];

/**
 * Lets each client send its pipeline. They begin 2 ms apart, because the cost factor also multiplies the time
 * for parsing: a burst would count like one of thousands of clients.
 */
async function startLoad(busy: Busy, load: Load, clients = CLIENTS, nodes = [busy.entry]) {
  const connections: RedisConnection[] = [];
  for (const node of nodes) connections.push(...(await busy.connect(clients / nodes.length, node)));
  const outcomes = connections.map(async (connection, client) => {
    const { keys, commands } = load(client);
    await connection.pause(2 * client);
    return { keys, replies: await ask(connection, commands), atMs: busy.clock.nowMs() };
  });
  return { outcomes: Promise.all(outcomes) };
}

describe.each(LAYOUTS)("%s", (where, layout) => {
  test.each(LOADS)("%s: all run once, and light commands pass", async (name, load, variation) => {
    // By default, the connections would hide timeouts by repeating their commands.
    const busy = await startBusy(`${name} ${where}`, { ...layout, ...variation, redisOutage: "errors" });
    const stopNeighbours = await busy.startNeighbours(NEIGHBOURS);
    const outcomes = await busy.finish((await startLoad(busy, load, variation.clients)).outcomes);
    expect(new Set(outcomes.flatMap(({ replies }) => replies))).toEqual(new Set(["1"]));
    await stopNeighbours(NEIGHBOUR_MS_MAX);
    expect(new Set(await busy.counters(outcomes.flatMap(({ keys }) => keys)))).toEqual(new Set(["1"]));
    busy.expectNoElection();
  });

  test("scripts that the node compiles by default: all run once, and light commands pass", async () => {
    const busy = await startBusy(`compiled scripts ${where}`, { ...layout, compileScripts: "hot" });
    // A compiled loop takes no virtual time, but the commands in it do.
    const text = "for i = 1, 500 do redis.call('exists', KEYS[1]) end return redis.call('incr', KEYS[1])";
    const load: Load = (client) => {
      const key = counterOf(client);
      return { keys: [key], commands: [["EVAL", text, "1", key]] };
    };
    // The first runs are interpreted, and take longer than `NEIGHBOUR_MS_MAX` allows for.
    for (let i = 0; i < 30; i++) await busy.cluster.ask(busy.entry, load(-1).commands[0]!);
    const stopNeighbours = await busy.startNeighbours(NEIGHBOURS);
    const startMs = busy.clock.nowMs();
    const outcomes = await busy.finish((await startLoad(busy, load)).outcomes);
    expect(new Set(outcomes.flatMap(({ replies }) => replies))).toEqual(new Set(["1"]));
    expect(busy.clock.nowMs() - startMs).toBeGreaterThan(REQUEST_TIMEOUT_MS);
    expect(busy.compilations()).toMatchObject({ bailOuts: { error: 0, unsupported: 0, budget: 0 } });
    expect(busy.compilations().runs).toBeGreaterThan(CLIENTS);
    await stopNeighbours(NEIGHBOUR_MS_MAX);
    expect(new Set(await busy.counters(outcomes.flatMap(({ keys }) => keys)))).toEqual(new Set(["1"]));
    busy.expectNoElection();
  });

  test("large reads all succeed, and light commands pass", async () => {
    const busy = await startBusy(`large reads ${where}`, layout);
    const key = keyIn(0, "large");
    const fields = Array.from({ length: 300 }, (_, i) => [`${1000 + i}`, "v".repeat(200)]).flat();
    await busy.cluster.ask(busy.entry, ["HSET", key, ...fields]);
    const stopNeighbours = await busy.startNeighbours(NEIGHBOURS);
    const startMs = busy.clock.nowMs();
    const load = await startLoad(busy, () => ({ keys: [], commands: [["HGETALL", key]] }), 420);
    for (const { replies } of await busy.finish(load.outcomes)) expect(replies).toEqual([fields]);
    expect(busy.clock.nowMs() - startMs).toBeGreaterThan(REQUEST_TIMEOUT_MS);
    await stopNeighbours(NEIGHBOUR_MS_MAX);
    busy.expectNoElection();
  });
});

test("a script that runs for longer than the election timeout causes no election", async () => {
  const busy = await startBusy("long script", { timings: { scriptCpuMs: 4000 } });
  expect(await busy.cluster.ask(busy.entry, counting([counterOf(0)], 3000))).toBe("1");
  await busy.cluster.wait(1000);
  busy.expectNoElection();
});

describe.each([
  ["scripts in one group", SCRIPT, 1],
  ["scripts across groups", SPANNING_SCRIPT, 4],
])("under a backlog of %s", (name, load, groups) => {
  /** Checks that each script has run as often as its reply says. */
  async function expectHonestReplies(
    busy: Busy,
    outcomes: readonly { readonly keys: Words; readonly replies: readonly unknown[] }[],
  ): Promise<void> {
    const counts = await busy.counters(outcomes.flatMap(({ keys }) => keys));
    for (const { keys, replies } of outcomes) {
      const runs = [...new Set(counts.splice(0, keys.length).map((count) => count ?? "0"))];
      const allowed = /^1$/.test(`${replies}`) ? "1" : /^TIMEOUT/.test(`${replies}`) ? "[01]" : "0";
      expect(`${replies}`).toMatch(/^(1$|TIMEOUT|CLUSTERDOWN|TRYAGAIN)/);
      expect(`${runs} runs of ${keys}: ${replies}`).toMatch(new RegExp(`^${allowed} runs`));
    }
  }

  test.each(["killed", "paused"])("the leader is %s, and no script runs twice", async (fault) => {
    const busy = await startBusy(`${name}, ${fault} leader`, { ...FOLLOWER, groups });
    const [leader, ...followers] = busy.cluster.machines;
    const { outcomes } = await startLoad(busy, load, CLIENTS, followers);
    await busy.cluster.wait(2000);
    expect(busy.backlog()).toBeGreaterThan(CLIENTS / 4);
    if (fault === "killed") leader.end("killed");
    else leader.pause();
    await busy.cluster.wait(4000);
    if (fault === "killed") leader.boot();
    else leader.resume();
    const results = await busy.finish(outcomes);
    await expectHonestReplies(busy, results);
    expect(results.flatMap(({ replies }) => replies).filter((reply) => reply !== "1")).toEqual([]);
  });

  // While a node reaches no other replica, its requests fail at once after the first timeout. Stalled groups
  // give it no such hint.
  test.each([
    ["lost", "the leader", LEADER],
    ["lost", "a follower", FOLLOWER],
    ["stalled", "a follower", FOLLOWER],
  ])("the majority is %s, and the clients on %s get their errors promptly", async (fault, where, layout) => {
    const busy = await startBusy(`${name} on ${where}, ${fault} majority`, {
      ...layout,
      groups,
      redisOutage: "errors",
    });
    const { machines, network } = busy.cluster;
    const { outcomes } = await startLoad(busy, load);
    await busy.cluster.wait(2000);
    expect(busy.backlog()).toBeGreaterThan(CLIENTS / 2);
    if (fault === "stalled") network.filters.add(() => true);
    else for (const machine of machines) if (machine !== busy.entry) machine.end("powerLost");
    const lostMs = busy.clock.nowMs();
    const lastMs = Math.max(...(await busy.finish(outcomes)).map(({ atMs }) => atMs));
    expect(lastMs - lostMs).toBeLessThan(REQUEST_TIMEOUT_MS + 1000);
    network.healAll();
    for (const machine of machines) machine.boot();
    await busy.cluster.wait(5000);
    await expectHonestReplies(busy, await outcomes);
  });
});

test("a write whose response was lost runs once, although its retry waits at a busy leader", async () => {
  const busy = await startBusy("lost response", FOLLOWER);
  const { cluster } = busy;
  const [leader, follower] = cluster.machines;
  const [client] = await busy.connect(1);
  cluster.network.setLink(leader.name, follower.name, "stalled");
  const replies = ask(client!, [counting([counterOf(-1)], 0)]);
  await cluster.wait(100);
  // These scripts form three lines by their numbers of keys, so some firm script always precedes the retry.
  const load = script((i) => Array(8 ** (i % 3)).fill(0), 100);
  const { outcomes } = await startLoad(busy, load, 21, [leader]);
  await cluster.wait(300);
  cluster.network.breakConnections(follower.name, leader.name, "both");
  cluster.network.healAll();
  expect(await busy.finish(replies)).toEqual(["1"]);
  await busy.finish(outcomes);
  expect(await busy.counters([counterOf(-1)])).toEqual(["1"]);
});
