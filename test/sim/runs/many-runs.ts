import { join } from "node:path";
import type { RunResult } from "../simulation.ts";
import type { SimulationOptions } from "./options.ts";

export interface ManyRuns {
  /** The options of the first run. The other runs use the seeds after it. */
  readonly options: SimulationOptions;
  readonly runs: number;
  /** How many processes run at the same time. */
  readonly workers: number;
  /** Called when a run ends, in no particular order. Returns false to start no more runs. */
  readonly done: (result: RunResult) => boolean;
  /** Time limit of a run: ten minutes by default. */
  readonly runMsMax?: number;
  /** The path of `worker.ts` in another copy of the source tree, to run that code. */
  readonly worker?: string;
}

const WORKER = join(import.meta.dir, "worker.ts");
/** A worker process is replaced after this many runs, to free its memory. */
const RUNS_PER_PROCESS = 200;
/** A run that takes longer is stuck, even on a busy machine. */
const RUN_MS_MAX = 600_000;

const ENGINE_OPTIONS = {
  // Each node has a Lua instance. Bun has few "fast" WebAssembly memories, and collects all garbage whenever
  // none is free.
  BUN_JSC_useWasmFastMemory: "0",
  // A run has no hot loop, so the top tier of the JIT compiler costs more CPU time than it saves.
  BUN_JSC_useFTLJIT: "0",
  // The workers use all cores, so the garbage collector gains nothing from threads.
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_numberOfGCMarkers: "1",
  BUN_JSC_largeHeapSize: String(256 * 1024 * 1024),
} as const;

/**
 * Runs many seeds in worker processes. If a process ends or hangs during a run, that run has failed. Throws
 * if a process does not start.
 */
export async function runMany(parts: ManyRuns): Promise<void> {
  const { options, runs, workers, done } = parts;
  let next = 0;
  let goesOn = true;
  const takeSeed = (): number | undefined => (goesOn && next < runs ? options.seed + next++ : undefined);
  const report = (result: RunResult): void => {
    if (!done(result)) goesOn = false;
  };
  const work = async (): Promise<void> => {
    while (goesOn && next < runs) await runProcess(parts, takeSeed, report);
  };
  await Promise.all(Array.from({ length: Math.min(workers, runs) }, work));
}

/** Runs one seed in a process of its own, for at most `limitMs` of real time. */
export async function runApart(options: SimulationOptions, limitMs: number): Promise<RunResult> {
  let result: RunResult | undefined;
  const done = (found: RunResult): boolean => {
    result = found;
    return true;
  };
  await runMany({ options, runs: 1, workers: 1, done, runMsMax: limitMs });
  return result!;
}

async function runProcess(
  { options, runMsMax = RUN_MS_MAX, worker = WORKER }: ManyRuns,
  takeSeed: () => number | undefined,
  report: (result: RunResult) => void,
): Promise<void> {
  let seed: number | undefined;
  let left = RUNS_PER_PROCESS;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isLate = false;
  let hasStarted = false;
  const giveUp = (): void => {
    isLate = true;
    child.kill("SIGKILL");
  };
  const child = Bun.spawn([process.execPath, worker], {
    stdio: ["ignore", "inherit", "inherit"],
    env: { ...process.env, ...ENGINE_OPTIONS },
    ipc: (message: "ready" | RunResult) => {
      hasStarted = true;
      clearTimeout(timer);
      if (message !== "ready") report(message);
      seed = left-- > 0 ? takeSeed() : undefined;
      if (seed === undefined) child.kill();
      else {
        child.send({ ...options, seed });
        timer = setTimeout(giveUp, runMsMax);
      }
    },
  });
  await child.exited;
  clearTimeout(timer);
  if (!hasStarted)
    throw new Error(`a worker process ended (${child.signalCode ?? child.exitCode}) before its first run`);
  if (seed === undefined) return;
  const end = `its process ended (${child.signalCode ?? child.exitCode}) during the run`;
  report({
    ...NOTHING,
    seed,
    problem: isLate ? `it took longer than ${runMsMax / 1000} s and was stopped` : end,
  });
}

/** The result of a run that did not end. */
const NOTHING: Omit<RunResult, "seed" | "problem"> = {
  ok: false,
  trace: "",
  events: 0,
  simulatedS: 0,
  faults: {},
  lastEvents: [],
  operations: 0,
  snapshots: 0,
  planned: 0,
  profile: undefined,
};
