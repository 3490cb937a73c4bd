/** Runs of the simulator with `--damage`. No seed chooses those faults, so other runs lack them. */
import { expect, test } from "bun:test";
import { testSeed } from "../support/seed.ts";
import { DEFAULT_OPTIONS, flagsOf, type SimulationOptions } from "./runs/options.ts";
import { simulate } from "./simulation.ts";

/** A seed whose damage causes no rebuild proves little, so the next seeds follow, up to this many. */
const RUNS_MAX = 10;

test.each(["any", "splits"] as const)(
  "damaged nodes rebuild themselves in the scenario %s",
  async (scenario) => {
    const first = testSeed("damaged tables");
    let rebuilds = 0;
    for (let seed = first; rebuilds === 0 && seed < first + RUNS_MAX; seed++) {
      const options: SimulationOptions = {
        ...DEFAULT_OPTIONS,
        seed,
        scenario,
        nodes: 3,
        damagesTables: true,
      };
      const { problem, counts } = await simulate(options);
      expect(problem, `bun run sim ${flagsOf(options)} --trace`).toBeUndefined();
      rebuilds += counts!.rebuilds ?? 0;
    }
    expect(rebuilds).toBeGreaterThan(0);
  },
);
