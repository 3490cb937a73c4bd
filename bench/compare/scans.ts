/** Short ordered scans from random keys. The cluster must have the keys of `preloadKeys`. */
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { KEY_NAMES, loadCluster } from "./cluster-load.ts";
import { startCpuMeter } from "./cpu-meter.ts";
import type { Sample } from "./report.ts";
import type { Servers } from "./servers.ts";

export const SCAN_KEYS = 50;
const CLIENTS = 4;
const START_KEYS = KEY_NAMES.length - SCAN_KEYS;

/** Scans with the client library of `checkout`. */
export async function scanByLibrary(
  servers: Servers,
  seconds: number,
  checkout = join(import.meta.dir, "../.."),
): Promise<Sample> {
  const library: typeof import("../../src/client/client.ts") = await import(
    join(checkout, "src/client/client.ts")
  );
  const client = await library.connect({ addresses: servers.ports.map((port) => `127.0.0.1:${port}`) });
  const random = seededRandom(1);
  const cpuPer = startCpuMeter(servers);
  const startMs = performance.now();
  const elapsedSeconds = (): number => (performance.now() - startMs) / 1000;
  let scans = 0;
  const loop = async (): Promise<void> => {
    for (; elapsedSeconds() < seconds; scans++) {
      const start = KEY_NAMES[random.below(START_KEYS)]!;
      const { length } = await Array.fromAsync(client.scan({ start, limit: SCAN_KEYS }));
      if (length !== SCAN_KEYS)
        throw new Error(`a scan from ${start} returned ${length} keys, expected ${SCAN_KEYS}`);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, loop)).finally(() => client.close());
  return { opsPerSecond: scans / elapsedSeconds(), ...cpuPer(scans) };
}

/** Sends each scan as one request, to the nodes in turn. */
export function scanByNode(servers: Servers, seconds: number): Promise<Sample> {
  const random = seededRandom(1);
  const workload = {
    kind: "scan" as const,
    key: 0,
    scanLimit: SCAN_KEYS,
    next(): boolean {
      this.key = random.below(START_KEYS);
      return true;
    },
    settled(): void {},
  };
  return loadCluster(servers, { protocol: "binary", workload, clients: CLIENTS, seconds });
}
