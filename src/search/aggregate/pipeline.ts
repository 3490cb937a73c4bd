/** Runs the steps of an aggregation. Each step passes its rows to the next one as early as it can. */
import { Heap } from "../../lib/heap.ts";
import type { Random } from "../../lib/prng.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError } from "../errors.ts";
import type { Expression } from "./expression.ts";
import type { Accumulator } from "./reducers.ts";
import {
  bytesOfRow,
  bytesOfValue,
  charged,
  chargeOfRow,
  compareValues,
  identityOf,
  isTrue,
  type Row,
  type Value,
} from "./values.ts";

export type Step =
  | { readonly kind: "apply"; readonly name: string; readonly expression: Expression }
  | { readonly kind: "filter"; readonly expression: Expression }
  | Grouping
  | Arrangement;

export interface Grouping {
  readonly kind: "group";
  readonly properties: readonly string[];
  readonly reducers: ReadonlyMap<string, () => Accumulator>;
}

/** SORTBY and LIMIT together. */
export interface Arrangement {
  readonly kind: "arrange";
  order: readonly { readonly property: string; readonly isDescending: boolean }[];
  offset: number;
  limit: number;
}

export interface Resources {
  /** Accounts for memory that the aggregation keeps, or releases it. Throws if there is no room. */
  hold(bytes: number): void;
  readonly charge: Charge;
  readonly random: Random;
}

interface Stage {
  add(row: Row, charge: Charge): void;
  /** Passes on the rows that had to wait for the end of the input. */
  finish?(): Job;
}

const ROW_US = 0.3;
const GROUP_BYTES = 160;
const ACCUMULATOR_BYTES = 384;
/** The most groups to which one row may belong, if its properties are lists. */
const GROUPS_PER_ROW_MAX = 4096;

export class Pipeline {
  /** The results. They stay held. */
  readonly rows: Row[] = [];
  /** The number of rows that the last LIMIT or SORTBY has received, if no GROUPBY follows it. */
  arranged: number | undefined;
  readonly #resources: Resources;
  readonly #stages: Stage[];

  constructor(steps: readonly Step[], resources: Resources) {
    this.#resources = resources;
    const keep = (row: Row): void => {
      resources.hold(bytesOfRow(row));
      this.rows.push(row);
    };
    this.#stages = [{ add: keep }];
    for (const step of steps.toReversed()) this.#stages.unshift(this.#stageOf(step, this.#stages[0]!));
  }

  *add(rows: Iterable<Row>): Job {
    for (const row of rows) {
      this.#stages[0]!.add(row, chargeOfRow(this.#resources.charge));
      yield this.#stages.length * ROW_US;
    }
  }

  *finish(): Job {
    for (const stage of this.#stages) if (stage.finish !== undefined) yield* stage.finish();
  }

  #stageOf(step: Step, next: Stage): Stage {
    if (step.kind === "apply")
      return { add: (row, charge) => next.add(row.set(step.name, step.expression(row, charge)), charge) };
    if (step.kind === "filter")
      return { add: (row, charge) => isTrue(step.expression(row, charge)) && next.add(row, charge) };
    if (step.kind === "group") return this.#group(step, next);
    return step.order.length > 0 ? this.#sort(step, next) : this.#limit(step, next);
  }

  #group({ properties, reducers }: Grouping, next: Stage): Stage {
    const { hold, random } = this.#resources;
    const groups = new Map<
      string,
      { readonly values: readonly Value[]; readonly accumulators: Accumulator[]; bytes: number }
    >();
    const add = (input: Row, charge: Charge): void => {
      for (const values of combinationsOf(properties.map((name) => input.get(name) ?? null))) {
        const identity = identityOf(charged(values, charge));
        let group = groups.get(identity);
        let bytes = 0;
        if (group === undefined) {
          group = { values, accumulators: [...reducers.values()].map((create) => create()), bytes };
          groups.set(identity, group);
          bytes = GROUP_BYTES + identity.length + bytesOfValue(values) + reducers.size * ACCUMULATOR_BYTES;
        }
        for (const accumulator of group.accumulators) bytes += accumulator.add(input, charge, random);
        group.bytes += bytes;
        if (bytes !== 0) hold(bytes);
        charge(reducers.size * ROW_US);
      }
    };
    const pipeline = this;
    function* finish(): Job {
      pipeline.arranged = undefined;
      for (const [identity, { values, accumulators, bytes }] of groups) {
        const row: Row = new Map(properties.map((name, at) => [name, values[at]!]));
        for (const [at, name] of [...reducers.keys()].entries()) row.set(name, accumulators[at]!.result());
        groups.delete(identity);
        hold(-bytes);
        next.add(row, chargeOfRow(pipeline.#resources.charge));
        yield ROW_US;
      }
    }
    return { add, finish };
  }

  #limit({ offset, limit }: Arrangement, next: Stage): Stage {
    let count = 0;
    const pipeline = this;
    return {
      add: (row, charge) => ++count > offset && count <= offset + limit && next.add(row, charge),
      *finish() {
        pipeline.arranged = count;
        yield 0;
      },
    };
  }

  /** A missing value comes last in both directions, and equal rows keep their order. */
  #sort({ order, offset, limit }: Arrangement, next: Stage): Stage {
    const { hold, charge: chargeComparison } = this.#resources;
    const worstFirst = new Heap<{ readonly row: Row; readonly number: number }>((b, a) => {
      for (const { property, isDescending } of order) {
        const [x = null, y = null] = [a.row.get(property), b.row.get(property)];
        const found = compareValues(charged(x, chargeComparison), charged(y, chargeComparison));
        if (found !== 0) return isDescending || x === null || y === null ? -found : found;
      }
      return a.number - b.number;
    });
    let count = 0;
    const add = (row: Row, charge: Charge): void => {
      // The number of comparisons depends on the other rows, so only one counts toward the row's limit.
      for (const { property } of order) charged(row.get(property) ?? null, charge);
      worstFirst.add({ row, number: count++ });
      hold(bytesOfRow(row) - (worstFirst.size > offset + limit ? bytesOfRow(worstFirst.takeTop()!.row) : 0));
    };
    const pipeline = this;
    function* finish(): Job {
      pipeline.arranged = count;
      const rows: Row[] = [];
      for (; worstFirst.size > 0; yield ROW_US) rows.push(worstFirst.takeTop()!.row);
      for (let rank = 0; rows.length > 0; rank++, yield ROW_US) {
        const row = rows.pop()!;
        hold(-bytesOfRow(row));
        if (rank >= offset) next.add(row, chargeOfRow(pipeline.#resources.charge));
      }
    }
    return { add, finish };
  }
}

/** A row with a list belongs to the group of each item. */
function combinationsOf(values: readonly Value[]): readonly (readonly Value[])[] {
  let combinations = [values];
  for (const [at, value] of values.entries()) {
    if (!Array.isArray(value)) continue;
    const items: readonly Value[] = value.length === 0 ? [null] : value;
    if (combinations.length * items.length > GROUPS_PER_ROW_MAX)
      throw new SearchError(`ERR a row may belong to at most ${GROUPS_PER_ROW_MAX} groups`);
    combinations = combinations.flatMap((each) => items.map((item) => each.with(at, item)));
  }
  return combinations;
}
