/**
 * `bun run bench scale` predicts the throughput of clusters on separate machines. Its figures are the results
 * of a model, which `scale/model.ts` describes. `slow-nodes` measures up to nine real nodes instead. That
 * command, `prices` and `check` need a quiet machine.
 */
import { InvalidArgumentError } from "commander";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { listOf, positive, someOf, whole } from "./harness/options.ts";
import { type Cell, report, tableOf } from "./harness/output.ts";
import { settleOption } from "./harness/settling.ts";
import { chartOf, type Series } from "./scale/chart.ts";
import { checkModel } from "./scale/check.ts";
import { EVENT_NAMES, EVENTS } from "./scale/events.ts";
import { LOAD_NAMES, type LoadName } from "./scale/loads.ts";
import { type ModelOptions, measureModel, type Prices } from "./scale/model.ts";
import PRICES from "./scale/prices.json";
import { measurePrices } from "./scale/pricing.ts";
import { COMMAND_NAMES, measureSlowNodes, type SlowNodesOptions } from "./scale/slow-nodes.ts";
import { type Measurement, rateOf, workPerRequest } from "./scale/testbed.ts";

const DEFAULT_LOADS: readonly LoadName[] = [
  "sentinel-SET",
  "spread-SET",
  "library-put",
  "sentinel-GET",
  "sentinel-HSET",
  "sentinel-MULTI",
  "sentinel-tagged",
  "sentinel-untagged",
];

interface Options {
  readonly nodes: readonly number[];
  readonly loads: readonly LoadName[];
  readonly clients: number;
  readonly prices?: string;
  readonly syncMs?: number;
  readonly networkMs: number;
  readonly flags?: readonly string[];
  readonly seed: number;
  readonly events?: true;
  readonly chart?: string;
}

const program = workloadCommand("scale")
  .option("--nodes <list>", "sizes of the cluster", listOf(whole(1, 250)), [3, 9])
  .option("--loads <list>", `of ${LOAD_NAMES.join(", ")}`, someOf(LOAD_NAMES), DEFAULT_LOADS)
  .option("--clients <n>", "clients per node, each with one request in flight", whole(1, 1000), 48)
  .option("--prices <file>", "use the output of the command prices (default: bench/scale/prices.json)")
  .option("--sync-ms <ms>", "how long a sync takes (default: as in the prices)", milliseconds)
  .option("--network-ms <ms>", "delay of the network in one direction", milliseconds, 0.1)
  .option("--flags <flags>", 'further flags of each node, such as "--groups 16"', (text) =>
    text.trim().split(/\s+/),
  )
  .option(
    "--seed <n>",
    "seed of the keys, the clients' addresses and the nodes' timers",
    whole(1, 2 ** 31),
    1,
  )
  .option("--events", "also print the events per request")
  .option("--chart <file>", "also draw the rates as SVG")
  .action(predict);
program
  .command("prices")
  .description("Measure the prices on real nodes, and print them as JSON.")
  .action(price);
program.command("check").description("Compare the model with three and nine real nodes.").action(check);
program
  .command("slow-nodes")
  .description("Measure three and nine real nodes, each on a tenth of a core. Takes --clients and --flags.")
  .option("--commands <list>", `some of ${COMMAND_NAMES.join()}`, someOf(COMMAND_NAMES), COMMAND_NAMES)
  .option("--rounds <n>", "turns of each cluster", whole(1), 5)
  .option("--seconds <n>", "duration of a turn", positive, 8)
  .option("--warmup <n>", "the most seconds of each command at full speed on each cluster", positive, 60)
  .addOption(settleOption())
  .addOption(baselineOption())
  .action(slowNodes);
await program.parseAsync();

async function predict({ nodes: sizes, loads, clients, events, chart }: Options): Promise<void> {
  const options = await modelOptions();
  console.log(`Results of a model, with ${clients} clients per node and seed ${options.seed}.`);
  const head = ["load", "nodes", "requests/s", "gain", "CPU µs/request", "idlest node, %", "busiest"];
  const rows: Cell[][] = [];
  const series: Series[] = [];
  for (const load of loads) {
    const rates: number[] = [];
    series.push({ name: load, rates });
    for (const nodes of sizes) {
      const result = await measureModel({ ...options, nodes }, load, clients);
      const rate = rateOf(result);
      rates.push(rate);
      const busy = result.nodes.map(({ cpuMicros }) => cpuMicros / 1000 / result.durationMs);
      const busyPercents = [Math.min(...busy), Math.max(...busy)].map((share) => Math.round(100 * share));
      rows.push([load, nodes, rate, rate / rates[0]!, workPerRequest(result).cpuMicros, ...busyPercents]);
      console.error(`${load} on ${nodes} nodes${events ? `: ${eventsOf(result)}` : ""}`);
    }
  }
  report(tableOf(head, rows));
  const title = `Requests a second with ${clients} clients per node (results of a model)`;
  if (chart !== undefined) await Bun.write(chart, chartOf(title, sizes, series));
}

async function price(): Promise<void> {
  const { prices, ratios } = await measurePrices();
  for (const event of EVENT_NAMES)
    console.error(`${prices.cpuMicros[event].toFixed(1).padStart(7)} µs  ${EVENTS[event]}`);
  const [low, high] = [0.05, 0.95].map((share) => ratios[Math.floor(share * ratios.length)]!.toFixed(2));
  console.error(
    `in 90% of ${ratios.length} samples, these prices give ${low} to ${high} times the measured CPU time`,
  );
  console.log(JSON.stringify(prices, undefined, 2));
}

async function check(): Promise<void> {
  const { report, isPassed } = await checkModel(await modelOptions());
  console.log(report);
  if (!isPassed) throw new Error("the model and the real nodes disagree");
}

async function slowNodes(options: SlowNodesOptions & { readonly baseline?: string }): Promise<void> {
  const { clients, flags = [] } = program.opts<Options>();
  report(
    await measureSlowNodes({ ...options, clients, flags, checkout: await checkoutOf(options.baseline) }),
  );
}

async function modelOptions(): Promise<Omit<ModelOptions, "nodes">> {
  const { prices: path, syncMs, networkMs, flags, seed } = program.opts<Options>();
  const prices: Prices = path === undefined ? PRICES : await Bun.file(path).json();
  const unpriced = EVENT_NAMES.find((event) => !(prices.cpuMicros?.[event] >= 0));
  if (unpriced !== undefined) throw new Error(`${path} has no price for the event ${unpriced}`);
  return {
    prices: { ...prices, syncMs: syncMs ?? prices.syncMs },
    networkMs,
    flags: flags ?? [],
    seed,
  };
}

function eventsOf(result: Measurement): string {
  const { events } = workPerRequest(result);
  return EVENT_NAMES.filter((event) => events[event] > 0)
    .map((event) => `${event} ${events[event].toPrecision(2)}`)
    .join(", ");
}

function milliseconds(text: string): number {
  const value = Number(text);
  if (value > 0 && value <= 20) return value;
  throw new InvalidArgumentError("Expected more than 0, and at most 20.");
}
