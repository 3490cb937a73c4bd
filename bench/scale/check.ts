/** Compares the model with real nodes, and with a case whose result is known. */
import { type Cell, tableOf } from "../harness/output.ts";
import { type EventName, perEvent } from "./events.ts";
import type { LoadName } from "./loads.ts";
import { type ModelOptions, measureModel } from "./model.ts";
import { startRealNodes } from "./real-nodes.ts";
import { costOf, measure, rateOf, type Work, workPerRequest } from "./testbed.ts";

const SIZES = [3, 9];
const LOAD: LoadName = "spread-SET";
const CLIENTS_PER_NODE = 48;
const COMPARED: readonly EventName[] = ["entry", "message", "sync", "socketWrite"];
const TOLERANCE = 0.25;
/** For each node. The nodes share the cores while Bun compiles their code. */
const COMPILING_MS = 4_000;
const DURATION_MS = 5_000;

export interface Check {
  readonly report: string;
  readonly isPassed: boolean;
}

export async function checkModel(options: Omit<ModelOptions, "nodes">): Promise<Check> {
  const rows: Cell[][] = [];
  let isPassed = true;
  for (const nodes of SIZES) {
    const real = await measureReal(nodes, options.flags);
    const model = workPerRequest(
      await measureModel({ ...asSlowAs(real, options), nodes }, LOAD, CLIENTS_PER_NODE),
    );
    const addRow = (name: string, measured: number, modeled: number): number =>
      rows.push([nodes, name, measured.toPrecision(3), modeled.toPrecision(3), modeled / measured]);
    for (const event of COMPARED) {
      addRow(event, real.events[event], model.events[event]);
      isPassed &&= Math.abs(model.events[event] / real.events[event] - 1) <= TOLERANCE;
    }
    addRow("CPU time at the prices, µs", real.cpuMicros, costOf(model.events, options.prices.cpuMicros));
  }
  const one = await measureModel({ ...options, nodes: 3 }, LOAD, CLIENTS_PER_NODE);
  const three = await measureModel({ ...options, nodes: 3, clusters: 3 }, LOAD, CLIENTS_PER_NODE);
  const gain = rateOf(three) / rateOf(one);
  const table = tableOf(["nodes", "per SET", "real", "model", "ratio"], rows);
  return {
    report: `${table}\n\nthree separate clusters serve ${gain.toFixed(2)} times the requests of one`,
    isPassed: isPassed && Math.abs(gain - 3) < 0.1,
  };
}

async function measureReal(nodes: number, flags: readonly string[] = []): Promise<Work> {
  // One process runs all clients. It gets about the weight of all nodes together, or it would be the limit.
  await using cluster = await startRealNodes(nodes, { flags, wrapper: ["nice", "-n", String(nodes)] });
  const run = {
    load: LOAD,
    clientsPerNode: CLIENTS_PER_NODE,
    warmUpMs: nodes * COMPILING_MS,
    durationMs: DURATION_MS,
  };
  return workPerRequest(await measure(cluster, run));
}

/**
 * Real nodes that share a machine wait for its cores, and run slower on them. That changes how long a
 * saturated node collects writes, and how many heartbeats fall on a request. So the model is slowed down to
 * their speed: its nodes get the same share of an equally slow core, and its delays grow in proportion.
 */
function asSlowAs(real: Work, options: Omit<ModelOptions, "nodes">): Omit<ModelOptions, "nodes"> {
  const { cpuMicros, syncMs } = options.prices;
  const slowdown = real.cpuMicros / costOf(real.events, cpuMicros);
  const coreShare = real.cpuMicros / (real.cpuMicros + real.waitingMicros);
  const stretch = slowdown / coreShare;
  return {
    ...options,
    prices: { cpuMicros: perEvent((event) => slowdown * cpuMicros[event]), syncMs: stretch * syncMs },
    networkMs: stretch * options.networkMs,
    coreShare,
  };
}
