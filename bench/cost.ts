/**
 * The CPU time of ordinary requests, beside the best release. Two processes of the same code can differ for
 * as long as they run, because Bun compiles each in its own way. So every round starts new servers.
 */

import { RELEASES } from "../test/compatibility/earlier-release.ts";
import { costTable, REDIS } from "./cost/report.ts";
import { type CostRow, type Setup, setupsOf } from "./cost/rows.ts";
import { checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Effort, isSelected } from "./harness/harness.ts";
import type { Sample } from "./harness/meter.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { listOf, pattern, positive, whole } from "./harness/options.ts";
import { formatNumber, report, tell } from "./harness/output.ts";
import { startRedis } from "./harness/peers.ts";
import type { Servers } from "./harness/servers.ts";
import { medians } from "./harness/statistics.ts";
import { type Measured, orderOfTurns, takeTurns } from "./harness/turns.ts";
import { startStealMeter } from "./harness/usage.ts";

interface Options extends Effort {
  readonly baselines: readonly string[];
  readonly keys: number;
  readonly redis?: true;
  readonly together?: true;
}

/** Two turns in opposite order cancel a steady drift of the machine's speed. */
const TURNS = 2;
/** Beside the newest release alone, small losses could add up unnoticed. */
const BASELINES = RELEASES.map(({ version }) => version).filter((version) =>
  Bun.semver.satisfies(version, ">=0.9.0"),
);

const options = workloadCommand("cost")
  .option("--baselines <list>", "releases, commits or checkouts to compare with", listOf(String), BASELINES)
  .option("--rows <regex>", "measure only the rows that match, such as 'three nodes: GET, lone'", pattern)
  .option("--rounds <n>", "number of rounds, each with new servers", whole(1), 4)
  .option("--scale <seconds>", "length of each of the two turns of a round", positive, 0.25)
  .option("--warmup <seconds>", "how long each load runs before it is measured", positive, 0.8)
  .option("--keys <n>", "number of keys", whole(1), 10_000)
  .option("--redis", "also measure Redis")
  .option("--together", "load all sides at once: on a busy machine, the ratios hold, but not the rates")
  .parse()
  .opts<Options>();

const checkouts: Record<string, string | undefined> = { ours: undefined };
for (const baseline of options.baselines) checkouts[baseline] = await checkoutOf(baseline);
const stolenPercent = startStealMeter();
const setups = setupsOf(options.keys);
const results: Measured[] = [];
for (const setup of setups) results.push(...(await measure(setup)));
if (results.length === 0) {
  const names = setups.flatMap(({ rows }) => rows.map(({ what }) => what));
  throw new Error(`no row matches --rows; the rows are:\n${names.join("\n")}`);
}
report(costTable(results), `Steal time: ${formatNumber(stolenPercent())}% of a core.`);

async function measure({ count, nodes, redis, rows }: Setup): Promise<Measured[]> {
  const selected = rows.filter(({ what }) => isSelected(what, options));
  if (selected.length === 0) return [];
  const measured = selected.map(({ what }) => ({ what, samples: {} as Record<string, Sample[]> }));
  for (let round = 0; round < options.rounds; round++) {
    await using stack = new AsyncDisposableStack();
    const sides: [string, Servers][] = [];
    for (const [name, checkout] of orderOfTurns(Object.entries(checkouts), round))
      sides.push([name, stack.use(await startFlotilla(count, { ...nodes, checkout }))]);
    if (options.redis && redis) sides.push([REDIS, stack.use(await startRedis(redis))]);
    for (const [i, row] of selected.entries()) {
      const running = sides.filter(([name]) => !row.except?.includes(name));
      const { samples } = await measureRow(row, running, round);
      for (const [name, turns] of Object.entries(samples)) {
        measured[i]!.samples[name] ??= [];
        measured[i]!.samples[name].push(medians(turns));
      }
    }
  }
  return measured;
}

async function measureRow(row: CostRow, sides: [string, Servers][], round: number): Promise<Measured> {
  const what = `servers ${round + 1} of ${options.rounds}, ${row.what}`;
  const warmUp = async ([name, servers]: [string, Servers]): Promise<void> => {
    tell(`${what}: warming up ${name}`);
    await row.prepare?.(servers);
    await (row.warmUp ?? row.measure)(servers, options.warmup);
  };
  if (options.together) {
    await Promise.all(sides.map(warmUp));
    const samples = await Promise.all(
      sides.map(([, servers]) => row.measure(servers, TURNS * options.scale)),
    );
    return { what, samples: Object.fromEntries(sides.map(([name], i) => [name, [samples[i]!]])) };
  }
  for (const side of sides) await warmUp(side);
  const turn = (servers: Servers): Promise<Sample> => row.measure(servers, options.scale);
  return await takeTurns(what, Object.fromEntries(sides), { rounds: TURNS }, turn);
}
