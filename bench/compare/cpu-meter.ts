import type { Sample } from "./report.ts";
import type { Servers } from "./servers.ts";

/**
 * Returns a function that divides the CPU time used since this call by a number of operations. The clients
 * run in this process.
 */
export function startCpuMeter({ processes }: Servers): (operations: number) => Omit<Sample, "opsPerSecond"> {
  const before = processes.map((server) => server.cpuSeconds());
  const clientBefore = process.cpuUsage();
  return (operations) => {
    const micros = processes.map((server, i) => ((server.cpuSeconds() - before[i]!) * 1e6) / operations);
    const { user, system } = process.cpuUsage(clientBefore);
    return {
      cpuMicros: micros.reduce((sum, each) => sum + each),
      busiestCpuMicros: Math.max(...micros),
      clientCpuMicros: (user + system) / operations,
    };
  };
}
