/** Compares the model with real nodes, and with a case whose result is known. */
import { plainTable } from "../../src/cli/table.ts";
import type { EventName } from "./events.ts";
import type { LoadName } from "./loads.ts";
import { type ModelOptions, measureModel } from "./model.ts";
import { RealNodes } from "./real-nodes.ts";
import { measure, rateOf, workPerRequest } from "./testbed.ts";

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
  const table = plainTable(["nodes", "per SET", "real", "model", "ratio"], {}, { right: [0, 2, 3, 4] });
  let isPassed = true;
  for (const nodes of SIZES) {
    const model = workPerRequest(await measureModel({ ...options, nodes }, LOAD, CLIENTS_PER_NODE));
    await using cluster = await RealNodes.start(nodes, options.flags);
    const run = {
      load: LOAD,
      clientsPerNode: CLIENTS_PER_NODE,
      warmUpMs: nodes * COMPILING_MS,
      durationMs: DURATION_MS,
    };
    const real = workPerRequest(await measure(cluster, run));
    const addRow = (name: string, measured: number, modeled: number): void =>
      table.push([
        String(nodes),
        name,
        measured.toPrecision(3),
        modeled.toPrecision(3),
        (modeled / measured).toFixed(2),
      ]);
    for (const event of COMPARED) {
      addRow(event, real.events[event], model.events[event]);
      isPassed &&= Math.abs(model.events[event] / real.events[event] - 1) <= TOLERANCE;
    }
    addRow("CPU time, µs", real.cpuMicros, model.cpuMicros);
  }
  const one = await measureModel({ ...options, nodes: 3 }, LOAD, CLIENTS_PER_NODE);
  const three = await measureModel({ ...options, nodes: 3, clusters: 3 }, LOAD, CLIENTS_PER_NODE);
  const gain = rateOf(three) / rateOf(one);
  return {
    report: `${table}\n\nthree separate clusters serve ${gain.toFixed(2)} times the requests of one`,
    isPassed: isPassed && Math.abs(gain - 3) < 0.1,
  };
}
