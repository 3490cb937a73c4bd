/**
 * The CPU time of a pipelined `GET` and `SET` on one node, by what the connection uses. Each case has its own
 * node, so that Bun compiles the code for that case alone.
 */

import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Effort, runSuite, type Sides } from "./harness/harness.ts";
import { type NodeOptions, startFlotilla } from "./harness/nodes.ts";
import { pattern, positive, someOf, whole } from "./harness/options.ts";
import { formatNumber, report, tableOf } from "./harness/output.ts";
import { medians, spreadOf } from "./harness/statistics.ts";
import type { Measured } from "./harness/turns.ts";
import { startStealMeter } from "./harness/usage.ts";
import { redisRow } from "./load/redis-rows.ts";

const CASES: Readonly<Record<string, NodeOptions>> = {
  plain: {},
  user: { users: true },
  database: { database: 1 },
  both: { users: true, database: 1 },
};
const NAMES = Object.keys(CASES);

const options = workloadCommand("cpu")
  .addOption(baselineOption())
  .option("--cases <list>", `some of ${NAMES.join()}; ratios refer to the first`, someOf(NAMES), NAMES)
  .option("--rows <regex>", "measure only the commands that match", pattern)
  .option("--rounds <n>", "number of turns of each node", whole(1), 7)
  .option("--scale <n>", "seconds of each turn", positive, 1)
  .option("--warmup <seconds>", "how long each load runs before it is measured", positive, 4)
  .parse()
  .opts<Effort & { baseline?: string; cases: readonly string[] }>();

const checkout = await checkoutOf(options.baseline);
const sidesOf = (version: string, source: NodeOptions): Sides =>
  Object.fromEntries(
    options.cases.map((name) => [
      `${version}, ${name}`,
      () => startFlotilla(1, { ...CASES[name], ...source }),
    ]),
  );
const sides = { ...(checkout && sidesOf(options.baseline!, { checkout })), ...sidesOf("ours", {}) };
const rows = [redisRow({ name: "GET", pipeline: 16 }), redisRow({ name: "SET", pipeline: 16 })];
const stolenPercent = startStealMeter();
const results = await runSuite({ sides, rows, turnSeconds: 1 }, options);
if (results.length === 0) throw new Error("no row was measured; check --rows");
report(
  ...results.map((result) => `${cpuTable(result)}\n`),
  "CPU times are microseconds per command, and medians of the rounds. Ratios refer to the first row.",
  `Steal time: ${formatNumber(stolenPercent())}% of a core.`,
);

function cpuTable({ what, samples }: Measured): string {
  const reference = medians(Object.values(samples)[0]!);
  return tableOf(
    [what, "main thread", "ratio", "min", "max", "process", "ratio", "requests/s"],
    Object.entries(samples).map(([side, rounds]) => {
      const { cpuMicros, opsPerSecond } = medians(rounds);
      const main = spreadOf(rounds.map(({ mainThreadMicros }) => mainThreadMicros!));
      const ofMain = [main.median, main.median / reference.mainThreadMicros!, main.min, main.max];
      return [side, ...ofMain, cpuMicros, cpuMicros! / reference.cpuMicros!, opsPerSecond];
    }),
  );
}
