export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** The middle value, or the mean of the two in the middle. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Combines records of the same shape: each number, at any depth, becomes the median of its field. */
export function medians<Figures>(records: readonly Figures[]): Figures {
  const first = records[0] as Figures;
  if (typeof first === "number") return median(records as readonly number[]) as Figures;
  if (typeof first !== "object" || first === null) return first;
  const fields = Object.keys(first) as (keyof Figures)[];
  return Object.fromEntries(
    fields.map((name) => [name, medians(records.map((each) => each[name]))]),
  ) as Figures;
}

export function percentile(values: readonly number[], percent: number): number {
  return Float64Array.from(values).sort()[Math.ceil((values.length * percent) / 100) - 1] ?? Number.NaN;
}

export function spreadOf(values: readonly number[]): Spread {
  return { median: median(values), min: Math.min(...values), max: Math.max(...values) };
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
