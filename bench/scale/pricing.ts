/** Measures the prices of the model on real nodes. */
import { join } from "node:path";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { tell } from "../harness/output.ts";
import { median } from "../harness/statistics.ts";
import { perEvent } from "./events.ts";
import { fitPrices } from "./fit.ts";
import type { LoadName } from "./loads.ts";
import type { Prices } from "./model.ts";
import { startRealNodes } from "./real-nodes.ts";
import { costOf, measure, type Work } from "./testbed.ts";

export interface Pricing {
  readonly prices: Prices;
  /**
   * For each node in each run, the CPU time at these prices divided by the measured time. In ascending order.
   */
  readonly ratios: readonly number[];
}

/**
 * The fit can tell two events apart only if their proportion varies. So the runs differ in the load, in the
 * number of groups, and in the number of clients, which decides how many requests share a message or a sync.
 * Up to three nodes suffice for that, and disturb each other less than nine would.
 */
const CLUSTERS = [
  { size: 1, groups: 1 },
  { size: 3, groups: 1 },
  { size: 3, groups: 8 },
];
const CLIENTS_PER_NODE = [4, 16, 48, 192];
const LOADS: readonly LoadName[] = [
  "spread-SET",
  "sentinel-SET",
  "spread-GET",
  "spread-HSET",
  "spread-MULTI",
  "spread-tagged",
  "spread-untagged",
  "library-put",
];
/** For Bun to compile the code of a load. */
const COMPILING_MS = 4_000;
const SYNCS = 1_000;
const SYNC_BYTES = 4_096;

export async function measurePrices(): Promise<Pricing> {
  const samples: Work[] = [];
  const syncsMs: number[] = [];
  for (const { size, groups } of CLUSTERS) {
    await using nodes = await startRealNodes(size, { groups });
    syncsMs.push(...(await timeSyncs(join(nodes.directory, "syncs"))));
    for (const load of LOADS)
      await measure(nodes, { load, clientsPerNode: 16, warmUpMs: COMPILING_MS, durationMs: 0 });
    for (const clientsPerNode of CLIENTS_PER_NODE) {
      tell(`${size} nodes, ${groups} groups, ${clientsPerNode} clients per node`);
      for (const load of LOADS)
        samples.push(
          ...(await measure(nodes, { load, clientsPerNode, warmUpMs: 300, durationMs: 1_000 })).nodes,
        );
    }
  }
  const fitted = fitPrices(samples);
  const cpuMicros = perEvent((event) => Number(fitted[event].toFixed(1)));
  return {
    prices: { cpuMicros, syncMs: Number(median(syncsMs).toFixed(2)) },
    ratios: samples.map((work) => costOf(work.events, cpuMicros) / work.cpuMicros).sort((a, b) => a - b),
  };
}

/** Like the log, this overwrites blocks that the file already has. */
async function timeSyncs(path: string): Promise<number[]> {
  const file = bunFileSystem().open(path, "create");
  const bytes = new Uint8Array(SYNCS * SYNC_BYTES).fill(1);
  file.write(bytes, 0, bytes.length, 0);
  await file.sync();
  const timesMs: number[] = [];
  for (let at = 0; at < bytes.length; at += SYNC_BYTES) {
    file.write(bytes, 0, SYNC_BYTES, at);
    const startMs = performance.now();
    await file.sync();
    timesMs.push(performance.now() - startMs);
  }
  file.close();
  return timesMs;
}
