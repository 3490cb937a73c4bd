/**
 * Parses FT.AGGREGATE. The leaders send the needed properties of their matches, and the client's node does
 * the rest.
 */
import type { Definition } from "../definition.ts";
import { SearchError, shown } from "../errors.ts";
import { RESULTS_MAX } from "../hits.ts";
import { type Selection, SelectionParser } from "../selection.ts";
import { type Output, parseOutputs, type Task } from "../task.ts";
import { Words } from "../words.ts";
import { compileExpression } from "./expression.ts";
import type { Arrangement, Grouping, Step } from "./pipeline.ts";
import { type Accumulator, parseReducer } from "./reducers.ts";

/** The most steps, reducers and properties of GROUPBY and SORTBY together. */
export const STEPS_MAX = 256;
const EXPRESSIONS_BYTES_MAX = 64 * 1024;
/** As in Redis, SORTBY without MAX or LIMIT keeps this many rows. */
const SORTED_ROWS = 10;
export const CURSOR = { count: 1000, idleMsMax: 300_000 } as const;

export interface AggregateCommand extends Task {
  readonly steps: readonly Step[];
  /** The names under which rows get their key, and the properties whose values are numbers. */
  readonly keyNames: readonly string[];
  readonly numericNames: ReadonlySet<string>;
  readonly cursor: { readonly count: number; readonly idleMs: number } | undefined;
}

/** `args` begin with the query. Throws `SearchError`. */
export function parseAggregate(args: readonly string[], definition: Definition): AggregateCommand {
  return new AggregateParser(args, definition).run();
}

class AggregateParser {
  readonly #words: Words;
  readonly #definition: Definition;
  readonly #selection: SelectionParser;
  /** Each builds a step or loads properties. They run last, because the query and PARAMS define names. */
  readonly #builders: ((selection: Selection) => void)[] = [];
  readonly #steps: Step[] = [];
  readonly #outputs = new Map<string, Output>();
  readonly #keyNames = new Set<string>();
  /** The properties that rows have at the current step. */
  #names = new Set<string>();
  #loadsAll = false;
  #isGrouped = false;
  /** As in Redis, all SORTBY and LIMIT between two GROUPBY form one step, at the place of the first. */
  #arrangement: Arrangement | undefined;
  #parts = 0;
  #expressionBytes = 0;

  constructor(args: readonly string[], definition: Definition) {
    this.#words = new Words(args, "FT.AGGREGATE");
    this.#definition = definition;
    this.#selection = new SelectionParser(definition, this.#words.next());
  }

