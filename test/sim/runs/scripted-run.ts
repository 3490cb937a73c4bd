/** Runs a scenario that has a script and checks of its own, instead of those of `Simulation`. */
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { RunResult } from "../simulation.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { Trace } from "./trace.ts";

export interface ScriptedRun {
  readonly seed: number;
  readonly clock: VirtualClock;
  readonly trace: Trace;
  readonly machines: readonly SimulatedMachine[];
  /** Describes the problem of a script that has not ended after `RUN_MS_MAX`. */
  readonly overdue: () => string;
}

const RUN_MS_MAX = 120_000;

/** Advances the clock until `script` has ended or a node has failed. */
export async function runScript(
  { seed, clock, trace, machines, overdue }: ScriptedRun,
  script: Promise<void>,
): Promise<Omit<RunResult, "faults" | "operations">> {
  let problem: string | undefined;
  let isDone = false;
  script.then(
    () => {
      isDone = true;
    },
    (error: Error) => {
      problem = error.message;
    },
  );
  while (!isDone && problem === undefined) {
    if (clock.nowMs() > RUN_MS_MAX) problem = overdue();
    problem ??= machines.flatMap(({ failures }) => failures)[0];
    await clock.step();
  }
  return {
    seed,
    ok: problem === undefined,
    trace: trace.hash,
    events: trace.events,
    simulatedS: Math.round(clock.nowMs()) / 1000,
    problem,
    lastEvents: trace.last,
    snapshots: 0,
    planned: 0,
    profile: undefined,
  };
}
