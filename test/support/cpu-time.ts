/** The CPU time that this process spends in `work`. Unlike wall time, it does not grow while other processes use the machine. */
export function cpuMsOf(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}
