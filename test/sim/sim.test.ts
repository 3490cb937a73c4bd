/** The flags of the simulator, and its assumptions about the source. `runs.slow.test.ts` runs it. */
import { expect, spyOn, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { NODE_LOGS } from "./faults/triggers.ts";
import { MUTANTS } from "./mutants/all.ts";
import { DETECTORS } from "./mutants/detectors.ts";
import { plant } from "./mutants/mutant.ts";
import { parseSimArguments } from "./runs/arguments.ts";
import { DEFAULT_OPTIONS, flagsOf, parseFaults, type SimulationOptions } from "./runs/options.ts";

const ROOT = join(import.meta.dir, "../..");

test("the flags of a run give the same options again", () => {
  const options: SimulationOptions = {
    seed: 5,
    nodes: 5,
    faults: parseFaults("crash,diskloss"),
    minutes: 0.5,
    clients: 2,
    scenario: "bootstrap",
    isLeaderless: true,
    isCold: false,
    hasSlowLinks: true,
    hasPriorities: true,
    hasFiveVoters: false,
    hasCpuTime: true,
    hasLastingFaults: true,
    operationsMax: 40,
    only: [1, 4],
  };
  expect(parseSimArguments(flagsOf(options).split(" ")).options).toEqual(options);
  expect(parseSimArguments(["--seed", "9"]).options).toEqual({ ...DEFAULT_OPTIONS, seed: 9 });
  expect(() => parseFaults("crash,hail")).toThrow('there is no fault "hail"');
});

test("invalid flags and combinations of flags are rejected", () => {
  const said: string[] = [];
  const refuse = (...flags: string[]) => {
    const complaints = spyOn(process.stderr, "write").mockImplementation((text) => said.push(`${text}`) > 0);
    try {
      expect(() => parseSimArguments(flags)).toThrow();
    } finally {
      complaints.mockRestore();
    }
    return said.at(-1);
  };
  expect(refuse("--nodes", "9")).toContain("expected a whole number from 0 to 7");
  expect(refuse("--seed", "")).toContain("expected a whole number of at least 0");
  expect(refuse("--runs", "3", "--shrink")).toContain("--shrink works with one run only");
  expect(refuse("--runs", "3", "--trace")).toContain("--trace works with one run only");
  expect(parseSimArguments(["--seed", "3", "--shrink"]).shrink).toBe(true);
});

test("nodes still log the lines that the simulator waits for", async () => {
  const sources = await Promise.all(
    [...new Bun.Glob("src/**/*.ts").scanSync({ cwd: ROOT })]
      .filter((path) => !path.endsWith(".test.ts"))
      .map((path) => Bun.file(join(ROOT, path)).text()),
  );
  for (const line of Object.values(NODE_LOGS)) {
    expect(sources.filter((source) => source.includes(`log.info("${line}"`))).toHaveLength(1);
  }
});

test("every mutant applies, and has its own name", () => {
  for (const mutant of MUTANTS) {
    const text = readFileSync(join(ROOT, mutant.file), "utf8");
    expect(plant(mutant, text)).not.toBe(text);
  }
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
});

test("every mutant has one detector, whose flags are valid or whose file exists", () => {
  expect(DETECTORS.map(([name]) => name).sort()).toEqual(MUTANTS.map(({ name }) => name).sort());
  for (const [, detector] of DETECTORS) {
    if ("sim" in detector) parseSimArguments(detector.sim.split(" ").filter(Boolean));
    else expect(existsSync(join(ROOT, detector.file)), detector.file).toBe(true);
  }
});
