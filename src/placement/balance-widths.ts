import type { Assignment } from "./balance.ts";

export interface GroupAssignment extends Pick<Assignment, "move"> {
  holdersOf(group: number): readonly number[];
  canMove(from: number, to: number, group: number): boolean;
}

/** Smaller gains are rounding errors. */
const GAIN_MIN = 1e-6;

export function areUnequal(widths: readonly number[]): boolean {
  return widths.some((width) => width !== widths[0]);
}

/**
 * Balances groups with different numbers of shards, so that each node's shards are about proportional to its
 * share. The optimum is a bin packing problem, so this is a local search, widest group first. Every move
 * lowers the sum of load² / share over all nodes. So the search ends, and running it on its own result
 * changes nothing.
 */
export function balanceWidths(
  assignment: GroupAssignment,
  widths: readonly number[],
  shares: readonly number[],
): void {
  const loads = shares.map(() => 0);
  for (const [group, width] of widths.entries())
    for (const node of assignment.holdersOf(group)) loads[node]! += width;
  const improve = (group: number): boolean => {
    const width = widths[group]!;
    let best = { from: -1, to: -1, gain: GAIN_MIN };
    for (const from of assignment.holdersOf(group)) {
      for (const to of shares.keys()) {
        const gain = (2 * loads[from]! - width) / shares[from]! - (2 * loads[to]! + width) / shares[to]!;
        if (gain > best.gain && assignment.canMove(from, to, group)) best = { from, to, gain };
      }
    }
    if (best.from < 0 || !assignment.move(best.from, best.to, group)) return false;
    loads[best.from]! -= width;
    loads[best.to]! += width;
    return true;
  };
  const widestFirst = [...widths.keys()].sort((a, b) => widths[b]! - widths[a]!);
  while (widestFirst.map(improve).includes(true));
}
