/**
 * The CPU time of ordinary requests, beside earlier releases and Redis. A second copy of this checkout is the
 * control: it shows how much two equal builds differ on this machine now.
 */

import { CONTROL, costTables, isSteady, REDIS, verdictOf } from "./cost/judgment.ts";
import { type CostRow, rowNames, rowsOf } from "./cost/rows.ts";
import { checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { isSelected } from "./harness/harness.ts";
import { type NodeOptions, Nodes, startFlotilla } from "./harness/nodes.ts";
import { listOf, pattern, positive, whole } from "./harness/options.ts";
import { formatNumber, report, reportJson, tell } from "./harness/output.ts";
import { type RedisOptions, startRedis, WAIT_AND_WAITAOF } from "./harness/peers.ts";
import { isInstalled } from "./harness/programs.ts";
import type { Servers } from "./harness/servers.ts";
import { type Measured, takeTurns } from "./harness/turns.ts";
import { startStealMeter } from "./harness/usage.ts";

interface Options {
  readonly baselines?: readonly string[];
  readonly rows?: RegExp;
  readonly rounds: number;
  readonly roundsMax: number;
  readonly scale: number;
  readonly warmup: number;
  readonly keys: number;
  readonly redis: boolean;
  readonly verdicts?: boolean;
}

const options = workloadCommand("cost")
  .option(
    "--baselines <list>",
    "also measure these releases, commits or checkouts, separated by commas",
    listOf(String),
  )
  .option("--rows <regex>", "measure only the rows that match, such as 'three nodes: GET, lone'", pattern)
  .option("--rounds <n>", "least number of turns of each side", whole(1), 5)
  .option("--rounds-max <n>", "most turns of a row whose control still differs", whole(1), 15)
  .option("--scale <seconds>", "length of each turn", positive, 0.5)
  .option("--warmup <seconds>", "how long each load runs before it is measured", positive, 4)
  .option("--keys <n>", "number of keys", whole(1), 100_000)
  .option("--no-redis", "do not measure Redis")
  .option("--verdicts", "also print the verdict of each row as a line of JSON, as soon as it is known")
  .parse()
  .opts<Options>();

const checkouts: Record<string, string | undefined> = { ours: undefined, [CONTROL]: undefined };
for (const baseline of options.baselines ?? []) checkouts[baseline] = await checkoutOf(baseline);
const stolenPercent = startStealMeter();
const results = [
  ...(await measure(1, {}, {})),
  ...(await measure(
    3,
    { tls: true, users: true },
    { replicas: 2, isSecured: true, afterWrites: WAIT_AND_WAITAOF },
  )),
];
if (results.length === 0) throw new Error(`no row matches --rows; the rows are:\n${rowNames().join("\n")}`);
report(...costTables(results), `Steal time: ${formatNumber(stolenPercent())}% of a core.`);

async function measure(count: 1 | 3, nodes: NodeOptions, redis: RedisOptions): Promise<Measured[]> {
  const rows = rowsOf(count, options.keys).filter(({ what }) => isSelected(what, options));
  if (rows.length === 0) return [];
  await using stack = new AsyncDisposableStack();
  const sides: Record<string, Servers> = {};
  for (const [name, checkout] of Object.entries(checkouts))
    sides[name] = stack.use(await startFlotilla(count, { ...nodes, checkout }));
  if (options.redis && isInstalled("redis-server")) sides[REDIS] = stack.use(await startRedis(redis));
  const measured: Measured[] = [];
  for (const row of rows) {
    const running = Object.entries(sides).filter(([name]) => !row.except?.includes(name));
    const result = await measureRow(row, Object.fromEntries(running));
    if (options.verdicts) reportJson({ row: row.what, verdict: verdictOf(result) });
    measured.push(result);
  }
  return measured;
}

/** Adds rounds until the control agrees with this checkout. */
async function measureRow(row: CostRow, sides: Readonly<Record<string, Servers>>): Promise<Measured> {
  for (const [name, servers] of Object.entries(sides)) {
    tell(`${row.what}: warming up ${name}`);
    await row.prepare?.(servers);
    if (servers instanceof Nodes) await (row.warmUp ?? row.measure)(servers, options.warmup);
  }
  const turn = (servers: Servers) => row.measure(servers, options.scale);
  const { samples } = await takeTurns(row.what, sides, { rounds: options.rounds, warmUpRounds: 1 }, turn);
  const result = { what: row.what, samples: { ...samples } };
  // Two rounds at a time keep the order of the turns balanced.
  while (!isSteady(result) && result.samples.ours!.length < options.roundsMax) {
    const more = await takeTurns(`${row.what}, further rounds`, sides, { rounds: 2 }, turn);
    for (const [name, added] of Object.entries(more.samples))
      result.samples[name] = [...result.samples[name]!, ...added];
  }
  return result;
}
