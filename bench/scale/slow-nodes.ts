/**
 * Measures what real nodes gain from a larger cluster. A small machine cannot run nine nodes at full speed,
 * so each main thread gets a tenth of a core, as if it had a slow machine to itself.
 *
 * The control is three separate clusters of three nodes. Its true gain is 3, so its measured gain shows the
 * error of the method.
 *
 * The load generator must never wait for a core. If it does, fewer requests are in flight, the nodes' batches
 * shrink, and the rate falls by up to a half. So it runs before the nodes' helper threads, and the clusters
 * that are not being measured are stopped.
 */
import { constants, getPriority, setPriority } from "node:os";
import { type NodeOptions, type Nodes, startFlotilla } from "../harness/nodes.ts";
import { type Cell, formatNumber, tableOf, tell } from "../harness/output.ts";
import { reserveCoreShares } from "../harness/reservations.ts";
import type { ServerProcess } from "../harness/servers.ts";
import { untilBalanced, untilReplicated } from "../harness/settling.ts";
import { median, spreadOf, sum } from "../harness/statistics.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";
import { fillRedis, loadRedis, numbered, type RawCommand, type RedisLoad } from "../load/redis-load.ts";
import { VALUE } from "../load/redis-rows.ts";
import { LOADS, type LoadName } from "./loads.ts";

const CORE_SHARE = 0.1;
const KEYS = 100_000;
/** A crowded load has this many times the clients. */
const CROWD = 4;

const [THREE, CONTROL, NINE] = ["3 nodes", "3×3 nodes", "9 nodes"];
const CONTROL_GAIN = 3;
const BASELINE = "baseline, ";
/** Before each turn, the load runs unmeasured on the slow nodes for this part of a turn. */
const LEAD_IN = 0.25;

export interface SlowNodesOptions {
  readonly loads: readonly LoadName[];
  /** For each node. */
  readonly clients: number;
  readonly rounds: number;
  readonly seconds: number;
  /** Seconds for each node, in which all loads run together. */
  readonly warmup: number;
  readonly settleSeconds: number;
  readonly flags?: readonly string[];
  readonly checkout: string | undefined;
}

/** The clusters that are loaded at the same time. */
type Side = readonly Nodes[];

interface Turn {
  readonly rate: number;
  /** How much of its share the busiest main thread has used. */
  readonly busiestPercent: number;
}

/** Returns the report. Rejects if the kernel refuses a reservation. */
export async function measureSlowNodes(options: SlowNodesOptions): Promise<string> {
  const { flags = [], checkout, clients, loads, seconds, warmup } = options;
  await using stack = new AsyncDisposableStack();
  const start = async (count: number, more?: NodeOptions): Promise<Nodes> =>
    stack.use(await startFlotilla(count, { flags, ...more }));
  tell("starting the nodes");
  const nine = await start(9);
  // A refusal should come before the long preparation.
  await (await reserveCoreShares(nine.processes, CORE_SHARE))[Symbol.asyncDispose]();
  const three = await start(3);
  const sides: Record<string, Side> = {
    [THREE]: [three],
    [CONTROL]: [three, await start(3), await start(3)],
    [NINE]: [nine],
    ...(checkout && {
      [BASELINE + THREE]: [await start(3, { checkout })],
      [BASELINE + NINE]: [await start(9, { checkout })],
    }),
  };
  const clusters = [...new Set(Object.values(sides).flat())];
  tell("waiting for the leaders to settle");
  await Promise.all(clusters.map(untilReplicated));
  await Promise.all(clusters.map((nodes) => untilBalanced(nodes, options.settleSeconds)));
  for (const node of clusters.flatMap(({ processes }) => processes)) node.pause();
  stack.adopt(getPriority(), (priority) => setPriority(priority));
  setPriority(constants.priority.PRIORITY_HIGHEST);
  tell("writing the keys");
  for (const nodes of clusters) {
    using _running = resume(nodes.processes);
    await fillRedis(nodes, KEYS, (key) => ["SET", numbered("key:", key), VALUE]);
  }

  const clientsOf = (name: LoadName): number => (name.startsWith("crowded") ? CROWD * clients : clients);
  tell("warming up at full speed");
  const anyLoad = (): readonly RawCommand[] => LOADS[loads[Math.floor(Math.random() * loads.length)]!]();
  for (const nodes of clusters) {
    using _running = resume(nodes.processes);
    const load = { command: { drawRequest: anyLoad }, keys: KEYS, clients };
    await loadRedis(nodes, { ...load, ports: nodes.ports, seconds: warmup * nodes.ports.length });
  }

  const results = await Array.fromAsync(loads, async (name) => {
    const load = { command: { drawRequest: LOADS[name] }, keys: KEYS, clients: clientsOf(name), seconds };
    const result = await takeTurns(name, sides, options, (side) => measureTurn(side, load));
    tell(ratesOf(result));
    return result;
  });
  return reportOf(results);
}

