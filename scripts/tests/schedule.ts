/**
 * Decides when each part starts.
 *
 * Tests of real clusters wait for much of their time, so one part per core would leave the cores idle. But
 * the timeouts of nodes and clients run in wall time, and expire when too many processes compete for the
 * cores. How many parts fit depends on the parts and on the speed of the machine, so the idle time decides.
 */
import { cpus } from "node:os";

const PARTS_PER_CORE_MAX = 2;
const SAMPLE_MS = 1000;
const IDLE_SHARE_MIN = 0.25;

export interface Machine {
  readonly cores: number;
  /** Measures for a moment, and resolves to the share of the cores' time that was idle. */
  idleShare(): Promise<number>;
}

export const THIS_MACHINE: Machine = {
  cores: navigator.hardwareConcurrency,
  async idleShare() {
    const before = idleMsPerCore();
    const startedMs = performance.now();
    await Bun.sleep(SAMPLE_MS);
    return (idleMsPerCore() - before) / (performance.now() - startedMs);
  },
};

function idleMsPerCore(): number {
  const all = cpus();
  return all.reduce((sum, { times }) => sum + times.idle, 0) / all.length;
}

/**
 * Starts the parts in order. One per core always runs, and more start only while the cores have idle time.
 */
export async function schedule<Part>(
  parts: readonly Part[],
  run: (part: Part) => Promise<void>,
  machine: Machine,
): Promise<void> {
  const running = new Set<Promise<void>>();
  for (const part of parts) {
    while (running.size >= machine.cores) {
      // The end of a part ends the wait too, without a measurement.
      const idleShare = await Promise.race([machine.idleShare(), ...running]);
      if ((idleShare ?? 0) >= IDLE_SHARE_MIN && running.size < PARTS_PER_CORE_MAX * machine.cores) break;
    }
    const ended: Promise<void> = run(part).then(() => void running.delete(ended));
    running.add(ended);
  }
  await Promise.all(running);
}
