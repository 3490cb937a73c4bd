/**
 * The raw results that `--results` saves. Each row has its conditions, because a later run can replace it.
 */
import { cpus, release, totalmem, type } from "node:os";
import manifest from "../../package.json";
import { counted } from "../../src/lib/counted.ts";
import { describeCommit } from "../harness/baseline.ts";
import { runProgram } from "../harness/programs.ts";
import { MIB } from "../harness/usage.ts";
import { PARTS, type PartName, type RowSamples } from "./parts.ts";

interface Setting {
  readonly machine: string;
  readonly versions: string;
}

export interface RowResult extends RowSamples, Setting {
  readonly part: PartName;
  /** The steal time during the part, in percent of one core. */
  readonly stolenPercent: number;
}

export async function readResults(path: string): Promise<RowResult[]> {
  const results: unknown = await Bun.file(path).json();
  if (Array.isArray(results) && results.every((row) => row?.part in PARTS)) return results;
  throw new Error(`${path} does not contain results of this workload`);
}

/** A row that was measured again keeps its place. */
export function mergeResults(earlier: readonly RowResult[], later: readonly RowResult[]): RowResult[] {
  return [...new Map([...earlier, ...later].map((row) => [`${row.part} ${row.what}`, row])).values()];
}

export async function describeSetting(programs: readonly string[], baseline?: string): Promise<Setting> {
  const commit = await describeCommit();
  const versions = [`Flotilla ${manifest.version} (${commit})`, `Bun ${Bun.version}`];
  for (const program of programs)
    versions.push(`${program} ${/\d+\.\d+\.\d+/.exec(await runProgram([program, "--version"]))}`);
  if (baseline !== undefined) versions.push(`baseline ${baseline}`);
  const memory = `${Math.round(totalmem() / MIB / 1024)} GiB of memory`;
  const machine = `${counted(cpus().length, "core")} of ${cpus()[0]?.model}, ${memory}, ${type()} ${release()}`;
  return { machine, versions: versions.join(", ") };
}
