import { COMMAND_EXIT_CODES } from "../cli/exit-codes.ts";
import type { JobHost } from "../cli/run-job.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { bunTransport } from "../env/bun-transport.ts";
import { guardMemory } from "../env/memory-guard.ts";
import { netTransport } from "../env/net-transport.ts";
import { StopRequests } from "../env/stop-requests.ts";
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
    onStop: (listener) =>
      void new StopRequests(() => process.exit(COMMAND_EXIT_CODES.interrupted)).first.then(listener),
    errorColumns: () => (process.stderr.isTTY === true ? process.stderr.columns : undefined),
  };
}
