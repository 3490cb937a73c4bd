/**
 * Records which writes are applied although they follow the position of their primary. A range stands for any
 * number of writes, so the size of a mark does not depend on the size of a transaction.
 */
import type { Unit } from "./units.ts";

/** All writes of a primary to a database whose ids are between `lastId - span` and `lastId`. */
export type AppliedRange = readonly [primary: number, database: number, lastId: number, span: number];

/**
 * The range of a unit; none for a unit of a snapshot. Only units of the kind `keys` overtake earlier ones, so
 * the others cover those too.
 */
export function rangesOf({ kind, primary, database, writes }: Unit): AppliedRange[] {
  const lastId = writes.at(-1)!.id;
  if (lastId === undefined) return [];
  return [[primary, database, lastId, lastId - (kind === "keys" ? writes[0]!.id! : 0)]];
}

/** Adds ranges to those of a mark, and drops the earlier ones that the last of them covers. */
export function withRanges(earlier: readonly AppliedRange[], added: readonly AppliedRange[]): AppliedRange[] {
  const last = added.at(-1);
  return earlier.filter((range) => last === undefined || !covers(last, range)).concat(added);
}

/** Removes from the stream what an earlier run has applied. */
export class AppliedFilter {
  /** By primary and database. The range that begins first is at the end. */
  readonly #ranges: ReadonlyMap<string, AppliedRange[]>;

  constructor(ranges: readonly AppliedRange[]) {
    this.#ranges = Map.groupBy(
      ranges.toSorted((a, b) => firstIdOf(b) - firstIdOf(a)),
      ([primary, database]) => `${primary} ${database}`,
    );
  }

  /** The units of one primary and database must be passed in the order of their ids. */
  remainderOf(unit: Unit): Unit {
    const ranges = this.#ranges.get(`${unit.primary} ${unit.database}`);
    if (ranges === undefined || ranges.length === 0) return unit;
    const writes = unit.writes.filter(({ id }) => {
      while (ranges.length > 0 && lastIdOf(ranges.at(-1)!) < id!) ranges.pop();
      return ranges.length === 0 || id! < firstIdOf(ranges.at(-1)!);
    });
    return { ...unit, writes };
  }
}

function covers(outer: AppliedRange, inner: AppliedRange): boolean {
  const isSameStream = outer[0] === inner[0] && outer[1] === inner[1];
  return isSameStream && firstIdOf(outer) <= firstIdOf(inner) && lastIdOf(inner) <= lastIdOf(outer);
}

const firstIdOf = ([, , lastId, span]: AppliedRange): number => lastId - span;
const lastIdOf = ([, , lastId]: AppliedRange): number => lastId;
