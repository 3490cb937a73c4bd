/** Loads that saturate a server, and their effect on light clients. `overload/trial.ts` has the method. */
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, someOf } from "./harness/options.ts";
import { type Cell, formatNumber, report, tableOf, tell } from "./harness/output.ts";
import { requirePrograms } from "./harness/programs.ts";
import { sum } from "./harness/statistics.ts";
import { LOADS, type LoadName } from "./overload/loads.ts";
import { type Outcome, type Plan, runTrial, SETUPS, type Setup } from "./overload/trial.ts";

const NAMES = Object.keys(LOADS) as LoadName[];
const STORES = ["ours", "baseline", "redis"];
const PACE = ["rate/s", "% of peak", "median wait, ms", "longest, ms"];
const HARM = ["errors", "elections", "failed probes", "lost", "repeated", "recovery, s"];

const options = workloadCommand("overload")
  .addOption(baselineOption())
  .option("--loads <list>", `some of ${NAMES.join()}`, someOf(NAMES), NAMES)
  .option("--setups <list>", `where Flotilla's clients are: some of ${SETUPS.join()}`, someOf(SETUPS), SETUPS)
  .option("--stores <list>", `some of ${STORES.join()}`, someOf(STORES), STORES)
  .option("--scale <n>", "multiplies the numbers of clients and keys, and the durations", positive, 1)
  .option("--flags <text>", "further flags of this checkout's nodes", (text) => text.split(" "))
  .parse()
  .opts<{
    baseline?: string;
    loads: LoadName[];
    setups: Setup[];
    stores: string[];
    scale: number;
    flags?: string[];
  }>();

const { stores, scale, flags = [] } = options;
const checkout = await checkoutOf(options.baseline);
const plans: [store: string, plan: Plan][] = [];
if (stores.includes("redis")) {
  requirePrograms("redis-server");
  plans.push(["redis", { setup: "redis", scale }]);
}
for (const setup of options.setups) {
  if (stores.includes("baseline") && checkout)
    plans.push([`${options.baseline}, ${setup}`, { setup, scale, nodes: { checkout } }]);
  if (stores.includes("ours")) plans.push([`ours, ${setup}`, { setup, scale, nodes: { flags } }]);
}
if (plans.length === 0) throw new Error("no store was selected; check --stores and --baseline");

for (const name of options.loads) {
  const rows: Cell[][] = [];
  const notes: string[] = [];
  for (const [store, plan] of plans) {
    tell(`${name}: ${store}`);
    try {
      const outcome = await runTrial(LOADS[name], plan);
      rows.push([store, ...cellsOf(outcome)]);
      notes.push(...notesOf(outcome).map((note) => `${store}: ${note}`));
    } catch (error) {
      process.exitCode = 1;
      rows.push([store, "failed", ...Array<Cell>(PACE.length + HARM.length - 1)]);
      notes.push(`${store}: ${(error as Error).message}`);
    }
  }
  report(LOADS[name].what, tableOf([name, ...PACE, ...HARM], rows), ...notes, "");
}

function cellsOf(outcome: Outcome): Cell[] {
  const { rate, peakRate, waits, recoverySeconds } = outcome;
  return [
    rate,
    peakRate && (100 * rate) / peakRate,
    Math.max(...Object.values(waits).map(({ median }) => median)),
    Math.max(...Object.values(waits).map(({ max }) => max)),
    sum(Object.values(outcome.errors)),
    outcome.elections,
    outcome.failedProbes,
    outcome.lost,
    outcome.repeated,
    recoverySeconds === Number.POSITIVE_INFINITY ? "never" : recoverySeconds,
  ];
}

function notesOf({ waits, errors }: Outcome): string[] {
  const each = Object.entries(waits).map(
    ([name, { median, max }]) => `${name} ${formatNumber(median)} / ${formatNumber(max)}`,
  );
  return [
    `median / longest wait, ms: ${each.join(", ")}`,
    ...Object.entries(errors).map(([text, count]) => `${formatNumber(count)} × ${text}`),
  ];
}
