/** The embedded engine beside others. Each turn is a run of the workload `engine`. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../test/house/source-files.ts";
import type { Figure, Op } from "../engine/benchmarks.ts";
import { type Effort, isSelected } from "../harness/harness.ts";
import type { Sample } from "../harness/meter.ts";
import { flagsOf, isInstalled, runProgram } from "../harness/programs.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";

const ROWS = {
  readrandom: "engine: random get",
  readmissing: "engine: absent key",
  seekrandom: "engine: seek",
  readseq: "engine: scan",
  fillrandom: "engine: random fill, not synced",
} as const satisfies Partial<Record<Op, string>>;
/** Of fewer keys, the processor's cache would hold a large part. */
const KEYS = 1_000_000;
const BASELINE_KEYS = 300_000;
const PROGRAM = "bench/engine.ts";

/** Beside LevelDB and LMDB, and beside RocksDB if db_bench is installed. */
export async function besideEngines(effort: Effort): Promise<Measured[]> {
  const rows = Object.entries(ROWS).filter(([, what]) => isSelected(what, effort));
  if (rows.length === 0) return [];
  const flags = flagsOf({
    engine: "all",
    num: Math.ceil(KEYS * effort.scale),
    ops: rows.map(([op]) => op).join(),
  });
  if (isInstalled("db_bench")) flags.push("--rocksdb");
  const { samples } = await takeTurns("engines", { all: ROOT }, effort, (root, round) =>
    runEngines(root, [...flags, `--seed=${round + 1}`]),
  );
  return rows.map(([op, what]) => {
    const figures = samples.all!.flat().filter((figure) => figure.op === op);
    const sides = Map.groupBy(figures, ({ engine }) => (engine === "flotilla" ? "ours" : engine));
    return { what, samples: Object.fromEntries([...sides].map(([side, all]) => [side, all.map(sampleOf)])) };
  });
}

/** Needs a checkout directory, because a release or commit is unpacked without its benchmarks. */
export async function besideBaselineEngine(checkout: string, effort: Effort): Promise<Measured[]> {
  if (!isSelected(ROWS.readrandom, effort) || !existsSync(join(checkout, PROGRAM))) return [];
  const flags = flagsOf({
    engine: "flotilla",
    ops: "readrandom",
    num: Math.ceil(BASELINE_KEYS * effort.scale),
  });
  const measure = async (root: string): Promise<Sample> => sampleOf((await runEngines(root, flags))[0]!);
  return [await takeTurns(ROWS.readrandom, { ours: ROOT, baseline: checkout }, effort, measure)];
}

async function runEngines(root: string, flags: readonly string[]): Promise<Figure[]> {
  const output = await runProgram([process.execPath, join(root, PROGRAM), "--json", ...flags]);
  return Bun.JSONL.parse(output) as Figure[];
}

function sampleOf(figure: Figure): Sample {
  return { opsPerSecond: figure.ops_s, cpuMicros: figure.process_cpu_us_op };
}
