/** Tests of the simulator, and some random runs of it. `bun run sim --runs N` makes more runs. */
import { expect, test } from "bun:test";
import { HANG_MS } from "../support/hang-limit.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { FAULT_KINDS } from "./faults/fault-kinds.ts";
import { runApart, runMany } from "./runs/many-runs.ts";
import { DEFAULT_OPTIONS, flagsOf, type SimulationOptions } from "./runs/options.ts";
import { type RunResult, simulate } from "./simulation.ts";

const RUNS = rounds(6, 30);

/** Runs the simulator, and throws an error with the problem and the command that shows it. */
async function run(options: SimulationOptions): Promise<RunResult> {
  const result = await simulate(options);
  if (result.ok) return result;
  throw new Error(reportOf(options, result));
}

function reportOf(options: SimulationOptions, { problem, lastEvents }: RunResult): string {
  return `bun run sim ${flagsOf(options)} --trace\n${problem}\n${lastEvents.join("\n")}`;
}

test(`a cluster keeps its promises under random faults, with ${RUNS} seeds`, async () => {
  const seed = testSeed("sim");
  let snapshots = 0;
  const faults = new Set<string>();
  const failed: string[] = [];
  await runMany({
    options: { ...DEFAULT_OPTIONS, seed },
    runs: RUNS,
    workers: navigator.hardwareConcurrency,
    done: (result) => {
      if (!result.ok) failed.push(reportOf({ ...DEFAULT_OPTIONS, seed: result.seed }, result));
      snapshots += result.snapshots;
      for (const kind of Object.keys(result.faults)) faults.add(kind);
      return failed.length === 0;
    },
  });
  expect(failed).toEqual([]);
  console.log(`sim: ${faults.size} kinds of faults, ${snapshots} snapshots installed`);
  expect(faults.size).toBeGreaterThan(Math.min(RUNS, 12));
  expect(snapshots).toBeGreaterThan(0);
});

const SHORT: SimulationOptions = { ...DEFAULT_OPTIONS, minutes: 0.03, faults: FAULT_KINDS };

test("a seed always gives the same run, to the byte, and another seed another one", async () => {
  const shown: string[][] = [[], []];
  const first = await simulate({ ...SHORT, seed: 7 }, (line) => shown[0]!.push(line));
  const again = await simulate({ ...SHORT, seed: 7 }, (line) => shown[1]!.push(line));
  expect(shown[1]).toEqual(shown[0]!);
  expect(again.trace).toBe(first.trace);
  expect(again.events).toBe(first.events);
  expect((await simulate({ ...SHORT, seed: 8 })).trace).not.toBe(first.trace);
});

test("the first script of a process takes no more virtual time than a later one", async () => {
  const options: SimulationOptions = { ...DEFAULT_OPTIONS, seed: 201034, minutes: 0.02, hasSearch: true };
  await simulate(options);
  expect((await runApart(options, HANG_MS)).trace).toBe((await simulate(options)).trace);
});

test("a seed gives the same run in any process, after any other runs", async () => {
  const hashes = async (seed: number, runs: number, workers: number): Promise<Map<number, string>> => {
    const found = new Map<number, string>();
    const done = (result: RunResult): boolean => {
      found.set(result.seed, result.trace);
      return true;
    };
    await runMany({ options: { ...SHORT, seed }, runs, workers, done });
    return found;
  };
  const together = await hashes(21, 3, 2);
  const apart = await hashes(23, 1, 1);
  expect([...together.keys()].sort()).toEqual([21, 22, 23]);
  for (const [seed, hash] of apart) expect(together.get(seed)).toBe(hash);
});

test("a run that takes too long is stopped and reported", async () => {
  const result = await runApart({ ...DEFAULT_OPTIONS, minutes: 60 }, 50);
  expect(result.ok).toBe(false);
  expect(result.problem).toBe("it took longer than 0.05 s and was stopped");
});

test("without faults nothing fails and clients get answers", async () => {
  const result = await run({ ...SHORT, seed: 3, faults: [] });
  expect(result.faults).toEqual({});
  expect(result.operations).toBeGreaterThan(50);
});

test("an idle cluster is quiescent, so that hours of it can be simulated", async () => {
  const result = await run({ ...DEFAULT_OPTIONS, seed: 7, faults: [], minutes: 2, operationsMax: 0 });
  expect(result.events / result.simulatedS).toBeLessThan(600);
});

