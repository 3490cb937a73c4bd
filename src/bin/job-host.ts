import { COMMAND_EXIT_CODES } from "../cli/exit-codes.ts";
import type { JobHost } from "../cli/run-job.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { bunTransport } from "../env/bun-transport.ts";
import { guardMemory } from "../env/memory-guard.ts";
import { netTransport } from "../env/net-transport.ts";
import { systemClock } from "../env/system-clock.ts";
import { systemRandom } from "../env/system-random.ts";

export function jobHost(): JobHost {
  return {
    env: {
      clock: systemClock(),
      random: systemRandom(),
      fs: bunFileSystem(),
      transport: bunTransport(),
      transportWithTls: netTransport,
      guardMemory,
    },
    onStop: (listener) => {
      let isStopping = false;
      for (const signal of ["SIGINT", "SIGTERM"]) {
        process.on(signal, () => {
          // A second signal does not wait for the job to clean up.
          if (isStopping) process.exit(COMMAND_EXIT_CODES.interrupted);
          isStopping = true;
          listener(signal);
        });
      }
    },
    errorColumns: () => (process.stderr.isTTY === true ? process.stderr.columns : undefined),
  };
}
