/** Processes jobs until it is stopped. */
import { type Job, Worker } from "bullmq";
import { connection, logError, QUEUE, type Task } from "./queue.ts";

async function compute(job: Job<Task>): Promise<number> {
  const { n } = job.data;
  if (n % 7 === 0 && job.attemptsMade === 0) throw new Error("multiples of 7 fail once, to show retries");
  if (job.name === "square") return n * n;
  const squares = Object.values(await job.getChildrenValues<number>());
  return squares.reduce((sum, square) => sum + square, 0);
}

new Worker(QUEUE, compute, { connection, concurrency: 20 }).on("error", logError);
