/** Jobs that do nothing, through BullMQ. The producers and the worker run in this process. */
import { Queue, Worker } from "bullmq";
import { KEY_PREFIX } from "../harness/credentials.ts";
import type { Row } from "../harness/harness.ts";
import { type Sample, startMeter } from "../harness/meter.ts";
import type { Servers } from "../harness/servers.ts";
import { concurrently } from "../harness/timing.ts";
import { VALUE } from "./redis-rows.ts";

const CONCURRENCY = 50;
/** The number of jobs for each second of a turn. All stores get the same number. */
const JOBS_PER_SECOND = 2000;

export const BULLMQ_ROW: Row = {
  what: `BullMQ jobs, ${CONCURRENCY} at a time`,
  measure: (servers, seconds) => runJobs(servers, Math.ceil(JOBS_PER_SECOND * seconds)),
};

/** Measures from the first job that is added to the last one that is completed. */
async function runJobs(servers: Servers, jobs: number): Promise<Sample> {
  const { tls, login, database = 0 } = servers.access;
  const { port } = await servers.leader();
  const credentials = login && { username: login.user, password: login.password };
  const options = {
    connection: { host: "127.0.0.1", port, db: database, ...(tls && { tls }), ...credentials },
    prefix: `${KEY_PREFIX}bull`,
  };
  const { promise: completion, resolve, reject } = Promise.withResolvers<void>();
  const queue = new Queue("bench", options).on("error", reject);
  let [added, completed] = [0, 0];
  const worker = new Worker("bench", async () => {}, { ...options, concurrency: CONCURRENCY })
    .on("error", reject)
    .on("completed", () => {
      if (++completed === jobs) resolve();
    });
  const produce = async (): Promise<void> => {
    while (added++ < jobs) await queue.add("job", { text: VALUE }, { removeOnComplete: true });
  };
  try {
    await Promise.race([Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]), completion]);
    const sampleOf = startMeter(servers);
    await Promise.all([completion, concurrently(CONCURRENCY, produce)]);
    return sampleOf(jobs);
  } finally {
    await Promise.all([worker.close(true), queue.close()]);
  }
}