  run(): AggregateCommand {
    const words = this.#words;
    let cursor: AggregateCommand["cursor"];
    let needsScores = false;
    while (!words.isDone) {
      const option = words.option();
      if (option === "LOAD") this.#load();
      else if (option === "APPLY" || option === "FILTER") this.#expression(option);
      else if (option === "GROUPBY") this.#groupBy();
      else if (option === "SORTBY") this.#sortBy();
      else if (option === "LIMIT") this.#arrange({ offset: words.integer(), limit: words.integer() });
      else if (option === "ADDSCORES") needsScores = true;
      else if (option === "WITHCURSOR") cursor = parseCursor(words);
      else this.#selection.parse(option, words);
    }
    const selection = this.#selection.finish();
    for (const [name, source] of selection.distances) this.#addOutput({ name, source });
    if (needsScores) this.#names.add("__score");
    for (const build of this.#builders) build(selection);
    for (const step of this.#steps) if (step.kind === "arrange" && step.limit < 0) step.limit = SORTED_ROWS;
    const [first] = this.#steps;
    const wanted =
      first?.kind === "arrange" && first.order.length === 0 ? first.offset + first.limit : undefined;
    const outputs = [...this.#outputs.values()];
    const numeric = outputs.filter(
      ({ source }) => "vector" in source || ("type" in source && source.type === "NUMERIC"),
    );
    return {
      ...selection,
      count: selection.nearest?.count ?? (wanted !== undefined && wanted <= RESULTS_MAX ? wanted : undefined),
      order: undefined,
      isDescending: false,
      needsScores,
      outputs,
      outputsAll: this.#loadsAll,
      steps: this.#steps,
      keyNames: [...this.#keyNames],
      numericNames: new Set(numeric.map(({ name }) => name)),
      cursor,
    };
  }

  #later(build: (selection: Selection) => void, parts = 1): void {
    this.#parts += parts;
    if (this.#parts > STEPS_MAX)
      throw new SearchError(`ERR an aggregation may have at most ${STEPS_MAX} steps, reducers and sort keys`);
    this.#builders.push(build);
  }

  #load(): void {
    const list = this.#words.take("*") ? undefined : this.#words.nested();
    this.#later((selection) => {
      if (this.#isGrouped) throw new SearchError("LOAD cannot be applied after GROUPBY");
      this.#loadsAll ||= list === undefined;
      if (list === undefined) return;
      for (const { name, source, identifier } of parseOutputs(list, this.#definition, selection, withoutAt)) {
        this.#names.add(name);
        if (identifier === "__key") this.#keyNames.add(name);
        else if (source !== undefined) this.#addOutput({ name, source });
      }
    });
  }

  #addOutput(output: Output): void {
    if (!this.#outputs.has(output.name)) this.#outputs.set(output.name, output);
    this.#names.add(output.name);
  }

  /** A field of the index needs no LOAD. */
  readonly #use = (name: string): void => {
    if (this.#names.has(name)) return;
    const source = this.#definition.fieldsByName.get(name);
    if (this.#isGrouped || !(source !== undefined || name === "__key" || this.#loadsAll))
      throw new SearchError(`Property \`${shown(name)}\` not loaded nor in pipeline`);
    if (source !== undefined) this.#addOutput({ name, source });
    else if (name === "__key") this.#keyNames.add(name);
  };

  #expression(option: "APPLY" | "FILTER"): void {
    const text = this.#words.next();
    const name = option === "APPLY" && this.#words.take("AS") ? this.#words.next() : text;
    this.#expressionBytes += text.length;
    if (this.#expressionBytes > EXPRESSIONS_BYTES_MAX)
      throw new SearchError(
        `ERR the expressions of an aggregation may have at most ${EXPRESSIONS_BYTES_MAX} bytes`,
      );
    this.#later(() => {
      const expression = compileExpression(text, {
        use: this.#use,
        grammar: this.#definition.grammar,
        parameters: this.#selection.parameters,
      });
      this.#steps.push(
        option === "APPLY" ? { kind: "apply", name, expression } : { kind: "filter", expression },
      );
      if (option === "APPLY") this.#names.add(name);
    });
  }

  #groupBy(): void {
    const words = this.#words;
    const properties = words.list().map(withoutAt);
    const used = [...properties];
    const reducers = new Map<string, () => Accumulator>();
    while (words.take("REDUCE") && reducers.size <= STEPS_MAX) {
      const [reducer, list] = [words.option(), words.list()];
      const args = new Words(list, reducer);
      const create = parseReducer(reducer, args, () => used[used.push(withoutAt(args.next())) - 1]!);
      if (!args.isDone) args.fail(`\`${shown(args.next())}\` is unexpected`);
      const name = words.take("AS")
        ? words.next()
        : `__generated_alias${reducer}${list.map(withoutAt).join(",")}`.toLowerCase();
      if (reducers.has(name) || properties.includes(name))
        throw new SearchError(`Property \`${shown(name)}\` specified more than once`);
      reducers.set(name, create);
    }
    const grouping: Grouping = { kind: "group", properties, reducers };
    const build = (): void => {
      for (const name of used) this.#use(name);
      this.#steps.push(grouping);
      this.#names = new Set([...properties, ...reducers.keys()]);
      [this.#isGrouped, this.#arrangement] = [true, undefined];
    };
    this.#later(build, 1 + properties.length + reducers.size);
  }

  #sortBy(): void {
    const list = this.#words.nested();
    const order: Arrangement["order"][number][] = [];
    while (!list.isDone)
      order.push({ property: withoutAt(list.next()), isDescending: !list.take("ASC") && list.take("DESC") });
    const max = this.#words.take("MAX") ? this.#words.integer() : 0;
    this.#words.take("WITHCOUNT");
    this.#later(() => {
      for (const { property } of order) this.#use(property);
    }, order.length);
    this.#arrange(max > 0 ? { order, limit: max } : { order });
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

function parseCursor(words: Words): AggregateCommand["cursor"] {
  let { count, idleMsMax: idleMs }: { count: number; idleMsMax: number } = CURSOR;
  for (;;) {
    if (words.take("COUNT")) count = words.integer(1);
    else if (words.take("MAXIDLE")) idleMs = Math.min(CURSOR.idleMsMax, words.integer() || CURSOR.idleMsMax);
    else return { count, idleMs };
  }
}

function withoutAt(name: string): string {
  return name.startsWith("@") ? name.slice(1) : name;
}
