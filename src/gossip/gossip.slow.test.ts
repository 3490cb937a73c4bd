/**
 * The guarantees of gossip, in a simulator of its own. `RUNS` multiplies the number of seeds per scenario,
 * `SEED` repeats a run, and `GOSSIP_HOURS` sets the virtual hours of message loss.
 */
import { describe, expect, test } from "bun:test";
import {
  type Absence,
  DETECTION_MS_MAX,
  detectsCrash,
  recoversFromPartition,
  rejoinsAfterRestart,
  resumesAfterPause,
  spreadsFact,
  spreadsFairly,
  spreadsManyLeaders,
  toleratesBrokenLink,
  toleratesMessageLoss,
} from "../../test/support/gossip/scenarios.ts";
import { testSeed } from "../../test/support/seed.ts";

const SEED = testSeed("src/gossip/gossip.slow.test.ts");
const RUNS = Number(process.env.RUNS ?? 1);
const HOURS = Number(process.env.GOSSIP_HOURS ?? 1);

/** Runs a scenario with `runs` seeds, and names the seed of a failure. */
function runSeeds<T>(runs: number, scenario: (seed: number) => T): T[] {
  return Array.from({ length: runs * RUNS }, (_, run) => {
    const seed = (SEED + run * 7_919) % 2 ** 31;
    try {
      return scenario(seed);
    } catch (error) {
      throw new Error(`SEED=${SEED}, run ${run}, seed ${seed}: ${(error as Error).message}`, {
        cause: error,
      });
    }
  });
}

describe("all other nodes detect a crash within 3 s", () => {
  for (const [nodes, runs] of [
    ...[2, 3, 4, 5, 7, 10, 20].map((size) => [size, 20] as const),
    ...[50, 100, 200].map((size) => [size, 3] as const),
  ]) {
    test(`in a cluster of ${nodes}`, () => {
      const times = runSeeds(runs, (seed) => detectsCrash({ nodes, seed }));
      expect(Math.max(...times)).toBeLessThan(DETECTION_MS_MAX);
    });
  }
});

describe("no live node is declared dead", () => {
  for (const [nodes, share] of [
    [2, 1],
    [3, 1],
    [10, 0.5],
    [50, 0.05],
  ] as const) {
    test(`among ${nodes} nodes that lose a message in ten for ${HOURS * share} h`, () => {
      runSeeds(1, (seed) =>
        toleratesMessageLoss({ nodes, seed, hours: HOURS * share, lossPercent: 10, latencyMsMax: 20 }),
      );
    });
  }

  test("because of one broken link", () => {
    for (const nodes of [3, 5, 20]) runSeeds(2, (seed) => toleratesBrokenLink({ nodes, seed }));
  });

  test("by a process that was stopped", () => {
    for (const nodes of [3, 20]) runSeeds(5, (seed) => resumesAfterPause({ nodes, seed, latencyMsMax: 150 }));
  });
});

describe("an absent node is alive to all others again", () => {
  test("after a partition, with new facts from both sides", () => {
    for (const nodes of [2, 3, 5, 20]) runSeeds(5, (seed) => recoversFromPartition({ nodes, seed }));
    runSeeds(1, (seed) => recoversFromPartition({ nodes: 100, seed }));
  });

  for (const absence of ["dead", "left", "short"] satisfies Absence[]) {
    test(`after a restart (${absence})`, () => {
      for (const nodes of [2, 3, 20]) runSeeds(5, (seed) => rejoinsAfterRestart({ nodes, seed, absence }));
      runSeeds(1, (seed) => rejoinsAfterRestart({ nodes: 100, seed, absence }));
    });
  }

  test("after other nodes restarted with it", () => {
    runSeeds(5, (seed) => rejoinsAfterRestart({ nodes: 5, seed, absence: "short", together: 3 }));
  });

  test("after its first restart, when the others only remember its load", () => {
    runSeeds(5, (seed) => rejoinsAfterRestart({ nodes: 5, seed, absence: "short", again: false }));
  });
});

describe("a fact reaches all nodes", () => {
  test("within a number of rounds that grows with the logarithm of theirs", () => {
    for (const nodes of [3, 10, 50, 200]) runSeeds(5, (seed) => spreadsFact({ nodes, seed }));
  });

  test("even if there are very many new facts", () => {
    for (const nodes of [3, 10, 50])
      runSeeds(1, (seed) => spreadsManyLeaders({ nodes, seed, shards: 1024, lossPercent: 5, msMax: 60_000 }));
  });

  test("even if the node has many others to send", () => {
    runSeeds(5, (seed) => spreadsFairly({ nodes: 5, seed, msMax: 60_000 }));
  });
});
