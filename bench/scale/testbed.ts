/** What real nodes and the model have in common, and one measurement on either. */
import type { Address } from "../../src/lib/address.ts";
import { sum } from "../harness/statistics.ts";
import { EVENT_NAMES, type PerEvent, perEvent } from "./events.ts";
import { type ClientEnv, Load, type LoadName } from "./loads.ts";

/** The work of one node's main thread. */
export interface Work {
  readonly events: PerEvent;
  readonly cpuMicros: number;
  /** How long the thread has waited for a core. */
  readonly waitingMicros: number;
}

export interface Testbed {
  /** The nodes of each cluster. */
  readonly clusters: readonly (readonly Address[])[];
  /** Returns the host of a client. In the model, each has its own address. */
  clientEnv(cluster: number, client: number): ClientEnv;
  nowMs(): number;
  wait(delayMs: number): Promise<void>;
  /** Lets time pass until `work` is done. */
  run<Result>(work: Promise<Result>): Promise<Result>;
  /** The work of each node since its start. */
  work(): Promise<readonly Work[]>;
}

export interface Run {
  readonly load: LoadName;
  readonly clientsPerNode: number;
  readonly warmUpMs: number;
  readonly durationMs: number;
}

export interface Measurement {
  readonly requests: number;
  readonly durationMs: number;
  readonly nodes: readonly Work[];
}

export async function measure(testbed: Testbed, run: Run): Promise<Measurement> {
  const starts = testbed.clusters.map((nodes, cluster) =>
    Load.start(run.load, nodes, run.clientsPerNode * nodes.length, (client) =>
      testbed.clientEnv(cluster, client),
    ),
  );
  const loads = await testbed.run(Promise.all(starts));
  const sample = async (): Promise<Measurement> => ({
    nodes: await testbed.work(),
    requests: sum(loads.map(({ requests }) => requests)),
    durationMs: testbed.nowMs(),
  });
  await testbed.wait(run.warmUpMs);
  const before = await sample();
  await testbed.wait(run.durationMs);
  const after = await sample();
  await testbed.run(Promise.all(loads.map((load) => load.stop())));
  return {
    requests: after.requests - before.requests,
    durationMs: after.durationMs - before.durationMs,
    nodes: after.nodes.map(({ events, cpuMicros, waitingMicros }, node) => ({
      events: perEvent((event) => events[event] - before.nodes[node]!.events[event]),
      cpuMicros: cpuMicros - before.nodes[node]!.cpuMicros,
      waitingMicros: waitingMicros - before.nodes[node]!.waitingMicros,
    })),
  };
}

export function rateOf({ requests, durationMs }: Measurement): number {
  return (requests * 1000) / durationMs;
}

/** The work of all nodes together for one request. */
export function workPerRequest({ requests, nodes }: Measurement): Work {
  return {
    events: perEvent((event) => sum(nodes.map(({ events }) => events[event])) / requests),
    cpuMicros: sum(nodes.map(({ cpuMicros }) => cpuMicros)) / requests,
    waitingMicros: sum(nodes.map(({ waitingMicros }) => waitingMicros)) / requests,
  };
}

export function costOf(events: PerEvent, prices: PerEvent): number {
  return sum(EVENT_NAMES.map((event) => events[event] * prices[event]));
}
