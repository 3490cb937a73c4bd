import type { AimedFaultsOptions } from "./aimed-faults.ts";

/**
 * Lets no group commit for `durationMs`, while clients still reach the nodes. The entries in flight commit
 * afterwards, or are overwritten.
 */
export function causeTotalOutage(options: AimedFaultsOptions, durationMs: number): void {
  const { random, network, machines, faults, trace } = options;
  const way = random.below(3);
  if (way === 0) {
    for (const machine of machines) faults.cutOff([machine], durationMs);
  } else if (way === 1) {
    const spared = machines[random.below(machines.length)];
    for (const machine of machines) {
      if (machine === spared) continue;
      machine.pause();
      faults.after(durationMs, () => machine.resume());
    }
  } else {
    trace(`all Raft messages are lost for ${durationMs} ms`);
    const all = (): boolean => true;
    network.filters.add(all);
    faults.after(durationMs, () => network.filters.delete(all));
  }
}
