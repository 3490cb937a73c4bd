/**
 * Adds a job for each number on standard input, and prints the number when the cluster has acknowledged the
 * job.
 */
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { FlowProducer, Queue } from "bullmq";
import { connection, logError, QUEUE, type Task } from "./queue.ts";

const IN_FLIGHT_MAX = 50;
const RETRY_MS = 100;

const queue = new Queue<Task>(QUEUE, { connection }).on("error", logError);
const flows = new FlowProducer({ connection }).on("error", logError);

/**
 * After a failover, the client resends its unanswered commands. BullMQ ignores a job whose id it already has.
 */
function job(name: string, id: string, n: number) {
  return { name, queueName: QUEUE, data: { n }, opts: { jobId: id, attempts: 3, backoff: 100 } };
}

async function add(n: number): Promise<void> {
  if (n % 100 === 0) {
    const children = [job("square", `left-${n}`, n), job("square", `right-${n}`, n + 1)];
    await flows.add({ ...job("sum", `job-${n}`, n), children });
  } else {
    const { name, data, opts } = job("square", `job-${n}`, n);
    await queue.add(name, data, { ...opts, delay: n % 10 === 0 ? 500 : 0 });
  }
}

/**
 * The client does not resend a command that got an error, or a flow whose transaction lost its connection.
 * The job may exist already, but its id makes another attempt safe.
 */
async function addWithRetries(n: number): Promise<void> {
  try {
    await add(n);
    console.log(n);
  } catch (error) {
    const { name, message } = error as Error;
    if (name !== "AbortError" && !/^(TIMEOUT|CLUSTERDOWN|TRYAGAIN|LOADING) /.test(message)) throw error;
    logError(error as Error);
    await setTimeout(RETRY_MS);
    await addWithRetries(n);
  }
}

const inFlight = new Set<Promise<unknown>>();
for await (const line of createInterface({ input: process.stdin })) {
  const adding: Promise<unknown> = addWithRetries(Number(line)).then(() => inFlight.delete(adding));
  inFlight.add(adding);
  if (inFlight.size === IN_FLIGHT_MAX) await Promise.race(inFlight);
}
await Promise.all(inFlight);
await Promise.all([queue.close(), flows.close()]);
