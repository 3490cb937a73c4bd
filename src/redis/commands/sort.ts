/** SORT and SORT_RO. Elements are strings with a character for each byte, which compare as the bytes do. */
import { typeOf } from "../../data/collection-header.ts";
import { wrongType } from "../../data/errors.ts";
import { createList, openList, pushElements } from "../../data/list.ts";
import { openSet } from "../../data/set.ts";
import { openSortedSet } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import { NO_BYTES } from "../../data/tree/page.ts";
import { HELD_ITEM_BYTES } from "../../data/work-meter.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { Execute } from "../command.ts";
import type { Environment } from "../environment.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { type KeySpec, keyAt, lastOptionValue } from "../key-specs.ts";
import { parseLenientDouble } from "../lenient-double.ts";
import { writeValue } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { keyFor, lookUp, parseSortPattern, type SortPattern } from "./sort-patterns.ts";

interface SortOptions {
  /** `undefined`: the elements keep their order. */
  by: SortPattern | undefined;
  readonly gets: SortPattern[];
  isAlpha: boolean;
  isDescending: boolean;
  offset: number;
  count: number;
  destination?: Uint8Array;
}

interface Source {
  readonly isSet: boolean;
  readonly size: number;
  range(from: number, to: number, isReverse: boolean): Cursor;
  elementAt(cursor: Cursor): Uint8Array;
}

interface Weighted {
  readonly element: string;
  /**
   * With ALPHA, the weight is `text`, and `number` is -1 if it is missing. Otherwise the element breaks ties.
   */
  readonly number: number;
  readonly text: string;
  readonly index: number;
}

const ELEMENT: SortPattern = { kind: "element" };
const SYNTAX =
  "key [BY by-pattern:pattern] [LIMIT offset:integer count:integer] [GET get-pattern:pattern] +... [ASC | DESC] [ALPHA]";
const READ: readonly KeySpec[] = [
  keyAt(1, "RO", "access"),
  { ...keyAt(2, "RO", "access"), locate: () => undefined },
];
const STORE: KeySpec = {
  ...keyAt(2, "OW", "update"),
  locate: (args) => lastOptionValue(args, 2, "STORE", { BY: 1, LIMIT: 2, GET: 1, STORE: 1 }),
};

const DIFFERENCES = [
  "`ALPHA` compares bytes, whatever the locale.",
  "`BY` and `GET` need the permission to read all keys.",
  "The keys that `BY` and `GET` read count as undeclared keys, like those of a script that are " +
    "not in `KEYS`. Undeclared keys are slower if they belong to other Raft groups.",
];

export const SORT_COMMANDS = collectionCommands("generic", "list", [
  {
    name: "sort",
    arity: -2,
    flags: ["write", "denyoom", "movablekeys"],
    keys: [...READ, STORE],
    hasUnnamedKeys: true,
    categories: ["set", "sortedset", "dangerous"],
    summary: "Returns or stores the elements of a list, set or sorted set in order.",
    differences: DIFFERENCES,
    syntax: `${SYNTAX} [STORE destination:key]`,
    execute: sort(true),
  },
  {
    name: "sort_ro",
    arity: -2,
    flags: ["readonly", "movablekeys"],
    keys: READ,
    hasUnnamedKeys: true,
    categories: ["set", "sortedset", "dangerous"],
    summary: "Returns the elements of a list, set or sorted set in order.",
    differences: DIFFERENCES,
    syntax: SYNTAX,
    execute: sort(false),
  },
]);

function sort(mayStore: boolean): Execute {
  return function* (transaction, args, reply, environment) {
    const options = parseOptions(args, mayStore, environment);
    const { gets, destination } = options;
    const source = openSource(transaction, args[1]!);
    const isInScript = reply !== environment.output;
    // Redis gives a set an order wherever the result may be stored.
    if (source?.isSet && options.by === undefined && (destination !== undefined || isInScript)) {
      options.by = ELEMENT;
      options.isAlpha = true;
    }
    const elements = source === undefined ? [] : yield* select(transaction, source, options);
    if (destination !== undefined) {
      const list = createList(transaction, destination);
      pushElements(list, "right", storedValues(transaction, elements, gets));
      list.save("sortstore");
      return reply.integer(list.tree.size);
    }
    // A key of another group must fail the command before its reply begins.
    const { scope } = transaction;
    for (const pattern of gets.filter(({ kind }) => kind === "key")) {
      for (const element of elements) {
        const key = keyFor(pattern, element);
        yield void (key && scope.use(scope.shardOf(key)));
      }
    }
    reply.arrayHeader(elements.length * gets.length);
    for (const element of elements)
      for (const pattern of gets) yield writeValue(reply, lookUp(transaction, pattern, element));
  };
}

