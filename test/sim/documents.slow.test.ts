/** Runs of the simulator with `--documents`. No seed chooses those clients, so other runs lack them. */
import { expect, test } from "bun:test";
import { testSeed } from "../support/seed.ts";
import { DEFAULT_OPTIONS, flagsOf, type SimulationOptions } from "./runs/options.ts";
import { simulate } from "./simulation.ts";

/** A seed whose faults let nothing through proves nothing, so the next seeds follow, up to this many. */
const RUNS_MAX = 10;

test("a document and a Bloom filter stay correct during transactions", async () => {
  const first = testSeed("documents");
  let count = 0;
  for (let seed = first; count === 0 && seed < first + RUNS_MAX; seed++) {
    const options: SimulationOptions = {
      ...DEFAULT_OPTIONS,
      seed,
      scenario: "transactions",
      nodes: 3,
      operationsMax: 0,
      isLeaderless: false,
      hasDocuments: true,
    };
    const { problem, counts } = await simulate(options);
    expect(problem, `bun run sim ${flagsOf(options)} --trace`).toBeUndefined();
    count += counts!.documentEdits!;
  }
  expect(count).toBeGreaterThan(0);
});
