import type { Random } from "../../lib/prng.ts";
import type { Job } from "../../time/background-work.ts";
import type { SortColumn } from "../segment/sort-column.ts";
import type { View } from "../view.ts";
import { Groups, type PartialGroup } from "./groups.ts";
import { COUNT } from "./reducers.ts";
import type { SegmentMatches } from "./segment-matches.ts";
import type { Grouping } from "./steps.ts";

/** When the groups have this size, or memory is short, the leader sends them, and begins new ones. */
const GROUPS_BYTES_MAX = 2 * 1024 * 1024;
const GROUP_US = 0.2;
/** A tally has a counter for each term of the segment, which does not pay for a few matches. */
const TERMS_PER_ROW_MAX = 32;

export interface GroupOutput {
  /** The job that calls it is not resumed while the response is full. */
  send(partial: PartialGroup): void;
  readonly random: Random;
}

/** The groups of a leader's matches. All are sent, because a limit applies only to the merged groups. */
export class MatchGroups {
  readonly #step: Grouping;
  /** Whether a group needs nothing of its rows but their number. */
  readonly #onlyCounts: boolean;
  readonly #view: View;
  readonly #output: GroupOutput;
  #groups: Groups;
  #heldBytes = 0;

  constructor(step: Grouping, hasRowSteps: boolean, view: View, output: GroupOutput) {
    this.#step = step;
    this.#onlyCounts = !hasRowSteps && step.reducers.values().every((reducer) => reducer === COUNT);
    this.#view = view;
    this.#output = output;
    this.#groups = new Groups(step, output.random);
  }

  /** Returns how many of the matches a FILTER has removed. */
  *add(matches: SegmentMatches): Job<number> {
    const counted = this.#onlyCounts ? this.#count(matches) : undefined;
    if (counted === undefined) {
      matches.rows.sort(matches.compareRows);
      return yield* matches.visit({
        visit: (_number, row, charge) => this.#groups.add(row, charge),
        settle: () => this.#settle(),
      });
    }
    for (const partial of counted) {
      this.#groups.merge(partial);
      yield* this.#settle();
      yield GROUP_US;
    }
    return 0;
  }

  /** Sends the groups, and forgets them. */
  *flush(): Job {
    for (let group = 0; group < this.#groups.count; group++, yield GROUP_US)
      this.#output.send(this.#groups.export(group));
    this.#groups = new Groups(this.#step, this.#output.random);
    this.#view.hold(-this.#heldBytes);
    this.#heldBytes = 0;
  }

  *#settle(): Job {
    const { bytes } = this.#groups;
    const isHeld = this.#view.tryHold(bytes - this.#heldBytes);
    if (isHeld) this.#heldBytes = bytes;
    if (!isHeld || bytes >= GROUPS_BYTES_MAX) yield* this.flush();
  }

  /** Counts without building rows, if there is no property, or a single sortable one. */
  #count(matches: SegmentMatches): Iterable<PartialGroup> | undefined {
    const { properties, reducers } = this.#step;
    const counts = (count: number): number[] => Array(reducers.size).fill(count);
    if (properties.length === 0) return [counts(matches.rows.length)];
    const texts = properties.length === 1 ? matches.columns.get(properties[0]!)?.texts : undefined;
    if (texts === undefined || texts.termMax > TERMS_PER_ROW_MAX * matches.rows.length) return undefined;
    return tally(matches, texts)
      ?.values()
      .map(({ row, count }) => [texts.storedAt(row) ?? null, ...counts(count)]);
  }
}

/** The first row of each value, in their order. Returns `undefined` if the index lacks a value. */
function tally(
  { segment, rows, compareRows }: SegmentMatches,
  texts: SortColumn,
): readonly { readonly row: number; readonly count: number }[] | undefined {
  const counts = new Uint16Array(texts.termMax + 1);
  const firstRows = new Uint16Array(counts.length);
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at]!;
    const term = texts.storedTermAt(row);
    if (term < 0) return undefined;
    if (counts[term]!++ === 0 || segment.revisionOf(row) < segment.revisionOf(firstRows[term]!))
      firstRows[term] = row;
  }
  const found = firstRows.filter((_, term) => counts[term]! > 0).sort(compareRows);
  return Array.from(found, (row) => ({ row, count: counts[texts.storedTermAt(row)]! }));
}
