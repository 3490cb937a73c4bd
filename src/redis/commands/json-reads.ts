/** The commands that read JSON values of any kind, and those that read objects. */
import { TransactionAborted } from "../../data/errors.ts";
import { openDocument } from "../../data/json/document.ts";
import { formatJson, type Layout } from "../../data/json/format.ts";
import { numberOf } from "../../data/json/number.ts";
import { LEGACY_ROOT, type Path, parsePath } from "../../data/json/path.ts";
import { select } from "../../data/json/select.ts";
import { bytesOf, checkedReplySize, JsonError, kindOf, type Value } from "../../data/json/text.ts";
import type { Transaction } from "../../data/transaction.ts";
import { NO_BYTES } from "../../data/tree/page.ts";
import type { Work } from "../../data/work-meter.ts";
import { concatBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow, Resumable } from "../command.ts";
import { CommandError, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { type Reply, writeValue } from "../reply.ts";
import {
  inspecting,
  isWrongType,
  jsonCommands,
  matchesAt,
  NO_KEY,
  NO_PATH,
  pathOf,
  READ,
  READ_AT_PATH,
  unexpectedKind,
  writeMatches,
} from "./json-parts.ts";
import {
  arrayOf,
  type Expansion,
  FORMAT_NEEDS_RESP3,
  parseFormat,
  sizeOfAll,
  writeExpanded,
  writeLength,
  writeNames,
  writeText,
} from "./json-replies.ts";

interface GetOptions {
  readonly paths: Path[];
  /** The paths as the client has sent them. */
  readonly names: Uint8Array[];
  layout: Layout | undefined;
  expansion: Expansion | undefined;
}

const MATCHED = { noMatch: NO_PATH };
const NO_LAYOUT: Layout = { indent: NO_BYTES, newline: NO_BYTES, space: NO_BYTES };
const NOT_AN_OBJECT = `${NO_PATH} or not an object`;

const JSON_DEBUG: CommandRow = {
  name: "json.debug",
  arity: -2,
  flags: [],
  group: "json",
  categories: ["json"],
  summary: "Inspects JSON documents.",
  subcommands: jsonCommands([
    {
      name: "memory",
      arity: -3,
      flags: ["readonly"],
      keys: [keyAt(2, "RO", "access")],
      summary: "Returns the size in bytes of each value at a path.",
      differences: ["The size is the length of the value's text, without white space."],
      syntax: "key [path]",
      execute: (transaction, args, reply) => {
        const path = pathOf(transaction, args[3]);
        const matches = matchesAt(transaction, args[2]!, path);
        if (matches === undefined && path.isLegacy) reply.integer(0);
        else
          writeMatches(reply, path, matches ?? [], MATCHED, ({ start, end }) => reply.integer(end - start));
      },
    },
  ]),
};

export const JSON_READ_COMMANDS: readonly CommandRow[] = [
  ...jsonCommands([
    {
      name: "json.get",
      arity: -2,
      ...READ,
      summary: "Returns the values at one or more paths as JSON text.",
      differences: ["With several paths, the members of the reply have the order of the paths."],
      syntax:
        "key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT (STRING | EXPAND1 | EXPAND)] [path ...]",
      execute: get,
    },
    {
      name: "json.mget",
      arity: -3,
      flags: ["readonly"],
      keys: [{ first: 1, last: -2, step: 1, flags: ["RO", "access"] }],
      summary: "Returns the values at one path in several documents.",
      differences: ["`COMMAND` reports all keys. Redis reports only the first."],
      syntax: "key ... path",
      execute: (transaction, args, reply) =>
        getMany(transaction, args, pathOf(transaction, args.at(-1)), reply),
    },
    {
      name: "json.type",
      ...READ_AT_PATH,
      summary: "Returns the type of each value at a path.",
      execute: (transaction, args, reply) => {
        const path = pathOf(transaction, args[2]);
        const matches = matchesAt(transaction, args[1]!, path);
        if (reply.protocolVersion === 3) reply.arrayHeader(1);
        writeMatches(reply, path, matches, {}, (match) => reply.text(typeNameOf(match, transaction.work)));
      },
    },
    {
      name: "json.resp",
      ...READ_AT_PATH,
      summary: "Returns each value at a path as nested RESP values.",
      execute: (transaction, args, reply) => {
        const path = pathOf(transaction, args[2]);
        const matches = matchesAt(transaction, args[1]!, path);
        sizeOfAll(matches ?? []);
        writeMatches(reply, path, matches, MATCHED, (match) =>
          writeExpanded(reply, match, "RESP", undefined, transaction.work),
        );
      },
    },
    {
      name: "json.objkeys",
      ...READ_AT_PATH,
      summary: "Returns the names of the members of each object at a path.",
      execute: inspecting({ kind: "object", noKey: NO_KEY, otherKind: NOT_AN_OBJECT }, writeNames),
    },
    {
      name: "json.objlen",
      ...READ_AT_PATH,
      summary: "Returns the number of members of each object at a path.",
      execute: inspecting(
        { kind: "object", noKey: NOT_AN_OBJECT, otherKind: unexpectedKind("object") },
        writeLength,
      ),
    },
  ]),
  JSON_DEBUG,
];

function textAt(root: Value, path: Path, isLegacy: boolean, work: Work): Uint8Array {
  const matches = select(path, root, work);
  if (!isLegacy) return arrayOf(matches, work);
  if (matches.length === 0) throw new CommandError(NO_PATH);
  return bytesOf(matches[0]!);
}

function get(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { work } = transaction;
  const { paths, names, layout, expansion } = parseGet(args, reply, work);
  // The limit of a formatted reply depends on the length of the whole text.
  const only = paths.length === 1 && layout === undefined ? paths[0] : undefined;
  const root = openDocument(transaction, args[1]!, only)?.root;
  if (root === undefined) reply.nullBulk();
  else if (expansion !== undefined) {
    let size = 0;
    reply.arrayHeader(paths.length);
    for (const path of paths) {
      const matches = select(path, root, work);
      size = checkedReplySize(size + sizeOfAll(matches), root.text);
      reply.arrayHeader(matches.length);
      for (const match of matches) {
        // White space can multiply each match, so the limit must apply to their sum.
        if (layout !== undefined && expansion === "EXPAND1") {
          const text = bytesOf(match);
          size = checkedReplySize(
            size + formatJson(text, layout, work, root.text).length - text.length,
            root.text,
          );
        }
        writeExpanded(reply, match, expansion, layout, work);
      }
    }
  } else if (paths.length === 1)
    writeText(reply, textAt(root, paths[0]!, paths[0]!.isLegacy, work), root.text, layout, work);
  else writeText(reply, objectOfPaths(root, paths, names, work), root.text, layout, work);
}

function parseGet(args: Arguments, { protocolVersion }: Reply, work: Work): GetOptions {
  const options: GetOptions = { paths: [], names: [], layout: undefined, expansion: undefined };
  for (let i = 2; i < args.length; i++) {
    const option = args[i]!.length <= "NOESCAPE".length ? optionName(args[i]!) : "";
    if (option === "INDENT" || option === "NEWLINE" || option === "SPACE" || option === "FORMAT") {
      if (option === "FORMAT" && protocolVersion === 2 && options.paths.length === 0)
        throw new CommandError(FORMAT_NEEDS_RESP3);
      const value = args[++i];
      if (value === undefined) throw new CommandError(wrongArity("json.get"));
      if (option === "FORMAT") options.expansion = parseFormat(value, "STRING");
      else options.layout = { ...(options.layout ?? NO_LAYOUT), [option.toLowerCase()]: value };
    } else if (option !== "NOESCAPE") {
      options.paths.push(parsePath(args[i]!, work));
      options.names.push(args[i]!);
    }
  }
  if (options.paths.length === 0) options.paths.push(LEGACY_ROOT);
  if (protocolVersion === 2) options.expansion = undefined;
  return options;
}

/** An object with a member for each distinct path. One JSONPath among them makes all values arrays. */
function objectOfPaths(
  root: Value,
  paths: readonly Path[],
  names: readonly Uint8Array[],
  work: Work,
): Uint8Array {
  const isLegacy = paths.every((path) => path.isLegacy);
  const pieces: Uint8Array[] = [];
  let size = 0;
  for (const [name, path] of new Map(names.map((name, i) => [fromUtf8(name), paths[i]!]))) {
    const text = textAt(root, path, isLegacy, work);
    size = checkedReplySize(size + text.length, root.text);
    pieces.push(utf8(`${pieces.length === 0 ? "{" : ","}${JSON.stringify(name)}:`), text);
  }
  return concatBytes([...pieces, utf8("}")]);
}

/** The reply has a null for a key of another type, and where a legacy path matches nothing. */
function* getMany(transaction: Transaction, args: Arguments, path: Path, reply: Reply): Resumable {
  reply.arrayHeader(args.length - 2);
  for (let i = 1; i < args.length - 1; i++) yield writeValue(reply, textOfKey(transaction, args[i]!, path));
}

function textOfKey(transaction: Transaction, key: Uint8Array, path: Path): Uint8Array | undefined {
  try {
    const matches = matchesAt(transaction, key, path);
    if (matches === undefined) return undefined;
    return path.isLegacy ? matches[0] && bytesOf(matches[0]) : arrayOf(matches, transaction.work);
  } catch (error) {
    if (isWrongType(error)) return undefined;
    // The command may have paused, and can then only be aborted.
    throw error instanceof JsonError
      ? new TransactionAborted("TOO_LARGE", error.message.replace("ERR ", ""))
      : error;
  }
}

function typeNameOf(value: Value, work: Work): string {
  work.chargeBytes();
  const kind = kindOf(value);
  return kind === "number" && typeof numberOf(value) === "bigint" ? "integer" : kind;
}
