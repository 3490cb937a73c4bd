/** The CPU time of commands whose data is in memory, beside the baseline. */
import { SMALL_MACHINE_MIB } from "../collections/bench-node.ts";
import { comparisonTable } from "../harness/comparison.ts";
import { type Effort, flotillaSides, runSuite } from "../harness/harness.ts";
import { formatNumber } from "../harness/output.ts";
import { redisRow } from "../load/redis-rows.ts";

export async function compareInMemory(checkout: string, seconds: number): Promise<string> {
  const effort: Effort = { rounds: 9, scale: seconds, warmup: seconds / 2, checkout };
  const sides = flotillaSides(1, effort, { machineMib: SMALL_MACHINE_MIB });
  const rows = (["SET", "GET", "HSET", "rate limit"] as const).map((name) =>
    redisRow({ name, pipeline: 16 }),
  );
  const results = await runSuite({ sides, rows, turnSeconds: 0.2 }, effort);
  const [own, theirs] = Object.values(results.at(-1)!.samples).map((all) =>
    formatNumber(all.at(-1)!.peakMib!),
  );
  return `${comparisonTable(results)}\nPeak resident memory: ${own} MiB, and ${theirs} MiB in the baseline.`;
}
