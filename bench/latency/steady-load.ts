/**
 * Sends `GET` and `SET` at fixed rates with the load generator of `src/load/`. A latency counts from the time
 * at which the request was due, so a pause of the server counts for every request that it delays.
 */
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { makeValues } from "../../src/load/keys.ts";
import { Recorder, type Summary } from "../../src/load/recorder.ts";
import { errorLines } from "../../src/load/report.ts";
import { RespDriver } from "../../src/load/resp-driver.ts";
import { Runner } from "../../src/load/runner.ts";
import { KeySpace, LoadSource, Workload, type WorkSource } from "../../src/load/workload.ts";

export interface Dataset {
  readonly keys: number;
  readonly valueBytes: number;
}

/** Each connection has at most one request in flight. */
const CONNECTIONS = 32;

/**
 * Sends one kind of request for random keys, `rate` times a second, on connections of its own. So a read
 * never waits behind a write of its connection. Rejects if a request failed.
 */
export function sendSteadily(
  ports: readonly number[],
  dataset: Dataset,
  kind: "get" | "put",
  rate: number,
  seconds: number,
  seed: number,
): Promise<Summary> {
  const source = new Workload(kind, new KeySpace(dataset.keys), seededRandom(seed));
  return send(ports, dataset, source, { rate, seconds });
}

/** Writes every key once, as fast as possible. Rejects if a write failed. */
export async function fill(ports: readonly number[], dataset: Dataset): Promise<void> {
  await send(ports, dataset, new LoadSource(dataset.keys));
}

async function send(
  ports: readonly number[],
  { valueBytes }: Dataset,
  source: WorkSource,
  pace?: { readonly rate: number; readonly seconds: number },
): Promise<Summary> {
  const clock = systemClock();
  const random = seededRandom(0);
  const driver = new RespDriver({
    transport: bunTransport(),
    clock,
    addresses: ports.map((port) => ({ host: "127.0.0.1", port })),
    clients: CONNECTIONS,
    connections: CONNECTIONS,
    values: makeValues(valueBytes, (bound) => random.below(bound)),
  });
  const runner = new Runner({ driver, clock, clients: CONNECTIONS });
  const recorder = new Recorder();
  try {
    await driver.open(runner);
    recorder.begin(clock.nowMs());
    if (pace !== undefined) clock.timer(pace.seconds * 1000, () => runner.stop());
    await runner.start({ source, recorder, rate: pace?.rate }).done;
    recorder.end(clock.nowMs());
  } finally {
    driver.close();
  }
  const summary = recorder.summary();
  if (summary.errors > 0) throw new Error(errorLines(summary).join("\n"));
  return summary;
}
