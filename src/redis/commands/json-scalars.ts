/** The commands for the numbers, booleans and strings in JSON documents. */
import { normalizeJson } from "../../data/json/normalize.ts";
import { calculate, formatNumber, numberOf, type Operation } from "../../data/json/number.ts";
import { replacing } from "../../data/json/splices.ts";
import { contentOf, isTrue, kindOf, rootOf } from "../../data/json/text.ts";
import type { Transaction } from "../../data/transaction.ts";
import { bytesOfName, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import type { CommandRow, Execute } from "../command.ts";
import { CommandError } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import type { CollectionRow } from "./collection-parts.ts";
import {
  ADD,
  editMatches,
  inspecting,
  jsonCommands,
  NO_KEY,
  NO_PATH,
  pathOf,
  READ_AT_PATH,
  unexpectedKind,
  useOfPath,
  writeResults,
} from "./json-parts.ts";
import { writeNumber } from "./json-replies.ts";

const READ_AND_UPDATE = { flags: ["write"], keys: [keyAt(1, "RW", "access", "update")] } as const;
const TRUE = utf8("true");
const FALSE = utf8("false");
/** The grammar is that of Redis. */
const NOT_A_NUMBER = "does not contains a number";

export const JSON_SCALAR_COMMANDS: readonly CommandRow[] = jsonCommands([
  arithmetic("json.numincrby", "add", "Adds to each number at a path, and returns the results."),
  arithmetic("json.nummultby", "multiply", "Multiplies each number at a path, and returns the results."),
  arithmetic("json.numpowby", "power", "Raises each number at a path to a power, and returns the results."),
  {
    name: "json.toggle",
    arity: 3,
    ...READ_AND_UPDATE,
    summary: "Negates each boolean at a path, and returns the results.",
    syntax: "key path",
    execute: (transaction, args, reply) => {
      const path = pathOf(transaction, args[2]);
      const results = editMatches(transaction, args[1]!, path, "boolean", "json.toggle", (value) => ({
        splices: [replacing(value.start, value.end, isTrue(value) ? FALSE : TRUE)],
        result: !isTrue(value),
      }));
      writeResults(reply, path, results, "not a bool", (result) =>
        path.isLegacy ? reply.text(String(result)) : reply.integer(Number(result)),
      );
    },
  },
  {
    name: "json.strappend",
    arity: -3,
    ...ADD,
    keyUse: (args) => (args.length > 3 ? useOfPath(args) : "write"),
    summary: "Appends a JSON string to each string at a path, and returns the new lengths.",
    syntax: "key [path] value",
    execute: append,
  },
  {
    name: "json.strlen",
    ...READ_AT_PATH,
    summary: "Returns the length in bytes of each string at a path.",
    execute: inspecting(
      { kind: "string", noKey: NO_KEY, noMatch: NO_PATH, otherKind: unexpectedKind("string") },
      (string, reply, work) => reply.integer(contentOf(string, work).length),
    ),
  },
]);

function arithmetic(
  name: `json.num${"incr" | "mult" | "pow"}by`,
  operation: Operation,
  summary: string,
): CollectionRow {
  const execute: Execute = (transaction, args, reply) => {
    const path = pathOf(transaction, args[2]);
    const argument = rootOf(normalizeJson(args[3]!, transaction.work));
    if (kindOf(argument) !== "number") throw new CommandError("bad input number");
    const operand = numberOf(argument);
    const results = editMatches(transaction, args[1]!, path, "number", name, (value) => {
      const isElement = value.depth > 0 && value.nameStart === value.start;
      const result = calculate(operation, numberOf(value), operand, isElement);
      return { splices: [replacing(value.start, value.end, bytesOfName(formatNumber(result)))], result };
    });
    // In RESP3, even a legacy path gets an array.
    if (reply.protocolVersion === 3)
      writeResults(reply, { isLegacy: false }, results, NOT_A_NUMBER, (result) => writeNumber(reply, result));
    else if (path.isLegacy)
      writeResults(reply, path, results, NOT_A_NUMBER, (result) => reply.text(formatNumber(result)));
    else reply.text(`[${results.map((result) => (result === undefined ? "null" : formatNumber(result)))}]`);
  };
  return {
    name,
    arity: 4,
    ...READ_AND_UPDATE,
    summary,
    syntax: "key path number:double",
    execute,
  };
}

function append(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { work } = transaction;
  const hasPath = args.length > 3;
  const path = pathOf(transaction, hasPath ? args[2] : undefined);
  const suffix = rootOf(normalizeJson(args[hasPath ? 3 : 2]!, work));
  if (kindOf(suffix) !== "string") throw new CommandError(unexpectedKind("string"));
  const added = contentOf(suffix, work).length;
  const escaped = suffix.text.subarray(1, -1);
  const lengths = editMatches(transaction, args[1]!, path, "string", "json.strappend", (string) => ({
    splices: [replacing(string.end - 1, string.end - 1, escaped)],
    result: contentOf(string, work).length + added,
  }));
  writeResults(reply, path, lengths, "not a string", (length) => reply.integer(length));
}
