/**
 * Makes the threads that no request waits for give way to the event loop, on Linux. Otherwise, while all
 * cores are in use, a request waits some milliseconds for the end of such a thread's time slice.
 *
 * These threads get longer slices than the default. Since Linux 6.12, a thread that wakes up preempts one
 * with longer slices, and both keep their shares of the CPU. So a busy machine cannot starve compactions.
 * A smaller share would also delay failovers: a killed process keeps its sockets until its last thread ends.
 */
import { readdirSync, readFileSync } from "node:fs";
import { getPriority } from "node:os";
import { type ScheduleThread, scheduleThread } from "./system-calls.ts";

/**
 * Bun's names for the background thread and the compiler's threads. From Bun 1.5 on, the compiler runs in
 * threads named `HelperThread`. Those keep the default slices, because they may also collect garbage, for
 * which the event loop does wait.
 */
const THREAD_NAMES: readonly string[] = ["Worker", "JITWorker"];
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
        const name = readFileSync(`/proc/self/task/${thread}/comm`, "latin1").trimEnd();
        if (THREAD_NAMES.includes(name)) schedule(Number(thread), getPriority(), SLICE_MS);
      }
      known = threads;
    } catch {
      // A thread has just ended, or no file can be opened. The next call tries again.
    }
  };
}
