/**
 * Adds a job for each number on standard input, and prints the number when the cluster has acknowledged the
 * job.
 */
import { createInterface } from "node:readline";
import { type FlowJob, FlowProducer, Queue } from "bullmq";
import { connection, logError, QUEUE, type Task } from "./queue.ts";

const IN_FLIGHT_MAX = 50;

const queue = new Queue<Task>(QUEUE, { connection }).on("error", logError);
const flows = new FlowProducer({ connection }).on("error", logError);

/**
 * After a failover, the client resends its unanswered commands. BullMQ ignores a job whose id it already has.
 */
function job(name: string, id: string, n: number) {
  return { name, queueName: QUEUE, data: { n }, opts: { jobId: id, attempts: 3, backoff: 100 } };
}

/** A flow is a transaction. The client does not resend one if the connection ended between its replies. */
async function addFlow(flow: FlowJob): Promise<void> {
  try {
    await flows.add(flow);
  } catch (error) {
    if ((error as Error).name !== "AbortError") throw error;
    await addFlow(flow);
  }
}

async function add(n: number): Promise<void> {
  if (n % 100 === 0) {
    const children = [job("square", `left-${n}`, n), job("square", `right-${n}`, n + 1)];
    await addFlow({ ...job("sum", `job-${n}`, n), children });
  } else {
    const { name, data, opts } = job("square", `job-${n}`, n);
    await queue.add(name, data, { ...opts, delay: n % 10 === 0 ? 500 : 0 });
  }
  console.log(n);
}

const inFlight = new Set<Promise<unknown>>();
for await (const line of createInterface({ input: process.stdin })) {
  const adding: Promise<unknown> = add(Number(line)).then(() => inFlight.delete(adding));
  inFlight.add(adding);
  if (inFlight.size === IN_FLIGHT_MAX) await Promise.race(inFlight);
}
await Promise.all(inFlight);
await Promise.all([queue.close(), flows.close()]);
