/**
 * Makes the threads that no request waits for give way to the event loop, on Linux. Otherwise, while all
 * cores are in use, a request waits some milliseconds for the end of such a thread's time slice.
 *
 * These threads get longer slices than the default. Since Linux 6.12, a thread that wakes up preempts one
 * with longer slices, and both keep their shares of the CPU. So a busy machine cannot starve compactions.
 * Only the compiler also gets a smaller share.
 */
import { readdirSync, readFileSync } from "node:fs";
import { getPriority } from "node:os";
import { type ScheduleThread, scheduleThread } from "./system-calls.ts";

/** What is added to a thread's nice value, by the name that Bun gives the thread. */
const NICENESS: ReadonlyMap<string, number> = new Map([
  ["Worker", 0],
  ["JITWorker", 10],
]);
/** The default is at most 3 ms. */
const SLICE_MS = 4;
/** The runtime ends idle threads and starts new ones. */
const CHECK_MS = 500;

export function favorEventLoop(): void {
  const schedule = scheduleThread();
  if (schedule !== undefined) setInterval(threadCheck(schedule), CHECK_MS).unref();
}

/** Returns a function that schedules the threads that have started since its last call. */
export function threadCheck(schedule: ScheduleThread): () => void {
  let known = new Set<string>();
  return () => {
    try {
      const threads = new Set(readdirSync("/proc/self/task"));
      for (const thread of threads.difference(known)) {
        const niceness = NICENESS.get(readFileSync(`/proc/self/task/${thread}/comm`, "latin1").trimEnd());
        if (niceness !== undefined) schedule(Number(thread), getPriority() + niceness, SLICE_MS);
      }
      known = threads;
    } catch {
      // A thread has just ended, or no file can be opened. The next call tries again.
    }
  };
}
