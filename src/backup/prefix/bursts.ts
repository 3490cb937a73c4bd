/**
 * Joins the deletes of one command, which reach the log in many entries and groups, into one row. A burst ends at a pause. An application
 * may also delete keys without any pause, so a stretch with far more deletes than usual is a burst of its own.
 */

interface Row {
  readonly timeMs: number;
  readonly lastMs: number;
  readonly count: number;
}

/** Longer than an election, which interrupts a command. */
const PAUSE_MS = 2000;
const PEAK_FACTOR = 10;

/** `rows` count the deletes of periods of equal length. A burst has the other fields of its first row. */
export function joinBursts<Counted extends Row>(rows: readonly Counted[]): Counted[] {
  const sorted = rows.toSorted((a, b) => a.timeMs - b.timeMs);
  const runs = divide(sorted, (at) => sorted[at]!.timeMs - sorted[at - 1]!.lastMs >= PAUSE_MS);
  return runs.flatMap(aroundPeaks).map((burst) => ({
    ...burst[0]!,
    lastMs: burst.at(-1)!.lastMs,
    count: burst.reduce((sum, { count }) => sum + count, 0),
  }));
}

function aroundPeaks<Counted extends Row>(run: readonly Counted[]): Counted[][] {
  const median = run.map(({ count }) => count).sort((a, b) => a - b)[Math.floor(run.length / 2)]!;
  // The periods before and after a peak may hold its first and its last deletes.
  const isNearPeak = (at: number): boolean =>
    [at - 1, at, at + 1].some((near) => (run[near]?.count ?? 0) > PEAK_FACTOR * median);
  return divide(run, (at) => isNearPeak(at) !== isNearPeak(at - 1));
}

function divide<Item>(items: readonly Item[], beginsAt: (at: number) => boolean): Item[][] {
  const parts: Item[][] = [];
  for (const [at, item] of items.entries()) {
    if (at === 0 || beginsAt(at)) parts.push([]);
    parts.at(-1)!.push(item);
  }
  return parts;
}
