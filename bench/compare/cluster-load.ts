import type { QuorumLevel } from "../../protocol/messages.ts";
import { BinaryDriver } from "../../src/bench/binary-driver.ts";
import type { Driver } from "../../src/bench/driver.ts";
import { makeValues } from "../../src/bench/keys.ts";
import { Recorder } from "../../src/bench/recorder.ts";
import { Runner } from "../../src/bench/runner.ts";
import { KeySpace, Workload, type WorkloadName } from "../../src/bench/workload.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { EtcdDriver } from "../load/etcd-driver.ts";
import type { Sample } from "./report.ts";
import type { Servers } from "./servers.ts";

const KEYS = 10_000;
const VALUE_BYTES = 100;

export interface ClusterLoad {
  readonly protocol: "binary" | "etcd";
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly seconds: number;
  /** Binary protocol: see `BinaryDriverDependencies`. */
  readonly keyspace?: string;
  readonly level?: QuorumLevel;
}

/** A closed loop of clients in this process. */
export async function loadCluster(
  servers: Servers,
  { protocol, workload, clients, seconds, keyspace, level }: ClusterLoad,
): Promise<Sample> {
  const clock = systemClock();
  const addresses = servers.ports.map((port) => ({ host: "127.0.0.1", port }));
  const values = makeValues(VALUE_BYTES, seededRandom(1).below);
  const deps = { transport: bunTransport(), clock, addresses, clients, values };
  const driver: Driver =
    protocol === "etcd"
      ? new EtcdDriver({ ...deps, connections: 8 })
      : new BinaryDriver({ ...deps, connectionsPerNode: 1, keyspace, level });
  const runner = new Runner({ driver, clock, clients });
  await driver.open(runner);
  const recorder = new Recorder();
  const source = new Workload(workload, new KeySpace(KEYS), seededRandom(2), undefined);
  const { done } = runner.start({ source, recorder });
  const cpuBefore = servers.cpuSeconds();
  recorder.begin(clock.nowMs());
  await Bun.sleep(seconds * 1000);
  recorder.end(clock.nowMs());
  const cpuSeconds = servers.cpuSeconds() - cpuBefore;
  runner.stop();
  await done;
  driver.close();
  const { opsPerSecond, succeeded, errors } = recorder.summary();
  if (succeeded === 0 || errors > succeeded / 100)
    throw new Error(`${protocol}, ${workload}: ${errors} errors, ${succeeded} successes`);
  return { opsPerSecond, cpuMicros: (cpuSeconds * 1e6) / succeeded };
}
