/**
 * The CPU time that this process spends in `work`. Unlike wall time, it does not grow while other processes
 * use the machine.
 */
export function cpuMsOf(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** The CPU time of `calibrate` on the machine for which the tests' limits were chosen. */
const CALIBRATION_MS = 5;

/**
 * Converts CPU time that was just measured to what that machine would need. On a faster machine, it stays as
 * it is. The speed of a shared host changes during a run, so each call measures it again.
 */
export function referenceMs(cpuMs: number): number {
  const fastestMs = Math.min(...Array.from({ length: 3 }, () => cpuMsOf(calibrate)));
  return cpuMs / Math.max(1, fastestMs / CALIBRATION_MS);
}

/**
 * Allocates, decodes and looks up keys, as a node does. It uses none of Flotilla's code, whose slowness must
 * not excuse itself.
 */
function calibrate(): void {
  const counts = new Map<string, number>();
  for (let n = 0; n < 10_000; n++) {
    const key = Buffer.from(`key:${n % 1000}`).toString("latin1");
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
}
