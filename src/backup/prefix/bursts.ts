/**
 * Finds the deletes of one command, which reach the log in many entries and groups. The log does not name the
 * command, so only the rate tells a burst from an application's steady deletes. In doubt, rows stay apart: a
 * row that is too long would hide the time of a mistake.
 */

interface Row {
  readonly timeMs: number;
  readonly lastMs: number;
  readonly count: number;
}

/** Indexes of rows; `end` is excluded. */
type Span = readonly [start: number, end: number];

/** Longer than an election, which interrupts a command. */
const PAUSE_MS = 5000;
/** A row this close to a burst may hold its first or its last deletes. */
const EDGE_MS = 250;
/**
 * The search begins with the rows of this many deletes, and repeats with a higher floor inside each run that
 * is no burst.
 */
const FIRST_FLOOR = 10;
/** How many rows on each side give the rate around a run. */
const NEIGHBORS = 5;
/**
 * A burst exceeds the rate around it by this factor. Each floor is this much higher than the previous one.
 */
const CONTRAST = 3;
/** The longer a burst is, the more deletes per second it needs. */
const RATES = [
  { upToMs: 1000, perSecond: 0 },
  { upToMs: 10_000, perSecond: 100 },
  { upToMs: 3_600_000, perSecond: 1000 },
] as const;

/**
 * `rows` count the deletes of short periods since `fromMs`. A burst has the other fields of its first row.
 * Only the `burstsMax` largest bursts are joined; `others` are all remaining rows.
 */
export function joinBursts<Counted extends Row>(
  rows: readonly Counted[],
  fromMs: number,
  burstsMax: number,
): { readonly bursts: Counted[]; readonly others: Counted[] } {
  const sorted = rows.toSorted((a, b) => a.timeMs - b.timeMs);
  const search = (span: Span, floor: number): Span[] =>
    runsOf(sorted, span, floor).flatMap((run) =>
      isBurst(sorted, run, fromMs) ? [withEdges(sorted, run)] : search(run, CONTRAST * floor),
    );
  const joined = search([0, sorted.length], FIRST_FLOOR)
    .map((span) => sorted.slice(...span))
    .sort((a, b) => countOf(b) - countOf(a))
    .slice(0, burstsMax);
  const taken = new Set(joined.flat());
  return {
    bursts: joined.map((parts) => ({ ...parts[0]!, lastMs: parts.at(-1)!.lastMs, count: countOf(parts) })),
    others: sorted.filter((row) => !taken.has(row)),
  };
}

/** The stretches in which rows with at least `floor` deletes follow each other without a pause. */
function runsOf(rows: readonly Row[], [start, end]: Span, floor: number): Span[] {
  const runs: [start: number, end: number][] = [];
  for (let at = start; at < end; at++) {
    if (rows[at]!.count < floor) continue;
    const run = runs.at(-1);
    if (run !== undefined && rows[at]!.timeMs - rows[run[1] - 1]!.lastMs < PAUSE_MS) run[1] = at + 1;
    else runs.push([at, at + 1]);
  }
  return runs;
}

function isBurst(rows: readonly Row[], [start, end]: Span, fromMs: number): boolean {
  const run = rows.slice(start, end);
  const [timeMs, lastMs] = [run[0]!.timeMs, run.at(-1)!.lastMs];
  const durationMs = lastMs - timeMs;
  const count = countOf(run);
  const rate = RATES.find(({ upToMs }) => durationMs <= upToMs);
  if (rate === undefined || 1000 * count < rate.perSecond * durationMs) return false;
  // A long run at the start of the archive may be steady traffic, because no earlier rows show a lower rate.
  if (rate === RATES.at(-1) && timeMs - fromMs < EDGE_MS) return false;
  const mean = count / run.length;
  // A slow beginning or end consists of steady deletes. The outermost rows may cover only a part of their
  // periods.
  if (Math.min(countOf(run.slice(0, 2)), countOf(run.slice(-2))) < mean / CONTRAST ** 2) return false;
  const [first, last] = withEdges(rows, [start, end]);
  const around = [
    ...rows.slice(Math.max(0, first - NEIGHBORS), first),
    ...rows.slice(last, last + NEIGHBORS),
  ].filter((row) => Math.max(timeMs - row.lastMs, row.timeMs - lastMs) < PAUSE_MS);
  return mean * around.length >= CONTRAST * countOf(around);
}

function withEdges(rows: readonly Row[], [start, end]: Span): Span {
  const [firstMs, lastMs] = [rows[start]!.timeMs, rows[end - 1]!.lastMs];
  while (start > 0 && firstMs - rows[start - 1]!.lastMs < EDGE_MS) start--;
  while (end < rows.length && rows[end]!.timeMs - lastMs < EDGE_MS) end++;
  return [start, end];
}

function countOf(rows: readonly Row[]): number {
  return rows.reduce((sum, { count }) => sum + count, 0);
}
