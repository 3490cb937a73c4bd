import type { Background, FileSystem } from "../../src/env/env.ts";
import { storageJobs } from "../../src/storage/background-jobs.ts";

/**
 * Runs background jobs on the caller's thread, split into steps where they pause. For tests and simulations.
 * `pause` returns how long a job waits before it starts and between its steps.
 */
export function inlineBackground(
  fs: FileSystem,
  pause: () => Promise<void> = () => Promise.resolve(),
): Background {
  return {
    run: async (job, argument) => {
      const action = storageJobs.get(job);
      if (action === undefined) throw new Error(`unknown background job ${job}`);
      await pause();
      return action(fs, argument, pause);
    },
    close: async () => {},
  };
}