test("the cluster survives a founder that loses its disk before all founders have met", async () => {
  const result = await run({ ...DEFAULT_OPTIONS, seed: 5, scenario: "bootstrap" });
  expect(result.faults.diskloss).toBe(1);
  expect(result.operations).toBeGreaterThan(50);
});

test("a cluster that lost its majority is recovered, with every write that a surviving replica has", async () => {
  const seed = testSeed("lost-majority");
  for (let at = 0; at < rounds(4, 10); at++)
    await run({ ...DEFAULT_OPTIONS, seed: seed + at, scenario: "lost-majority" });
});

test("with tiny windows and little memory, every client gets its replies, and every gate ends empty", async () => {
  const seed = testSeed("gates");
  for (let at = 0; at < rounds(8, 30); at++)
    await run({ ...DEFAULT_OPTIONS, seed: seed + at, scenario: "gates" });
});

test("a client keeps its connection if its pop is only slow while memory is short", async () => {
  await run({ ...DEFAULT_OPTIONS, seed: 454345954, scenario: "gates" });
});

test.each([
  ["a large request that two nodes refuse in turn", 454345635],
  ["a watcher whose leader has no majority", 1116],
])("%s prolongs no pause", async (_, seed) => {
  await run({ ...DEFAULT_OPTIONS, seed });
});

test("job queues lose no element under random faults, and blocked workers learn their outcomes", async () => {
  const seed = testSeed("queues");
  let pops = 0;
  for (let at = 0; at < rounds(4, 12); at++)
    pops += (await run({ ...DEFAULT_OPTIONS, seed: seed + at, scenario: "queues" })).counts!.pops!;
  expect(pops).toBeGreaterThan(100);
});

test("watchers get events, backups are restored, and both give the same run again", async () => {
  const options = { ...DEFAULT_OPTIONS, seed: 1, scenario: "backup", faults: [], minutes: 0.04 } as const;
  const { counts, trace } = await run(options);
  expect(counts!.watchEvents).toBeGreaterThan(50);
  expect(counts!.restores).toBe(2);
  expect((await run(options)).trace).toBe(trace);
});

test("with cold disks, requests and entries wait, writes are paced, and a seed gives the same run again", async () => {
  const options = {
    ...SHORT,
    seed: 2,
    scenario: "any",
    faults: [],
    nodes: 3,
    clients: 3,
    isLeaderless: false,
    isCold: true,
  } as const;
  const { counts, trace } = await run(options);
  for (const name of ["parkedReads", "parkedWrites", "applyWaits", "pauses", "stops"])
    expect(counts![name], name).toBeGreaterThan(0);
  expect((await run(options)).trace).toBe(trace);
});

test.each(["any", "splits", "snapshots"] as const)(
  "a cache evicts under faults in the scenario %s",
  async (scenario) => {
    const { counts } = await run({ ...SHORT, seed: 3, scenario, isLeaderless: false, evicts: true });
    expect(counts!.evictions).toBeGreaterThan(0);
  },
);

test("leaders of a shard are cut off as soon as they are elected", async () => {
  const events: string[] = [];
  const result = await simulate({ ...DEFAULT_OPTIONS, seed: 5, scenario: "figure-8", faults: [] }, (line) =>
    events.push(line),
  );
  expect(result.problem).toBeUndefined();
  const count = (what: string) => events.filter((line) => line.includes(what)).length;
  expect(count("leads shard 0 in term")).toBeGreaterThan(4);
  expect(count("to all others, both ways: stalled")).toBeGreaterThan(3);
});

test("snapshot streams are interrupted, resumed and replaced by new ones", async () => {
  const events: string[] = [];
  for (const seed of [5, 6, 7, 8, 9, 10]) {
    const options = { ...DEFAULT_OPTIONS, seed, scenario: "snapshots", faults: [] } as const;
    const result = await simulate(options, (line) => events.push(line));
    expect(result.problem).toBeUndefined();
  }
  const count = (pattern: RegExp): number => events.filter((event) => pattern.test(event)).length;
  expect(count(/ streams to n\d: /)).toBeGreaterThan(2);
  expect(count(/ resumes its snapshot to n\d at part [1-9]/)).toBeGreaterThan(0);
  expect(count(/ sends a snapshot$/)).toBeGreaterThan(count(/ installed a snapshot$/));
  expect(count(/ imported tables$/)).toBeGreaterThan(3);
});