/** Lets stopped servers run until the result is disposed of. */
function resume(processes: readonly ServerProcess[]): Disposable {
  const running = new DisposableStack();
  for (const server of processes) {
    server.resume();
    running.defer(() => server.pause());
  }
  return running;
}

async function measureTurn(side: Side, load: RedisLoad): Promise<Turn> {
  const processes = side.flatMap((nodes) => nodes.processes);
  using _running = resume(processes);
  await using _reservations = await reserveCoreShares(processes, CORE_SHARE);
  const samples = await Promise.all(
    side.map(async (nodes) => {
      await loadRedis(nodes, { ...load, ports: nodes.ports, seconds: LEAD_IN * load.seconds });
      return loadRedis(nodes, { ...load, ports: nodes.ports });
    }),
  );
  const cores = samples.map(({ mainThreadMicros, opsPerSecond }) => (mainThreadMicros! * opsPerSecond) / 1e6);
  return {
    rate: sum(samples.map(({ opsPerSecond }) => opsPerSecond)),
    busiestPercent: (100 * Math.max(...cores)) / CORE_SHARE,
  };
}

function ratesOf({ what, samples }: Measured<Turn>): string {
  const rates = Object.entries(samples).map(
    ([side, turns]) => `${side} ${formatNumber(median(turns.map(({ rate }) => rate)))}/s`,
  );
  return `${what}: ${rates.join("; ")}`;
}

function reportOf(results: readonly Measured<Turn>[]): string {
  const rows = results.flatMap(({ what, samples }) =>
    Object.entries(samples).map(([side, turns]): Cell[] => [
      what,
      side,
      ...spreadCells(turns.map(({ rate }) => rate)),
      ...spreadCells(ratiosOf(turns, samples[side.startsWith(BASELINE) ? BASELINE + THREE : THREE])),
      ...spreadCells(ratiosOf(turns, samples[BASELINE + side])),
      median(turns.map(({ busiestPercent }) => busiestPercent)),
    ]),
  );
  const errors = results.map(({ what, samples }): Cell[] => [
    what,
    ...spreadCells(
      ratiosOf(samples[CONTROL]!, samples[THREE]).map((gain) => 100 * (gain / CONTROL_GAIN - 1)),
    ),
  ]);
  const figures = ["requests/s", "gain", "ratio to baseline"].flatMap((name) => [name, "min to max"]);
  return [
    tableOf(["load", "cluster", ...figures, "busiest node, %"], rows),
    tableOf(["load", "error of the control, %", "min to max"], errors),
    "Each main thread had a tenth of a core. The figures are medians of the rounds; a gain is relative to 3 nodes.",
  ].join("\n\n");
}

/** A disturbance during a round affects all sides, so each round has its own ratio. */
function ratiosOf(turns: readonly Turn[], others: readonly Turn[] = []): number[] {
  return others.map(({ rate }, round) => turns[round]!.rate / rate);
}

function spreadCells(values: readonly number[]): Cell[] {
  if (values.length === 0) return [undefined, undefined];
  const spread = spreadOf(values);
  return [spread.median, `${formatNumber(spread.min)} to ${formatNumber(spread.max)}`];
}
