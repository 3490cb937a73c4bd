import { utf8 } from "../../src/lib/bytes.ts";
import { startCpuMeter } from "../compare/cpu-meter.ts";
import type { Sample } from "../compare/report.ts";
import type { Store } from "./store.ts";

/**
 * A closed loop in which each client updates a key of its own, on the condition that it has the revision of
 * the last update.
 */
export async function measureTransactions(store: Store, clients: number, seconds: number): Promise<Sample> {
  const run = crypto.randomUUID().slice(0, 8);
  const cpuPer = startCpuMeter(store.servers);
  const startMs = performance.now();
  let count = 0;
  const loops = Array.from({ length: clients }, async (_, client) => {
    const key = utf8(`${run}/${client}`);
    for (let revision = 0; performance.now() < startMs + seconds * 1000; count++)
      revision = await store.putAtRevision(key, revision);
  });
  await Promise.all(loops);
  return { opsPerSecond: (count * 1000) / (performance.now() - startMs), ...cpuPer(count) };
}
