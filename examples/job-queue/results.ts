/**
 * Prints the id and the result of each job that completes from now on. BullMQ reads these events from a
 * stream.
 */
import { QueueEvents } from "bullmq";
import { connection, logError, QUEUE } from "./queue.ts";

const events = new QueueEvents(QUEUE, { connection }).on("error", logError);
events.on("completed", ({ jobId, returnvalue }) => console.log(`${jobId} ${returnvalue}`));
