/** The steps of an aggregation, and the parts of their meaning that leaders and the client's node share. */
import type { Charge } from "../../time/time-budget.ts";
import type { Expression } from "./expression.ts";
import type { Reducer } from "./reducers.ts";
import { charged, compareValues, isTrue, type Row, type Value } from "./values.ts";

export type Step = RowStep | Grouping | Arrangement;

export type RowStep =
  | { readonly kind: "apply"; readonly name: string; readonly expression: Expression }
  | { readonly kind: "filter"; readonly expression: Expression }
  /** The last step in dialect 3. It replaces each of these properties by the array of all its values. */
  | { readonly kind: "showArrays"; readonly names: ReadonlySet<string> };

/**
 * In dialect 3, steps use the first value at a JSON path, but the reply has all. Until the last step, a row
 * has their array under a second name, which has this prefix.
 */
export const ARRAY_PREFIX = "\0array:";

export interface Grouping {
  readonly kind: "group";
  readonly properties: readonly string[];
  readonly reducers: ReadonlyMap<string, Reducer>;
}

/** SORTBY and LIMIT together. */
export interface Arrangement {
  readonly kind: "arrange";
  order: readonly SortKey[];
  offset: number;
  limit: number;
}

export interface SortKey {
  readonly property: string;
  readonly isDescending: boolean;
}

export interface RowNames {
  /** The names under which rows get their key, and the properties whose values are numbers. */
  readonly keyNames: readonly string[];
  readonly numericNames: ReadonlySet<string>;
  /** See `Source.marksNumbers`. */
  readonly marksNumbers: boolean;
  /** The properties that the steps read, up to and including the first GROUPBY, SORTBY or LIMIT. */
  readonly earlyNames: ReadonlySet<string>;
}

/** The first steps of an aggregation, which each leader runs. */
export interface LeaderPlan {
  readonly names: RowNames;
  readonly rowSteps: readonly RowStep[];
  readonly last: Arrangement | Grouping;
}

/** The values of a row for the keys of an order. */
export type SortValues = readonly (Value | undefined)[];

/** Returns whether the row goes on to the next step. */
export function runRowStep(step: RowStep, row: Row, charge: Charge): boolean {
  if (step.kind === "showArrays") return showArrays(row, step.names);
  const value = step.expression(row, charge);
  if (step.kind === "filter") return isTrue(value);
  row.set(step.name, value);
  return true;
}

function showArrays(row: Row, names: ReadonlySet<string>): true {
  for (const [hidden, array] of row) {
    if (!hidden.startsWith(ARRAY_PREFIX)) continue;
    row.delete(hidden);
    if (names.has(hidden.slice(ARRAY_PREFIX.length))) row.set(hidden.slice(ARRAY_PREFIX.length), array);
  }
  return true;
}

/** NaN counts as missing, because it has no place among numbers. As in Redis, null is the lowest value. */
export function sortValuesOf(order: readonly SortKey[], row: Row): SortValues {
  return order.map(({ property }) => {
    const value = row.get(property);
    return Number.isNaN(value) ? undefined : value;
  });
}

/** The number of comparisons depends on the other rows, so only one counts toward the row's limit. */
export function chargeSorting(order: readonly SortKey[], row: Row, charge: Charge): void {
  for (const { property } of order) charged(row.get(property) ?? null, charge);
}

/** A missing value comes last in both directions. */
export function compareSortValues(
  order: readonly SortKey[],
  a: SortValues,
  b: SortValues,
  charge: Charge,
): number {
  for (let at = 0; at < order.length; at++) {
    const x = a[at];
    const y = b[at];
    let found: number;
    if (typeof x === "number" && typeof y === "number") found = Number(x > y) - Number(x < y);
    else if (x !== undefined && y !== undefined)
      found = compareValues(charged(x, charge), charged(y, charge));
    else if (x === y) continue;
    else return x === undefined ? 1 : -1;
    if (found !== 0) return order[at]!.isDescending ? -found : found;
  }
  return 0;
}
