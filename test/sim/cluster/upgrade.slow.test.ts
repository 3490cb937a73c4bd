/**
 * Clusters whose nodes are upgraded one by one, and what the simulator finds if a new log command is used too
 * early.
 */
import { expect, test } from "bun:test";
import { rounds } from "../../support/rounds.ts";
import { testSeed } from "../../support/seed.ts";
import { FEATURE_LEVEL_MUTANTS } from "../mutants/feature-levels.ts";
import { MutantTree } from "../mutants/mutant-tree.ts";
import { DEFAULT_OPTIONS, flagsOf } from "../runs/options.ts";
import { simulate } from "../simulation.ts";

const RUNS = rounds(1, 3);

test("a cluster keeps its promises while its nodes are upgraded one by one", async () => {
  const first = testSeed("upgrades");
  for (let seed = first; seed < first + RUNS; seed++) {
    const options = { ...DEFAULT_OPTIONS, seed, scenario: "upgrade" } as const;
    const { problem } = await simulate(options);
    expect(`${flagsOf(options)}: ${problem}`).toEndWith(": undefined");
  }
});

test("the simulator finds out when nodes use a feature that others do not have yet", async () => {
  using tree = new MutantTree();
  for (const mutant of FEATURE_LEVEL_MUTANTS) {
    using _bug = tree.plant(mutant);
    // The seed chooses the level at which a run begins, and the first bug shows only at level 1.
    const small = { faults: [], nodes: 3, clients: 3, isLeaderless: false, isCold: false };
    const failure = await tree.simulate(
      { ...DEFAULT_OPTIONS, ...small, scenario: "upgrade", hasPriorities: false },
      40,
    );
    expect(failure?.problem, mutant.name).toContain("NewerVersionError");
  }
});
