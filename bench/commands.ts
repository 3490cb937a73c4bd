/**
 * The CPU time of every command, beside Redis. One node serves the whole run, so its code is compiled for
 * many commands, as in production. The cases are in `commands/families.ts`.
 */

import { furtherPeers } from "../test/support/server/redis-peers.ts";
import { FAMILIES } from "./commands/families.ts";
import { INTERFACE_GROUPS } from "./commands/interfaces.ts";
import { groupsOf } from "./commands/redis-groups.ts";
import { commandsReport } from "./commands/report.ts";
import { Stopwatch, type Timing } from "./commands/stopwatch.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Effort, isSelected } from "./harness/harness.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { pattern, positive, whole } from "./harness/options.ts";
import { formatNumber, report } from "./harness/output.ts";
import { startKvrocks, startRedis } from "./harness/peers.ts";
import { restingMicrosOf, startServingMeter, startStealMeter } from "./harness/usage.ts";

const REDIS = "Redis 8.8";
/** Without the flag, a single node refuses the command CLUSTER. */
const NODE = { http: true, flags: ["--no-report-standalone"] };

const options = workloadCommand("commands")
  .addOption(baselineOption())
  .option("--rows <regex>", "measure only the rows that match, such as '^list 100000: (DUMP|SORT)'", pattern)
  .option("--kvrocks", "compare with all threads of Kvrocks instead of Redis; select rows that it supports")
  .option("--list", "print the names of the rows, and measure nothing")
  .option("--rounds <n>", "number of turns of each side", whole(1), 3)
  .option("--scale <seconds>", "length of a turn", positive, 0.025)
  .option("--warmup <seconds>", "how long each row runs at least before it is measured", positive, 0.12)
  .parse()
  .opts<Effort & { readonly baseline?: string; readonly list?: true; readonly kvrocks?: true }>();

const groups = [...FAMILIES.flatMap(groupsOf), ...INTERFACE_GROUPS]
  .map((group) => ({ group, names: group.names.filter((name) => isSelected(name, options)) }))
  .filter(({ names }) => names.length > 0);
if (groups.length === 0) throw new Error("no row matches --rows; --list prints the rows");
if (options.list) report(...groups.flatMap(({ names }) => names));
else await measure();

async function measure(): Promise<void> {
  const checkout = await checkoutOf(options.baseline);
  await using ours = await startFlotilla(1, NODE);
  await using baseline = checkout === undefined ? undefined : await startFlotilla(1, { ...NODE, checkout });
  await using redis = await (options.kvrocks ? startKvrocks() : startRedis({ program: redisProgram() }));
  const stolenPercent = startStealMeter();
  const allThreads = startServingMeter(redis.processes);
  const stopwatch = new Stopwatch(options, (server) =>
    options.kvrocks && server === redis.processes[0] ? allThreads() : restingMicrosOf(server),
  );
  const timings: Timing[] = [];
  for (const { group, names } of groups) {
    using stack = new DisposableStack();
    const rows = await group.open({ nodes: { ours, ...(baseline && { baseline }) }, redis }, names, stack);
    timings.push(...(await stopwatch.measure(rows)));
  }
  report(
    commandsReport(timings, options.kvrocks ? "Kvrocks" : "Redis"),
    `Steal time: ${formatNumber(stolenPercent())}% of a core.`,
  );
  if (timings.some(({ failure }) => failure !== undefined)) throw new Error("some rows have failed");
}

function redisProgram(): string {
  const program = furtherPeers().find(({ name }) => name === REDIS)?.path;
  if (program === undefined)
    throw new Error(`this measurement needs ${REDIS} on the PATH or in FLOTILLA_TEST_PEERS`);
  return program;
}
