/**
 * A set of ranks, as ascending pairs of a first rank and an excluded last one. For example, `[2, 4, 7, 8]`
 * holds the ranks 2, 3 and 7. Only the last span may be empty.
 */
export type Spans = readonly number[];

/** `ranks` must be distinct and ascending. */
export function spansOf(ranks: Iterable<number>): Spans {
  const spans: number[] = [];
  for (const rank of ranks) {
    if (spans.at(-1) === rank) spans[spans.length - 1] = rank + 1;
    else spans.push(rank, rank + 1);
  }
  return spans;
}

/** The index of the first span that has `rank` or a later one, or `spans.length` if there is none. */
export function spanAfter(spans: Spans, rank: number): number {
  let low = 0;
  for (let high = spans.length / 2; low < high; ) {
    const middle = (low + high) >>> 1;
    if (spans[2 * middle + 1]! <= rank) low = middle + 1;
    else high = middle;
  }
  return 2 * low;
}
