/** The parts of the headline workload. */

import { measureFailovers } from "../compare/failovers.ts";
import { besideRedisAndKvrocks } from "../compare/one-node.ts";
import { besideEtcd, besideEtcdGateway, besideSecuredRedis } from "../compare/three-nodes.ts";
import { type Effort, isSelected } from "../harness/harness.ts";
import type { Measured } from "../harness/turns.ts";
import { lackOf, measureLatency, type Run, SECURED_SUBJECTS, SINGLE_SUBJECTS } from "../latency/run.ts";

export interface HeadlineEffort extends Effort {
  readonly kills: number;
  readonly latencyRounds: number;
  readonly latencySeconds: number;
  readonly latencyKeys: number;
  readonly latencyRate: number;
}

/** The samples of one row. A part sets one of the optional fields. */
export interface RowSamples {
  readonly what: string;
  readonly rates?: Measured;
  readonly failoversMs?: Measured<number>;
  readonly runs?: readonly Run[];
}

interface Part {
  readonly programs: readonly string[];
  measure(effort: HeadlineEffort): Promise<RowSamples[]>;
}

export const PARTS = {
  secured: { programs: ["redis-server"], measure: ratesOf(besideSecuredRedis) },
  single: { programs: ["redis-server", "kvrocks"], measure: ratesOf(besideRedisAndKvrocks) },
  etcd: { programs: ["etcd"], measure: ratesOf(besideEtcd, besideEtcdGateway) },
  failover: { programs: ["etcd"], measure: failovers },
  latency: { programs: ["redis-server", "kvrocks"], measure: latencies },
} satisfies Record<string, Part>;
export type PartName = keyof typeof PARTS;

function ratesOf(...suites: readonly ((effort: Effort) => Promise<Measured[]>)[]): Part["measure"] {
  return async (effort) => {
    const results: Measured[] = [];
    for (const suite of suites) results.push(...(await suite(effort)));
    return results.map((rates) => ({ what: rates.what, rates }));
  };
}

async function failovers(effort: HeadlineEffort): Promise<RowSamples[]> {
  const results = await measureFailovers(effort.kills, effort);
  return results.map((failoversMs) => ({ what: failoversMs.what, failoversMs }));
}

async function latencies(effort: HeadlineEffort): Promise<RowSamples[]> {
  const { latencyKeys: keys, latencyRate: rate, latencySeconds: seconds, warmup, checkout } = effort;
  // At a fixed rate, the code paths get hot later than under full load.
  const single = { keys, valueBytes: 1000, rate, seconds, warmup: 1.5 * warmup };
  // At that rate, three nodes and their clients saturate two cores, and requests mainly wait for a core.
  const secured = { ...single, rate: rate / 4, warmup: 4 * warmup, warmupRate: rate };
  const runs: Run[] = [];
  for (const [names, load] of [
    [SECURED_SUBJECTS, secured],
    [SINGLE_SUBJECTS.filter((name) => name !== "diskless"), single],
  ] as const) {
    const subjects = names.filter(
      (name) => !lackOf(name, checkout) && isSelected(`latency: ${name}`, effort),
    );
    await measureLatency(subjects, load, { rounds: effort.latencyRounds, checkout }, (run) => runs.push(run));
  }
  return Array.from(
    Map.groupBy(runs, ({ subject }) => subject),
    ([what, runs]) => ({ what, runs }),
  );
}
