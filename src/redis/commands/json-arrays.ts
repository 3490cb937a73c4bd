/** The commands for the arrays in JSON documents. */
import { isEqual } from "../../data/json/compare.ts";
import { appending, checkDepth, type Edit } from "../../data/json/edits.ts";
import { normalizeJson } from "../../data/json/normalize.ts";
import { removing, replacing, spliced } from "../../data/json/splices.ts";
import {
  COMMA,
  checkedSize,
  countChildren,
  depthOf,
  elementAt,
  nextSibling,
  rootOf,
  SEPARATOR,
  type Value,
} from "../../data/json/text.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Work } from "../../data/work-meter.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { type Arguments, integer, optionName, parseCount } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import {
  ADD,
  editMatches,
  inspecting,
  jsonCommands,
  matchesAt,
  NO_KEY,
  NO_PATH,
  pathOf,
  READ,
  READ_AT_PATH,
  REMOVE,
  unexpectedKind,
  writeMatches,
  writeResults,
} from "./json-parts.ts";
import { FORMAT_NEEDS_RESP3, parseFormat, writeExpanded, writeLength } from "./json-replies.ts";

const NOT_AN_ARRAY = "not an array";

export const JSON_ARRAY_COMMANDS: readonly CommandRow[] = jsonCommands([
  {
    name: "json.arrappend",
    arity: -3,
    ...ADD,
    summary: "Appends values to each array at a path, and returns the new lengths.",
    syntax: "key path value ...",
    execute: (transaction, args, reply) => {
      if (args.length < 4) throw new CommandError(wrongArity("json.arrappend"));
      insert(transaction, args, undefined, reply);
    },
  },
  {
    name: "json.arrinsert",
    arity: -5,
    ...ADD,
    summary: "Inserts values before an index of each array at a path, and returns the new lengths.",
    syntax: "key path index:integer value ...",
    execute: (transaction, args, reply) => insert(transaction, args, integer(args[3]!), reply),
  },
  {
    name: "json.arrpop",
    arity: -2,
    flags: ["write"],
    keys: [keyAt(1, "RW", "access", "delete")],
    summary: "Removes and returns an element of each array at a path, by default the last.",
    syntax: "key [FORMAT (STRINGS | EXPAND1 | EXPAND)] [path [index:integer]]",
    execute: pop,
  },
  {
    name: "json.arrtrim",
    arity: 5,
    ...REMOVE,
    summary: "Keeps only a range of each array at a path, and returns the new lengths.",
    syntax: "key path start:integer stop:integer",
    execute: (transaction, args, reply) => {
      const [path, start, stop] = [pathOf(transaction, args[2]), integer(args[3]!), integer(args[4]!)];
      const lengths = editMatches(transaction, args[1]!, path, "array", "json.arrtrim", (array) =>
        trim(array, start, stop, transaction.work),
      );
      writeResults(reply, path, lengths, NOT_AN_ARRAY, (length) => reply.integer(length));
    },
  },
  {
    name: "json.arrindex",
    arity: -4,
    ...READ,
    summary: "Returns the first index of a value in each array at a path, or -1.",
    syntax: "key path value [start:integer [stop:integer]]",
    execute: findIndexes,
  },
  {
    name: "json.arrlen",
    ...READ_AT_PATH,
    summary: "Returns the length of each array at a path.",
    execute: inspecting(
      { kind: "array", noKey: NO_KEY, noMatch: NO_PATH, otherKind: `${NO_PATH} or ${NOT_AN_ARRAY}` },
      writeLength,
    ),
  },
]);

/** The position of the element that is nearest to an index, or 0 in an empty array. */
function nearest(index: number, length: number): number {
  return Math.max(0, index < 0 ? length + index : Math.min(index, length - 1));
}

