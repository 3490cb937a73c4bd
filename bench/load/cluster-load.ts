/** The load generator of `flotilla bench`: in the binary protocol for Flotilla, and in gRPC for etcd. */
import type { QuorumLevel } from "../../protocol/messages.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { BinaryDriver } from "../../src/load/binary-driver.ts";
import type { Driver } from "../../src/load/driver.ts";
import { makeValues } from "../../src/load/keys.ts";
import { Recorder } from "../../src/load/recorder.ts";
import { Runner } from "../../src/load/runner.ts";
import {
  KeySpace,
  LoadSource,
  Workload,
  type WorkloadName,
  type WorkSource,
} from "../../src/load/workload.ts";
import type { Row } from "../harness/harness.ts";
import { type Sample, startMeter } from "../harness/meter.ts";
import { Nodes } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";
import { EtcdDriver } from "./etcd-driver.ts";

const KEYS = 10_000;
/** The keys that the drivers write, in ascending order. */
export const KEY_NAMES: readonly string[] = Array.from(
  { length: KEYS },
  (_, i) => `key${String(i).padStart(13, "0")}`,
);
const RANDOM_VALUES = makeValues(100, seededRandom(1).below);

export interface ClusterLoad {
  readonly workload: WorkloadName | WorkSource;
  readonly clients: number;
  readonly seconds: number;
  readonly values?: readonly Uint8Array[];
  /** Binary protocol: see `BinaryDriverDependencies`. */
  readonly keyspace?: string;
  readonly level?: QuorumLevel;
}

type DriverOptions = Omit<ClusterLoad, "workload" | "seconds">;

interface RunningLoad extends Disposable {
  readonly runner: Runner;
  readonly recorder: Recorder;
  readonly done: Promise<void>;
}

export function clusterRow(workload: "put" | "get", clients: number): Row {
  return {
    what: `${workload}, ${clients} clients`,
    ...(workload === "get" && { prepare: preloadKeys }),
    measure: (servers, seconds) => loadCluster(servers, { workload, clients, seconds }),
  };
}

/** Measures a closed loop of clients in this process. */
export async function loadCluster(servers: Servers, load: ClusterLoad): Promise<Sample> {
  using running = await startLoad(servers, load);
  const { runner, recorder, done } = running;
  const sampleOf = startMeter(servers);
  recorder.begin(performance.now());
  await Bun.sleep(load.seconds * 1000);
  recorder.end(performance.now());
  runner.stop();
  await done;
  const { opsPerSecond, succeeded, errors } = recorder.summary();
  if (succeeded === 0 || errors > succeeded / 100)
    throw new Error(`the load had ${errors} errors and ${succeeded} successes`);
  return { ...sampleOf(succeeded), opsPerSecond };
}

/** Writes every key once, so that reads find values. */
export async function preloadKeys(
  servers: Servers,

  values = RANDOM_VALUES,
): Promise<void> {
  const workload = new LoadSource(KEYS);
  using running = await startLoad(servers, { workload, clients: 64, values });
  await running.done;
  if (workload.stored < KEYS) throw new Error(`the load stored only ${workload.stored} of ${KEYS} keys`);
}

/** Starts a closed loop of clients. Disposing of it abandons the requests in flight. */
export async function startLoad(
  servers: Servers,
  { workload, ...options }: Omit<ClusterLoad, "seconds">,
): Promise<RunningLoad> {
  const driver = createDriver(servers, options);
  const runner = new Runner({ driver, clock: systemClock(), clients: options.clients });
  await driver.open(runner);
  const recorder = new Recorder();
  const source =
    typeof workload === "string" ? new Workload(workload, new KeySpace(KEYS), seededRandom(2)) : workload;
  return { runner, recorder, ...runner.start({ source, recorder }), [Symbol.dispose]: () => driver.close() };
}

export function createDriver(
  servers: Servers,
  { clients, values = RANDOM_VALUES, keyspace, level }: DriverOptions,
): Driver {
  const addresses = servers.ports.map((port) => ({ host: "127.0.0.1", port }));
  const { tls } = servers.access;
  const transport = bunTransport(undefined, tls && { texts: tls, isDefault: true });
  const deps = { transport, clock: systemClock(), addresses, clients, values };
  return servers instanceof Nodes
    ? new BinaryDriver({ ...deps, connectionsPerNode: 1, keyspace, level })
    : new EtcdDriver({ ...deps, connections: 8 });
}
