/**
 * FUNCTION and its subcommands. `docs/internals/decisions/reads.md#function-leases` explains how a change
 * reaches all nodes.
 */

import type { FunctionLibrary } from "../../../../protocol/client/function-libraries.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { globMatches } from "../../../lib/glob.ts";
import { type Arguments, optionName, shownText } from "../../../redis/arguments.ts";
import { dumpOfCodes } from "../../../redis/rdb/function-dump.ts";
import { refusedWith } from "../../../redis/refusal.ts";
import type { CommandRow, RunCommand } from "../commands/server-command.ts";
import { changeCommand, parseDelete, parseFlush, parseLoad, parseRestore } from "./function-changes.ts";

const PATTERN_BYTES_MAX = 1024;
const CHANGE = {
  isBarrier: true,
  // A function runs with the permissions of its caller, on any key of any keyspace.
  revealsAllKeyspaces: true,
  needsAllKeys: true,
  tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
} as const;

export const FUNCTION_COMMAND: CommandRow = {
  name: "function",
  arity: -2,
  flags: [],
  summary: "Commands about the cluster's libraries of Lua functions.",
  differences: [
    "The cluster stores function libraries permanently, for all databases. Once a change is " +
      "acknowledged, calls on every node see it.",
    "A transaction cannot contain a command that changes libraries.",
  ],
  subcommands: [
    {
      name: "load",
      arity: -3,
      flags: ["write", "denyoom", "noscript"],
      ...CHANGE,
      summary: "Stores a library in the cluster, and returns its name.",
      differences: [
        "The names of a library's functions must differ in more than case.",
        "Reloading the same code does not reset the library's local variables.",
        "With `--redirect moved`, loading an identical library again succeeds, because cluster clients " +
          "send each change to every master.",
      ],
      syntax: "[REPLACE] function-code",
      run: changeCommand(parseLoad),
    },
    {
      name: "restore",
      arity: -3,
      flags: ["write", "denyoom", "noscript"],
      ...CHANGE,
      summary: "Stores the libraries of a payload from FUNCTION DUMP.",
      syntax: "serialized-value [FLUSH | APPEND | REPLACE]",
      run: changeCommand(parseRestore),
    },
    {
      name: "delete",
      arity: 3,
      flags: ["write", "noscript"],
      ...CHANGE,
      summary: "Deletes a library and its functions.",
      differences: [
        "With `--redirect moved`, deleting a missing library succeeds, because cluster clients send " +
          "each change to every master.",
      ],
      syntax: "library-name",
      run: changeCommand(parseDelete),
    },
    {
      name: "flush",
      arity: -2,
      flags: ["write", "noscript"],
      ...CHANGE,
      summary: "Deletes all libraries.",
      syntax: "[ASYNC | SYNC]",
      run: changeCommand(parseFlush),
    },
    {
      name: "list",
      arity: -2,
      flags: ["noscript"],
      tips: ["nondeterministic_output_order"],
      summary: "Returns the libraries and their functions.",
      syntax: "[LIBRARYNAME library-name-pattern] [WITHCODE]",
      run: withLibraries(writeList),
    },
    {
      name: "dump",
      arity: 2,
      flags: ["noscript"],
      summary: "Returns all libraries as a payload for FUNCTION RESTORE.",
      run: withLibraries((writer, libraries) =>
        writer.bulk(dumpOfCodes(libraries.map(({ code }) => bytesOf(code)))),
      ),
    },
    {
      name: "stats",
      arity: 2,
      flags: ["noscript", "allow_busy"],
      tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
      summary: "Returns the numbers of libraries and functions.",
      run: withLibraries(writeStats),
    },
    {
      name: "kill",
      arity: 2,
      flags: ["noscript", "allow_busy"],
      tips: ["request_policy:all_shards", "response_policy:one_succeeded"],
      ...refusedWith(
        "NOTBUSY No scripts in execution right now.",
        "a node ends long functions by itself, and takes no commands meanwhile",
      ),
    },
  ],
};

function withLibraries(
  write: (writer: RespWriter, libraries: readonly FunctionLibrary[], args: Arguments) => void,
): RunCommand {
  return (context, args, position) => {
    const { error, libraries } = context.server.functions;
    const writer = context.begin(position);
    if (error === undefined) write(writer, libraries, args);
    else writer.error(error);
    context.end(position);
  };
}

function writeList(writer: RespWriter, libraries: readonly FunctionLibrary[], args: Arguments): void {
  const options = parseListOptions(args);
  if (typeof options === "string") {
    writer.error(options);
    return;
  }
  const listed = libraries.filter(({ name }) => globMatches(options.pattern, utf8(name.toLowerCase())));
  writer.arrayHeader(listed.length);
  for (const library of listed) writeLibrary(writer, library, options.withCode);
}

/** The pattern is in lower case. A string is the error reply. */
function parseListOptions(args: Arguments): { pattern: Uint8Array; withCode: boolean } | string {
  let withCode = false;
  let pattern: Uint8Array | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "WITHCODE" && !withCode) withCode = true;
    else if (option === "LIBRARYNAME" && pattern === undefined) {
      pattern = args[++i];
      if (pattern === undefined) return "ERR library name argument was not given";
      if (pattern.length > PATTERN_BYTES_MAX)
        return `ERR the pattern may have at most ${PATTERN_BYTES_MAX} bytes`;
    } else return `ERR Unknown argument ${shownText(args[i]!)}`;
  }
  return { pattern: utf8(pattern === undefined ? "*" : fromUtf8(pattern).toLowerCase()), withCode };
}

function writeLibrary(writer: RespWriter, library: FunctionLibrary, withCode: boolean): void {
  writer.mapHeader(withCode ? 4 : 3);
  for (const text of ["library_name", library.name, "engine", "LUA", "functions"]) writer.text(text);
  writer.arrayHeader(library.functions.length);
  for (const { name, description, flags } of library.functions) {
    writer.mapHeader(3);
    for (const text of ["name", name, "description"]) writer.text(text);
    if (description === undefined) writer.nullBulk();
    else writer.bulk(bytesOf(description));
    writer.text("flags");
    writer.setHeader(flags.length);
    for (const flag of flags) writer.simple(flag);
  }
  if (!withCode) return;
  writer.text("library_code");
  writer.bulk(bytesOf(library.code));
}

function writeStats(writer: RespWriter, libraries: readonly FunctionLibrary[]): void {
  writer.mapHeader(2);
  writer.text("running_script");
  writer.nullBulk();
  writer.text("engines");
  writer.mapHeader(1);
  writer.text("LUA");
  writer.mapHeader(2);
  writer.text("libraries_count");
  writer.integer(libraries.length);
  writer.text("functions_count");
  writer.integer(libraries.reduce((count, { functions }) => count + functions.length, 0));
}

function bytesOf(text: string): Uint8Array {
  return Buffer.from(text, "latin1");
}
