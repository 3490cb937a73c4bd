/** Parses LOAD, APPLY, FILTER, GROUPBY, SORTBY and LIMIT. `Pipeline` runs the resulting steps on any rows. */
import { type Definition, sourceOf } from "../definition.ts";
import { SearchError, shown, unsupported } from "../errors.ts";
import type { Selection } from "../selection.ts";
import { type Output, parseOutputs, withAllValues } from "../task.ts";
import { Words } from "../words.ts";
import { compileExpression } from "./expression.ts";
import { parseReducer, type Reducer } from "./reducers.ts";
import {
  ARRAY_PREFIX,
  type Arrangement,
  type Grouping,
  type RowNames,
  type SortKey,
  type Step,
} from "./steps.ts";
import { type Row, valueOfText } from "./values.ts";

/** The most steps, reducers and properties of GROUPBY and SORTBY together. */
export const STEPS_MAX = 256;
const EXPRESSIONS_BYTES_MAX = 64 * 1024;
/** As in Redis, SORTBY without MAX or LIMIT keeps this many rows. */
const SORTED_ROWS = 10;
export const SCORE_NAME = "__score";

export interface ParsedSteps extends RowNames {
  readonly steps: readonly Step[];
  /** What the steps need of each document. See `Task`. */
  readonly outputs: readonly Output[];
  readonly outputsAll: boolean;
}

/** The row with which a document enters the steps. `fields` are its outputs, as byte strings. */
export function rowOf(
  key: string,
  fields: Iterable<readonly [name: string, value: string]>,
  { keyNames, numericNames, marksNumbers }: RowNames,
  score: number | undefined,
): Row {
  const row: Row = new Map(keyNames.map((name) => [name, key]));
  for (const [name, text] of fields) row.set(name, valueOfText(text, numericNames.has(name), marksNumbers));
  return score === undefined ? row : row.set(SCORE_NAME, score);
}

/** Collects the steps while a command is parsed. Methods throw `SearchError`. */
export class StepParser {
  /** The properties that any step reads. `finish` fills this. */
  readonly usedNames = new Set<string>();
  readonly #words: Words;
  readonly #definition: Definition;
  readonly #needsAt: boolean;
  /** Each builds a step or loads properties. They run last, because the query and PARAMS define names. */
  readonly #builders: ((selection: Selection, parameters: ReadonlyMap<string, string>) => void)[] = [];
  readonly #steps: Step[] = [];
  readonly #outputs = new Map<string, Output>();
  readonly #keyNames = new Set<string>();
  readonly #earlyNames = new Set<string>();
  /** The properties that rows have at the current step. */
  #names = new Set<string>();
  /** Those of them that are values of a JSON path, in dialect 3. See `ARRAY_PREFIX`. */
  #arrayNames: Set<string> | undefined;
  #loadsAll = false;
  #isGrouped = false;
  /** As in Redis, all SORTBY and LIMIT between two GROUPBY form one step, at the place of the first. */
  #arrangement: Arrangement | undefined;
  #parts = 0;
  #expressionBytes = 0;

  /** With `needsAt`, the names of properties must begin with `@`. */
  constructor(words: Words, definition: Definition, needsAt = false) {
    this.#needsAt = needsAt;
    this.#words = words;
    this.#definition = definition;
  }

  /** Parses the arguments of an option, or returns `false` if it is no step. */
  parse(option: string): boolean {
    const words = this.#words;
    if (option === "LOAD") this.#load();
    else if (option === "APPLY" || option === "FILTER") this.#expression(option);
    else if (option === "GROUPBY") this.#groupBy();
    else if (option === "SORTBY") this.#sortBy();
    else if (option === "LIMIT") this.#arrange({ offset: words.integer(), limit: words.integer() });
    else return false;
    return true;
  }