function* storedValues(
  transaction: Transaction,
  elements: readonly string[],
  gets: readonly SortPattern[],
): Generator<Uint8Array, void> {
  for (const element of elements)
    for (const pattern of gets) yield new Uint8Array(lookUp(transaction, pattern, element) ?? NO_BYTES);
}

/** Returns the elements within LIMIT, in order. */
function* select(transaction: Transaction, source: Source, options: SortOptions): Generator<void, string[]> {
  const { by, isAlpha, isDescending } = options;
  const { size } = source;
  const from = Math.min(size, Math.max(0, options.offset));
  const to = options.count < 0 ? size : Math.min(size, from + options.count);
  const elements: string[] = [];
  const hold = (bytes: Uint8Array): string => {
    transaction.work.hold(HELD_ITEM_BYTES + bytes.length);
    return nameOfBytes(bytes);
  };
  if (by === undefined) {
    const cursor =
      isDescending && !source.isSet
        ? source.range(size - to, size - from, true)
        : source.range(from, to, false);
    while (cursor.next()) yield void elements.push(hold(source.elementAt(cursor)));
    return elements;
  }
  const sign = isDescending ? -1 : 1;
  const heap = new Heap<Weighted>(
    (a, b) =>
      sign * (a.number - b.number || (a.text < b.text ? -1 : Number(a.text > b.text))) || a.index - b.index,
  );
  for (const cursor = source.range(0, size, false); cursor.next(); yield) {
    const bytes = source.elementAt(cursor);
    const element = hold(bytes);
    const weight = by === ELEMENT ? bytes : lookUp(transaction, by, element);
    const number = weight === undefined ? -Number(isAlpha) : isAlpha ? 0 : parseLenientDouble(weight, false);
    if (number === undefined) throw new CommandError("ERR One or more scores can't be converted into double");
    const text = isAlpha && by !== ELEMENT ? hold(weight ?? NO_BYTES) : element;
    heap.add({ element, number, text, index: heap.size });
  }
  for (let rank = 0; rank < to; rank++, yield) {
    const { element } = heap.takeTop()!;
    if (rank >= from) elements.push(element);
  }
  return elements;
}

function openSource(transaction: Transaction, key: Uint8Array): Source | undefined {
  const entry = transaction.get(key);
  if (entry === undefined) return undefined;
  switch (typeOf(entry)) {
    case "list": {
      const { tree } = openList(transaction, key)!;
      return {
        isSet: false,
        size: tree.size,
        range: tree.range.bind(tree),
        elementAt: (cursor) => cursor.value(),
      };
    }
    case "set": {
      const set = openSet(transaction, key)!;
      return { isSet: true, size: set.size, range: set.range.bind(set), elementAt: set.fieldOf.bind(set) };
    }
    case "zset": {
      const set = openSortedSet(transaction, key)!;
      const { size } = set;
      const range: Source["range"] = (from, to, isReverse) => set.range(size + from, size + to, isReverse);
      return { isSet: false, size, range, elementAt: set.fieldOf.bind(set) };
    }
    default:
      throw wrongType();
  }
}

function parseOptions(args: Arguments, mayStore: boolean, environment: Environment): SortOptions {
  const options: SortOptions = {
    by: ELEMENT,
    gets: [],
    isAlpha: false,
    isDescending: false,
    offset: 0,
    count: -1,
  };
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    const left = args.length - 1 - i;
    if (option === "ASC" || option === "DESC") options.isDescending = option === "DESC";
    else if (option === "ALPHA") options.isAlpha = true;
    else if (option === "LIMIT" && left >= 2) {
      options.offset = integer(args[++i]!);
      options.count = integer(args[++i]!);
    } else if (option === "STORE" && left >= 1 && mayStore) options.destination = args[++i]!;
    else if ((option === "BY" || option === "GET") && left >= 1) {
      const pattern = parseSortPattern(args[++i]!);
      if ((option === "GET" || pattern.kind === "key") && !environment.mayReadAllKeys())
        throw new CommandError(`ERR ${option} option of SORT denied due to insufficient ACL permissions.`);
      if (option === "GET") options.gets.push(pattern);
      else options.by &&= pattern.kind === "key" ? pattern : undefined;
    } else throw new CommandError(SYNTAX_ERROR);
  }
  if (options.gets.length === 0) options.gets.push(ELEMENT);
  return options;
}
