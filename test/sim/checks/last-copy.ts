import type { SimulatedMachine } from "../world/machine.ts";

/**
 * Whether a group has no intact copy, and so needs an operator: two of its nodes are damaged, and all others
 * were so far behind that only a snapshot could help them. A damaged leader that serves does not hand over to
 * another damaged node, so then only its own log counts.
 */
export function lacksIntactCopy(
  machines: readonly SimulatedMachine[],
  victims: readonly SimulatedMachine[],
): boolean {
  if (victims.length < 2 || !victims.every(({ components }) => components?.damage.isDamaged("engine")))
    return false;
  const others = machines.filter((machine) => !victims.includes(machine));
  return victims[0]!.components!.host.replicas.some(({ group }) => {
    const leader = victims.find(({ components }) => components!.host.group(group)?.isLeader);
    const sources = leader === undefined ? victims : [leader];
    const firstIndex = Math.min(...sources.map((victim) => victim.describeGroup(group, 0)?.firstIndex ?? 0));
    return others.every((other) => (other.describeGroup(group, 0)?.lastIndex ?? 0) + 1 < firstIndex);
  });
}