  /** `givenNames` are the properties that the caller adds to each row, such as a score. */
  finish(
    selection: Selection,
    parameters: ReadonlyMap<string, string>,
    givenNames: readonly string[],
  ): ParsedSteps {
    if (selection.dialect === 3 && this.#definition.type === "json") this.#arrayNames = new Set();
    for (const [name, source] of selection.distances) this.#addOutput({ name, source });
    for (const name of givenNames) this.#names.add(name);
    for (const build of this.#builders) build(selection, parameters);
    for (const step of this.#steps) if (step.kind === "arrange" && step.limit < 0) step.limit = SORTED_ROWS;
    if (this.#arrayNames !== undefined) this.#steps.push({ kind: "showArrays", names: this.#arrayNames });
    const marksNumbers = this.#definition.type === "json";
    const outputs = [...this.#outputs.values()].map(({ name, source }) => ({
      name,
      source: marksNumbers && !("vector" in source) ? { ...source, marksNumbers } : source,
    }));
    const numeric = outputs.filter(
      ({ source }) =>
        "vector" in source || ("type" in source && source.type === "NUMERIC" && !source.selectsAll),
    );
    return {
      steps: this.#steps,
      outputs,
      outputsAll: this.#loadsAll,
      keyNames: [...this.#keyNames],
      numericNames: new Set(numeric.map(({ name }) => name)),
      marksNumbers,
      earlyNames: this.#earlyNames,
    };
  }

  #later(build: (selection: Selection, parameters: ReadonlyMap<string, string>) => void, parts = 1): void {
    this.#parts += parts;
    if (this.#parts > STEPS_MAX)
      throw new SearchError(`ERR an aggregation may have at most ${STEPS_MAX} steps, reducers and sort keys`);
    this.#builders.push(build);
  }

  readonly #property = (word: string): string => {
    if (!this.#needsAt || /^[@$]/.test(word)) return withoutAt(word);
    throw new SearchError(
      `Missing prefix: name requires '@' prefix, JSON path require '$' prefix, got: ${shown(word)}`,
    );
  };

  #load(): void {
    const list = this.#words.take("*") ? undefined : this.#words.nested();
    this.#later((selection) => {
      if (this.#isGrouped) throw new SearchError("LOAD cannot be applied after GROUPBY");
      this.#loadsAll ||= list === undefined;
      if (list === undefined && this.#arrayNames !== undefined)
        this.#addOutput({ name: "$", source: sourceOf("$", "json") });
      if (list === undefined) return;
      for (const { name, source, identifier } of parseOutputs(
        list,
        this.#definition,
        selection,
        this.#property,
      )) {
        this.#names.add(name);
        if (identifier === "__key") this.#keyNames.add(name);
        else if (source !== undefined) this.#addOutput({ name, source });
      }
    });
  }

  #addOutput(output: Output): void {
    const { name, source } = output;
    this.#names.add(name);
    if (this.#outputs.has(name)) return;
    this.#outputs.set(name, output);
    if (this.#arrayNames === undefined || "vector" in source || name.startsWith(ARRAY_PREFIX)) return;
    this.#arrayNames.add(name);
    this.#addOutput({ name: ARRAY_PREFIX + name, source: withAllValues(source) });
  }

  /** A field of the index needs no LOAD. A sort key is early even if it follows a LIMIT. */
  #use(name: string, isSortKey = false): void {
    if (!this.#isGrouped && (isSortKey || this.#arrangement === undefined)) this.#earlyNames.add(name);
    this.usedNames.add(name);
    if (this.#names.has(name)) return;
    const source = this.#definition.fieldsByName.get(name);
    if (this.#isGrouped || !(source !== undefined || name === "__key" || this.#loadsAll))
      throw new SearchError(`Property \`${shown(name)}\` not loaded nor in pipeline`);
    if (source !== undefined) this.#addOutput({ name, source });
    else if (name === "__key") this.#keyNames.add(name);
  }

  #expression(option: "APPLY" | "FILTER"): void {
    const text = this.#words.next();
    const name = option === "APPLY" && this.#words.take("AS") ? this.#words.next() : text;
    this.#expressionBytes += text.length;
    if (this.#expressionBytes > EXPRESSIONS_BYTES_MAX)
      throw new SearchError(
        `ERR the expressions of an aggregation may have at most ${EXPRESSIONS_BYTES_MAX} bytes`,
      );
    this.#later((_selection, parameters) => {
      const use = (property: string): void => this.#use(property);
      const expression = compileExpression(text, { use, parameters });
      this.#steps.push(
        option === "APPLY" ? { kind: "apply", name, expression } : { kind: "filter", expression },
      );
      if (option !== "APPLY") return;
      this.#names.add(name);
      if (this.#arrayNames?.has(withoutAt(text.replace(/[\s()]/g, ""))))
        throw unsupported("a copy of a JSON value in dialect 3; use LOAD with AS");
      this.#arrayNames?.delete(name);
    });
  }

  #groupBy(): void {
    const words = this.#words;
    const properties = words.list().map(this.#property);
    const used = [...properties];
    const property = (args: Words): string => used[used.push(this.#property(args.next())) - 1]!;
    const reducers = new Map<string, Reducer>();
    /** The reducers that return values as they are, by the property that they read. */
    const collectors = new Map<string, string>();
    while (words.take("REDUCE") && reducers.size <= STEPS_MAX) {
      const [kind, list] = [words.option(), words.list()];
      const args = new Words(list, kind);
      const reducer = parseReducer(kind, args, () => property(args));
      if (!args.isDone) args.fail(`\`${shown(args.next())}\` is unexpected`);
      if (/^(TOLIST|FIRST_VALUE|RANDOM_SAMPLE)$/.test(kind)) collectors.set(withoutAt(list[0]!), kind);
      const alias = `__generated_alias${kind}${list.map(withoutAt).join(",")}`;
      // The bytes beyond ASCII are no letters of their own.
      const name = words.take("AS") ? words.next() : alias.replace(/[A-Z]+/g, (found) => found.toLowerCase());
      if (reducers.has(name) || properties.includes(name))
        throw new SearchError(`Property \`${shown(name)}\` specified more than once`);
      reducers.set(name, reducer);
    }
    const grouping: Grouping = { kind: "group", properties, reducers };
    const build = (): void => {
      for (const name of used) this.#use(name);
      if (this.#arrayNames !== undefined) this.#groupArrays(properties, reducers, collectors);
      this.#steps.push(grouping);
      this.#names = new Set([...properties, ...reducers.keys()]);
      [this.#isGrouped, this.#arrangement] = [true, undefined];
    };
    this.#later(build, 1 + properties.length + reducers.size);
  }

  /**
   * As in Redis, the first value at a path decides the group, which then shows the array of its first row.
   */
  #groupArrays(
    properties: readonly string[],
    reducers: Map<string, Reducer>,
    collectors: ReadonlyMap<string, string>,
  ): void {
    for (const [name, kind] of collectors)
      if (this.#arrayNames!.has(name)) throw unsupported(`${kind} of a JSON value in dialect 3`);
    this.#arrayNames = this.#arrayNames!.intersection(new Set(properties));
    for (const name of this.#arrayNames) {
      const hidden = ARRAY_PREFIX + name;
      this.#use(hidden);
      reducers.set(
        hidden,
        parseReducer("FIRST_VALUE", new Words([], "GROUPBY"), () => hidden),
      );
    }
  }

  #sortBy(): void {
    const list = this.#words.nested();
    const order: SortKey[] = [];
    while (!list.isDone) {
      const property = this.#property(list.next());
      order.push({ property, isDescending: !list.take("ASC") && list.take("DESC") });
    }
    const max = this.#words.take("MAX") ? this.#words.integer() : undefined;
    this.#words.take("WITHCOUNT");
    this.#later(() => {
      if (this.#arrangement?.order.length)
        throw new SearchError("Multiple SORTBY steps are not allowed. Sort multiple fields in a single step");
      for (const { property } of order) this.#use(property, true);
    }, order.length);
    if (max || order.length > 0) this.#arrange({ order });
    if (max === undefined) return;
    // As in Redis, MAX replaces an earlier LIMIT, unless that asks for no rows. MAX 0 restores the default.
    this.#later(() => {
      if (this.#arrangement !== undefined && this.#arrangement.limit !== 0)
        this.#arrangement.limit = max || -1;
    }, 0);
  }

  #arrange(settings: Partial<Arrangement>): void {
    this.#later(() => {
      if (this.#arrangement === undefined) {
        this.#arrangement = { kind: "arrange", order: [], offset: 0, limit: -1 };
        this.#steps.push(this.#arrangement);
      }
      Object.assign(this.#arrangement, settings);
    });
  }
}

function withoutAt(name: string): string {
  return name.startsWith("@") ? name.slice(1) : name;
}
