/** The rate of a load, and the CPU time that it costs. */

import { within } from "../../test/support/eventually.ts";
import type { Servers } from "./servers.ts";
import { sum } from "./statistics.ts";
import { concurrently } from "./timing.ts";
import { cpuMicrosOf, mainThreadMicrosOf, peakMibOf, startServingMeter } from "./usage.ts";

/** One turn of one store. CPU times are in microseconds per operation. */
export interface Sample {
  readonly opsPerSecond: number;
  /** All threads of all servers. `undefined`: not known. */
  readonly cpuMicros: number | undefined;
  /** Like `cpuMicros`, but exact, and without the threads of Bun's compiler. */
  readonly servingMicros?: number;
  /** All threads of the busiest server. */
  readonly busiestCpuMicros?: number;
  /** The busiest main thread. */
  readonly mainThreadMicros?: number;
  /** This process, which runs the clients. */
  readonly clientCpuMicros?: number;
  /** The peak of resident memory of the largest server so far. */
  readonly peakMib?: number;
  /** The mean duration of one run, for a load that repeats a fixed amount of work. */
  readonly runMs?: number;
}

export interface Loop {
  readonly clients: number;
  readonly seconds: number;
  /** The most requests that each client starts in a second. */
  readonly perSecond?: number | undefined;
  /** Ends the loop early. The requests in flight can exceed it. */
  readonly operationsMax?: number | undefined;
  /** Whether the first client to stop ends the measurement, instead of the last one. */
  readonly ignoresStragglers?: boolean;
}

/** A server that has not replied this long after the end of a loop hangs. */
const LATE_MS = 120_000;

/** Returns a function that makes a sample of the operations since this call. */
export function startMeter({ processes }: Servers): (operations: number) => Sample {
  const servingMicros = startServingMeter(processes);
  const [all, main] = [processes.map(cpuMicrosOf), processes.map(mainThreadMicrosOf)];
  const [own, startMs] = [process.cpuUsage(), performance.now()];
  return (operations) => {
    const micros = processes.map((server, i) => cpuMicrosOf(server) - all[i]!);
    const mainMicros = processes.map((server, i) => mainThreadMicrosOf(server) - main[i]!);
    const { user, system } = process.cpuUsage(own);
    return {
      opsPerSecond: (operations * 1000) / (performance.now() - startMs),
      cpuMicros: sum(micros) / operations,
      servingMicros: servingMicros() / operations,
      busiestCpuMicros: Math.max(...micros) / operations,
      mainThreadMicros: Math.max(...mainMicros) / operations,
      clientCpuMicros: (user + system) / operations,
      peakMib: peakMibOf(...processes),
    };
  };
}

/** Measures clients that each repeat `request`, which resolves to the number of operations that it made. */
export async function closedLoop(
  servers: Servers,
  { clients, seconds, perSecond, operationsMax = Number.POSITIVE_INFINITY, ignoresStragglers }: Loop,
  request: (client: number) => Promise<number>,
): Promise<Sample> {
  const sampleOf = startMeter(servers);
  const endMs = performance.now() + seconds * 1000;
  let operations = 0;
  let sample: Sample | undefined;
  const loops = concurrently(clients, async (client) => {
    let dueMs = performance.now();
    do {
      if (perSecond !== undefined) {
        // A client that is behind does not catch up, because its requests would then come in bursts.
        dueMs = Math.max(dueMs + 1000 / perSecond, performance.now());
        await Bun.sleep(dueMs - performance.now());
      }
      const made = await request(client);
      operations += made;
    } while (performance.now() < endMs && operations < operationsMax);
    if (ignoresStragglers) sample ??= sampleOf(operations);
  });
  await within("the replies to a load", loops, { deadlineMs: seconds * 1000 + LATE_MS });
  return sample ?? sampleOf(operations);
}
