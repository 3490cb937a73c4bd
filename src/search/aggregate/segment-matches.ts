import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { DOCUMENT_US } from "../document.ts";
import { fieldsOf } from "../results.ts";
import { hasRow } from "../segment/arrays.ts";
import type { Segment } from "../segment/segment.ts";
import type { SortColumn } from "../segment/sort-column.ts";
import type { Task } from "../task.ts";
import type { View } from "../view.ts";
import { rowOf, SCORE_NAME } from "./step-parser.ts";
import { type LeaderPlan, runRowStep } from "./steps.ts";
import { charged, chargeOfRow, type Row, type Value } from "./values.ts";

/** The value of a row that only its document has. */
export const IN_DOCUMENT = Symbol("in the document");

/** A property, as far as the index has it. */
export interface Column {
  at(row: number): Value | undefined | typeof IN_DOCUMENT;
  /** For loops over many rows. Unset if the field has irregular rows. */
  readonly numbers?: Float64Array | undefined;
  readonly texts?: SortColumn | undefined;
}

export interface Visitor {
  /** Returns the first position from `at` on whose row is needed. It may stop earlier. */
  readonly skip?: ((at: number) => number) | undefined;
  visit(number: number, row: Row, charge: Charge): void;
  /** Runs after every few rows. */
  settle?(): Job;
}

const ROW_US = 0.1;
const STEP_US = 20;

/**
 * The matches in one segment, as rows for the steps of a `LeaderPlan`. A row has only the properties that
 * these steps read. It comes from the index if that has all of them, and otherwise from the document.
 */
export class SegmentMatches {
  readonly segment: Segment;
  /** The numbers of the rows, in ascending order until a caller changes that. */
  readonly rows: Uint16Array;
  readonly columns = new Map<string, Column>();
  readonly #ranks: Float64Array | undefined;
  readonly #task: Task;
  readonly #plan: LeaderPlan;
  readonly #view: View;
  #spentUs = 0;

  constructor(task: Task, view: View, segment: Segment, rows: Uint16Array, ranks: Float64Array | undefined) {
    this.segment = segment;
    this.rows = rows;
    this.#ranks = ranks;
    this.#plan = task.plan!;
    this.#view = view;
    const { earlyNames } = this.#plan.names;
    const outputs = task.outputs.filter(({ name }) => earlyNames.has(name));
    this.#task = { ...task, outputs, outputsAll: task.outputsAll && outputs.length < earlyNames.size };
    for (const name of earlyNames) {
      const column = this.#columnOf(name);
      if (column !== undefined) this.columns.set(name, column);
    }
  }

  scoreOf(row: number): number {
    return this.#ranks === undefined ? 0 : -this.#ranks[row]!;
  }

  /** The order in which rows enter the steps. */
  readonly compareRows = (a: number, b: number): number =>
    this.segment.revisionOf(a) - this.segment.revisionOf(b) || a - b;

  /** Runs APPLY and FILTER on the rows, and visits those that pass. Returns how many have not passed. */
  *visit(visitor: Visitor): Job<number> {
    const progress = { at: 0, removed: 0 };
    while (progress.at < this.rows.length) {
      this.#visitSome(visitor, progress);
      if (visitor.settle !== undefined) yield* visitor.settle();
      yield 0;
    }
    return progress.removed;
  }

  #visitSome(visitor: Visitor, progress: { at: number; removed: number }): void {
    const { rows } = this;
    const { rowSteps } = this.#plan;
    for (this.#spentUs = 0; this.#spentUs < STEP_US && progress.at < rows.length; ) {
      const at = visitor.skip?.(progress.at) ?? progress.at;
      this.#charge((1 + rowSteps.length) * ROW_US + (at - progress.at) * (ROW_US / 32));
      progress.at = at + 1;
      if (at === rows.length) return;
      const row = this.#fromIndex(rows[at]!) ?? this.#fromDocument(rows[at]!);
      const charge = chargeOfRow(this.#charge);
      if (rowSteps.every((step) => runRowStep(step, row, charge))) visitor.visit(rows[at]!, row, charge);
      else progress.removed++;
    }
  }

  readonly #charge = (microseconds: number): void => {
    this.#spentUs += microseconds;
    this.#view.charge(microseconds);
  };

  #fromIndex(number: number): Row | undefined {
    if (this.columns.size < this.#plan.names.earlyNames.size) return undefined;
    const row: Row = new Map();
    for (const [name, column] of this.columns) {
      const value = column.at(number);
      if (value === IN_DOCUMENT) return undefined;
      if (value !== undefined) row.set(name, charged(value, this.#charge));
    }
    return row;
  }

  #fromDocument(number: number): Row {
    const key = this.segment.keyOf(number);
    const document = this.#view.open(bytesOfName(key), this.segment.shardOf(number));
    const { names } = this.#plan;
    const fields: [string, string][] = [];
    let bytes = 0;
    for (const [nameBytes, value] of fieldsOf(document, this.#task, { charge: this.#charge, seed: 0 })) {
      const name = nameOfBytes(nameBytes);
      if (!names.earlyNames.has(name)) continue;
      // Many names may stand for one large value.
      this.#view.hold(value.length);
      bytes += value.length;
      fields.push([name, nameOfBytes(value)]);
    }
    this.#view.hold(-bytes);
    this.#view.charge(DOCUMENT_US);
    // The read may have waited for the disk, so the step ends.
    this.#spentUs = STEP_US;
    return rowOf(key, fields, names, this.#ranks && this.scoreOf(number));
  }

  #columnOf(name: string): Column | undefined {
    const { segment } = this;
    const { outputs, outputsAll, needsScores } = this.#task;
    if (needsScores && name === SCORE_NAME) return { at: (row) => this.scoreOf(row) };
    const isKey = this.#plan.names.keyNames.includes(name);
    const source = outputs.find((output) => output.name === name)?.source;
    if (source === undefined)
      return outputsAll ? undefined : { at: (row) => (isKey ? segment.keyOf(row) : undefined) };
    if (isKey || !("flags" in source) || ("selectsAll" in source && source.selectsAll)) return undefined;
    const { numbers, sortValues: texts } = segment.columns[source.number]!;
    let column: Column;
    if (source.type === "NUMERIC") column = { at: (row) => numbers!.at(row), numbers: numbers!.first };
    else if (texts === undefined) return undefined;
    else column = { at: (row) => (texts.storedTermAt(row) < 0 ? IN_DOCUMENT : texts.storedAt(row)), texts };
    const irregular = segment.irregularRowsOf(source);
    return irregular ? { at: (row) => (hasRow(irregular, row) ? IN_DOCUMENT : column.at(row)) } : column;
  }
}