/** Without an index, appends the values. */
function insert(transaction: Transaction, args: Arguments, index: number | undefined, reply: Reply): void {
  const { work, limits } = transaction;
  const path = pathOf(transaction, args[2]);
  const values = args.slice(index === undefined ? 3 : 4);
  let size = 0;
  const pieces = values.flatMap((value) => {
    const text = normalizeJson(value, work, limits);
    size = checkedSize(size + text.length + 1, limits);
    return [text, SEPARATOR];
  });
  const withComma = concatBytes(pieces);
  const depth = depthOf(withComma);
  const event = index === undefined ? "json.arrappend" : "json.arrinsert";
  const lengths = editMatches(transaction, args[1]!, path, "array", event, (array) => {
    const length = countChildren(array, work);
    const position = index === undefined ? length : index < 0 ? length + index : index;
    if (position < 0 || position > length) throw new CommandError("ERR index out of bounds");
    checkDepth(array.depth + 1 + depth);
    const next = position === length ? undefined : elementAt(array, position, work)!.start;
    const splice =
      next === undefined ? appending(array, withComma.subarray(0, -1)) : replacing(next, next, withComma);
    return { splices: [splice], result: length + values.length };
  });
  writeResults(reply, path, lengths, NOT_AN_ARRAY, (length) => reply.integer(length));
}

function pop(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { work } = transaction;
  const hasFormat = args.length > 3 && optionName(args[2]!) === "FORMAT";
  const expansion = hasFormat ? parseFormat(args[3]!, "STRINGS") : undefined;
  if (hasFormat && reply.protocolVersion === 2) throw new CommandError(FORMAT_NEEDS_RESP3);
  const [pathArgument, indexArgument] = args.slice(hasFormat ? 4 : 2);
  const path = pathOf(transaction, pathArgument);
  if (path.isLegacy && expansion !== undefined)
    throw new CommandError("Legacy paths are supported only with FORMAT STRINGS");
  // As in Redis, an index that is not an integer means the last element.
  const index = (indexArgument && parseCount(indexArgument)) ?? -1;
  const popped = editMatches(transaction, args[1]!, path, "array", "json.arrpop", (array) => {
    const element =
      (index < 0 ? undefined : elementAt(array, index, work)) ??
      elementAt(array, nearest(index, countChildren(array, work)), work);
    if (element === undefined) return { splices: [], result: null };
    const { text, start, end } = element;
    const isLast = text[end] !== COMMA;
    const from = isLast && text[start - 1] === COMMA ? start - 1 : start;
    return {
      splices: [removing(from, isLast ? end : end + 1)],
      result: spliced(element, [], work),
    };
  });
  writeResults(reply, path, popped, NOT_AN_ARRAY, (text) => {
    if (text === null) reply.nullBulk();
    else if (expansion === undefined) reply.bulk(text);
    else writeExpanded(reply, rootOf(text), expansion, undefined, work);
  });
}

function trim(array: Value, start: number, stop: number, work: Work): Edit<number> {
  const length = countChildren(array, work);
  const [first, last] = [nearest(start, length), nearest(stop, length)];
  const [from, to] = [array.start + 1, array.end - 1];
  if (length === 0 || start >= length || first > last) return { splices: [removing(from, to)], result: 0 };
  const splices = [
    removing(from, elementAt(array, first, work)!.start),
    removing(elementAt(array, last, work)!.end, to),
  ];
  return { splices, result: last - first + 1 };
}

function findIndexes(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length > 6) throw new CommandError(wrongArity("json.arrindex"));
  const { work } = transaction;
  const path = pathOf(transaction, args[2]);
  const [start = 0, stop = 0] = args.slice(4).map(integer);
  const wanted = rootOf(normalizeJson(args[3]!, work));
  const matches = matchesAt(transaction, args[1]!, path);
  if (matches === undefined) throw new CommandError(NO_PATH);
  const expected = { kind: "array", noMatch: NO_PATH, otherKind: unexpectedKind("array") } as const;
  writeMatches(reply, path, matches, expected, (array) =>
    reply.integer(indexOf(array, wanted, start, stop, work)),
  );
}

/** `stop` is exclusive, and 0 means the end. */
function indexOf(array: Value, wanted: Value, start: number, stop: number, work: Work): number {
  const length = start === 0 && stop >= 0 ? Number.POSITIVE_INFINITY : countChildren(array, work);
  const end = stop > 0 ? stop : length + stop;
  let index = nearest(start, length);
  let element = elementAt(array, index, work);
  for (; element !== undefined && index < end; element = nextSibling(element, work), index++)
    if (isEqual(element, wanted, "byType", work)) return index;
  return -1;
}
