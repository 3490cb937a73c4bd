import type { Random } from "../../lib/prng.ts";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError } from "../errors.ts";
import type { Reducer } from "./reducers.ts";
import type { Grouping } from "./steps.ts";
import { bytesOfValue, charged, identityOf, type Row, type Value } from "./values.ts";

/** A group of some of the rows: the values of its properties, followed by the state of each reducer. */
export type PartialGroup = readonly Value[];

/** The memory of a group's entry in the map, and of each of its items in the lists. */
const GROUP_BYTES = 64;
const ITEM_BYTES = 12;
const REDUCER_US = 0.1;
/** The most groups to which one row may belong, if its properties are lists. */
const GROUPS_PER_ROW_MAX = 4096;
/** A single map of a million groups would block the node for 100 ms when it grows. */
const MAPS = 32;
/** The first groups share one map, so that their rows need no hash to choose it. */
const EARLY_GROUPS = 4096;
/** No byte string begins with this character. */
const IDENTITY_MARK = "\u0100";

/** The groups of a GROUPBY, numbered in the order of their first rows. There may be millions of them. */
export class Groups {
  /** An estimate of their memory. */
  bytes = 0;
  count = 0;
  readonly #properties: readonly string[];
  readonly #names: readonly string[];
  readonly #reducers: readonly Reducer[];
  readonly #random: Random;
  /** By the value of the only property, unless that is a list. Otherwise by the identity of the values. */
  readonly #earlyNumbers = new Map<Value, number>();
  readonly #laterNumbers: Map<Value, number>[] = [];
  /** These have one item for each property, or for each reducer, of each group. */
  readonly #values: Value[] = [];
  readonly #states: unknown[] = [];

  constructor({ properties, reducers }: Grouping, random: Random) {
    this.#properties = properties;
    this.#names = [...properties, ...reducers.keys()];
    this.#reducers = [...reducers.values()];
    this.#random = random;
  }

  add(row: Row, charge: Charge): void {
    const reducers = this.#reducers;
    for (const values of combinationsOf(this.#properties.map((name) => row.get(name) ?? null))) {
      const first = this.#numberOf(charged(values, charge)) * reducers.length;
      for (let at = 0; at < reducers.length; at++)
        this.bytes += reducers[at]!.add(this.#states[first + at], row, charge, this.#random);
      charge(reducers.length * REDUCER_US);
    }
  }

  /** Has the effect of adding the rows of `partial`. */
  merge(partial: PartialGroup): void {
    const reducers = this.#reducers;
    const { length } = this.#properties;
    const first = this.#numberOf(partial.slice(0, length)) * reducers.length;
    for (let at = 0; at < reducers.length; at++)
      this.bytes += reducers[at]!.merge(this.#states[first + at], partial[length + at]!, this.#random);
  }

  export(group: number): PartialGroup {
    return this.#itemsOf(group, "export");
  }

  rowOf(group: number): Row {
    const row: Row = new Map();
    for (const [at, item] of this.#itemsOf(group, "result").entries()) row.set(this.#names[at]!, item);
    return row;
  }

  #itemsOf(group: number, form: "export" | "result"): readonly Value[] {
    const reducers = this.#reducers;
    const { length } = this.#properties;
    const items = this.#values.slice(group * length, (group + 1) * length);
    for (const [at, reducer] of reducers.entries())
      items.push(reducer[form](this.#states[group * reducers.length + at]));
    return items;
  }

  /** Adds the group if it is new. */
  #numberOf(values: readonly Value[]): number {
    const isSimple = values.length === 1 && !Array.isArray(values[0]);
    if (values.length === 0 && this.count > 0) return 0;
    const key = isSimple ? values[0]! : IDENTITY_MARK + identityOf(values);
    const early = this.#earlyNumbers.get(key);
    if (early !== undefined) return early;
    const numbers = this.count < EARLY_GROUPS ? this.#earlyNumbers : this.#laterNumbersFor(key);
    const known = numbers.get(key);
    if (known !== undefined) return known;
    numbers.set(key, this.count);
    this.bytes += GROUP_BYTES + (isSimple ? 0 : bytesOfValue(key));
    for (const value of values) {
      this.#values.push(value);
      this.bytes += bytesOfValue(value);
    }
    for (const reducer of this.#reducers) {
      this.#states.push(reducer.create());
      this.bytes += ITEM_BYTES + reducer.bytes;
    }
    return this.count++;
  }

  #laterNumbersFor(key: Value): Map<Value, number> {
    const map = Bun.hash.crc32(String(key)) % MAPS;
    this.#laterNumbers[map] ??= new Map();
    return this.#laterNumbers[map];
  }
}

/** A row with a list belongs to the group of each item. */
function combinationsOf(values: readonly Value[]): readonly (readonly Value[])[] {
  let combinations = [values];
  for (let at = 0; at < values.length; at++) {
    const value = values[at]!;
    if (!Array.isArray(value)) continue;
    const items: readonly Value[] = value.length === 0 ? [null] : value;
    if (combinations.length * items.length > GROUPS_PER_ROW_MAX)
      throw new SearchError(`ERR a row may belong to at most ${GROUPS_PER_ROW_MAX} groups`);
    combinations = combinations.flatMap((each) => items.map((item) => each.with(at, item)));
  }
  return combinations;
}
