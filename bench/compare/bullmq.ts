/** Jobs that do nothing, through BullMQ. The producers and the worker run in this process. */
import { Queue, Worker } from "bullmq";
import { startCpuMeter } from "./cpu-meter.ts";
import type { Sample } from "./report.ts";
import type { Servers } from "./servers.ts";

const CONCURRENCY = 50;
const DATA = { text: "x".repeat(100) };

/** Measures from the first job that is added to the last one that is completed. */
export async function runJobs(servers: Servers, jobs: number): Promise<Sample> {
  const connection = { host: "127.0.0.1", port: servers.ports[0]! };
  const { promise: completion, resolve, reject } = Promise.withResolvers<void>();
  const queue = new Queue("bench", { connection }).on("error", reject);
  let [added, completed] = [0, 0];
  const worker = new Worker("bench", async () => {}, { connection, concurrency: CONCURRENCY })
    .on("error", reject)
    .on("completed", () => {
      if (++completed === jobs) resolve();
    });
  const produce = async (): Promise<void> => {
    while (added++ < jobs) await queue.add("job", DATA, { removeOnComplete: true });
  };
  try {
    await Promise.race([Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]), completion]);
    const cpuPer = startCpuMeter(servers);
    const startMs = performance.now();
    await Promise.all([completion, ...Array.from({ length: CONCURRENCY }, produce)]);
    return { opsPerSecond: (jobs * 1000) / (performance.now() - startMs), ...cpuPer(jobs) };
  } finally {
    await Promise.all([worker.close(true), queue.close()]);
  }
}
