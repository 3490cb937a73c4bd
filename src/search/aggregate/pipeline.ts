/** Runs the steps of an aggregation. Each step passes its rows to the next one as early as it can. */
import { Heap } from "../../lib/heap.ts";
import type { Random } from "../../lib/prng.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { Groups, type PartialGroup } from "./groups.ts";
import {
  type Arrangement,
  chargeSorting,
  compareSortValues,
  type Grouping,
  runRowStep,
  type Step,
  sortValuesOf,
} from "./steps.ts";
import { bytesOfRow, chargeOfRow, type Row } from "./values.ts";

export interface Resources {
  /** These account for the memory of rows and of groups, or release it. They throw if there is no room. */
  hold(bytes: number): void;
  holdGroups(bytes: number): void;
  readonly charge: Charge;
  readonly random: Random;
}

interface Stage {
  add(row: Row, charge: Charge): void;
  merge?(partial: PartialGroup): void;
  /** Passes on the rows that had to wait for the end of the input. */
  finish?(): Job;
}

interface SortedRow {
  readonly row: Row;
  readonly number: number;
}

const ROW_US = 0.3;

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

  /** Takes groups of rows that have passed the steps up to the first GROUPBY elsewhere. */
  *merge(partials: readonly PartialGroup[]): Job {
    const stage = this.#stages.find(({ merge }) => merge !== undefined);
    for (const partial of partials) {
      stage!.merge!(partial);
      yield partial.length * ROW_US;
    }
  }

  *finish(): Job {
    for (const stage of this.#stages) if (stage.finish !== undefined) yield* stage.finish();
  }

  #stageOf(step: Step, next: Stage): Stage {
    if (step.kind === "group") return this.#group(step, next);
    if (step.kind === "arrange")
      return step.order.length > 0 ? this.#sort(step, next) : this.#limit(step, next);
    return { add: (row, charge) => runRowStep(step, row, charge) && next.add(row, charge) };
  }

  #group(step: Grouping, next: Stage): Stage {
    const { holdGroups, random } = this.#resources;
    let groups = new Groups(step, random);
    let heldBytes = 0;
    const account = (): void => {
      if (groups.bytes !== heldBytes) holdGroups(groups.bytes - heldBytes);
      heldBytes = groups.bytes;
    };
    const pipeline = this;
    return {
      add(row, charge) {
        groups.add(row, charge);
        account();
      },
      merge(partial) {
        groups.merge(partial);
        account();
      },
      *finish() {
        pipeline.arranged = undefined;
        for (let group = 0; group < groups.count; group++, yield ROW_US)
          next.add(groups.rowOf(group), chargeOfRow(pipeline.#resources.charge));
        groups = new Groups(step, random);
        account();
      },
    };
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

  /** Equal rows keep their order. */
  #sort({ order, offset, limit }: Arrangement, next: Stage): Stage {
    const { hold, charge: chargeComparison } = this.#resources;
    const compare = (a: SortedRow, b: SortedRow): number =>
      compareSortValues(order, sortValuesOf(order, a.row), sortValuesOf(order, b.row), chargeComparison) ||
      a.number - b.number;
    const worstFirst = new Heap<SortedRow>((b, a) => compare(a, b));
    let count = 0;
    const add = (row: Row, charge: Charge): void => {
      chargeSorting(order, row, charge);
      const added = { row, number: count++ };
      const isFull = worstFirst.size === offset + limit;
      if (isFull && (worstFirst.size === 0 || compare(added, worstFirst.top!) > 0)) return;
      hold(bytesOfRow(row) - (isFull ? bytesOfRow(worstFirst.takeTop()!.row) : 0));
      worstFirst.add(added);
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
