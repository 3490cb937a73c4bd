/** COMMAND: the table of commands, for clients that route by key positions and for the hints of redis-cli. */
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { RespWriter } from "../../../../protocol/resp/resp.ts";
import type { Work } from "../../../data/work-meter.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { globMatches } from "../../../lib/glob.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { CommandError, SYNTAX_ERROR } from "../../../redis/errors.ts";
import type { KeySpec } from "../../../redis/key-specs.ts";
import type { Reply } from "../../../redis/reply.ts";
import { type Argument, parseSyntax } from "../../../redis/syntax.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { keyCommands } from "./command-keys.ts";
import { MODULES } from "./modules.ts";
import type { CommandRow } from "./server-command.ts";

/** `table`: all commands, this one included. */
export function commandCommand(table: () => readonly Command[]): CommandRow {
  let byName: ReadonlyMap<string, Command> | undefined;
  const find = (name: Uint8Array): Command | undefined => {
    byName ??= new Map(withSubcommands(table()).map((command) => [command.name, command]));
    return byName.get(optionName(name).toLowerCase());
  };
  const named = (args: Arguments): readonly (Command | undefined)[] =>
    args.length === 2 ? table() : args.slice(2).map(find);
  return {
    name: "command",
    arity: -1,
    flags: ["loading", "stale"],
    tips: ["nondeterministic_output_order"],
    summary: "Describes all commands.",
    run: (context, _args, position) => writeInfos(context, position, table()),
    subcommands: [
      {
        name: "count",
        arity: 2,
        flags: ["loading", "stale"],
        summary: "Returns the number of commands.",
        answer: (_server, _args, reply) => reply.integer(table().length),
      },
      {
        name: "list",
        arity: -2,
        flags: ["loading", "stale"],
        tips: ["nondeterministic_output_order"],
        summary: "Returns the names of commands and subcommands.",
        differences: [
          "The list includes the commands that Flotilla always refuses, such as `MOVE` and `SWAPDB`.",
        ],
        syntax: "[FILTERBY (MODULE module-name | ACLCAT category | PATTERN pattern:pattern)]",
        answer: (server, args, reply) => listNames(reply, args, table(), server),
      },
      {
        name: "info",
        arity: -2,
        flags: ["loading", "stale"],
        tips: ["nondeterministic_output_order"],
        summary: "Describes commands.",
        syntax: "[command-name ...]",
        run: (context, args, position) => writeInfos(context, position, named(args)),
      },
      {
        name: "docs",
        arity: -2,
        flags: ["loading", "stale"],
        tips: ["nondeterministic_output_order"],
        summary: "Documents commands.",
        syntax: "[command-name ...]",
        run: (context, args, position) => {
          const commands = named(args).filter((command) => command !== undefined);
          const writer = context.begin(position);
          writer.mapHeader(commands.length);
          writeEach(writer, commands, writeDoc, context.server.work);
          context.end(position);
        },
      },
      ...keyCommands(find),
    ],
  };
}

function listNames(reply: Reply, args: Arguments, table: readonly Command[], { work }: ServerContext): void {
  const [option, filter] = args.slice(2, 4).map(optionName);
  const isValid =
    args.length === 5 && option === "FILTERBY" && ["MODULE", "ACLCAT", "PATTERN"].includes(filter!);
  if (args.length > 2 && !isValid) throw new CommandError(SYNTAX_ERROR);
  const wanted = utf8(fromUtf8(args[4] ?? NOTHING).toLowerCase());
  const category = fromUtf8(wanted);
  const module = MODULES.find(({ name }) => name.toLowerCase() === category);
  const names = withSubcommands(table)
    .filter(({ name, categories, row }) => {
      if (filter === "PATTERN") return globMatches(wanted, utf8(name), work);
      if (filter === "MODULE") return module?.groups.includes(row.group);
      return filter === undefined || categories.some((one) => one === category);
    })
    .map(({ name }) => name);
  reply.arrayHeader(names.length);
  for (const name of names) reply.text(name);
}

const NOTHING = new Uint8Array(0);
/**
 * A reply that is written at once takes several times its size: its buffer doubles, and is copied to the
 * socket's queue.
 */
const REPLY_COPIES = 4;

function withSubcommands(table: readonly Command[]): readonly Command[] {
  return table.flatMap((command) => [command, ...command.subcommands.values()]);
}

/** A client may name a command any number of times, and each costs up to several kilobytes of reply. */
function writeEach<Item>(
  writer: RespWriter,
  items: readonly Item[],
  write: (writer: RespWriter, item: Item) => void,
  work: Work,
): void {
  const output = new ByteWriter();
  const encoder = new RespWriter(output);
  encoder.protocolVersion = writer.protocolVersion;
  const encoded = new Map<Item, Uint8Array>();
  for (const item of items) {
    let bytes = encoded.get(item);
    if (bytes === undefined) {
      output.reset();
      write(encoder, item);
      bytes = output.copy();
      encoded.set(item, bytes);
    }
    work.hold(REPLY_COPIES * bytes.length);
    writer.append(bytes);
  }
}

function writeInfos(
  context: CommandContext,
  position: number,
  commands: readonly (Command | undefined)[],
): void {
  const writer = context.begin(position);
  writer.arrayHeader(commands.length);
  writeEach(writer, commands, writeInfo, context.server.work);
  context.end(position);
}

/** The ten fields that Redis 7 returns; null for an unknown command. */
function writeInfo(writer: RespWriter, command: Command | undefined): void {
  if (command === undefined) {
    writer.nullBulk();
    return;
  }
  const { row } = command;
  writer.arrayHeader(10);
  writer.text(command.name);
  writer.integer(command.arity);
  writeWords(writer, row.flags);
  writer.integer(command.firstKey);
  writer.integer(command.lastKey);
  writer.integer(command.keyStep);
  writeWords(
    writer,
    command.categories.map((category) => `@${category}`),
  );
  writer.setHeader(row.tips?.length ?? 0);
  for (const tip of row.tips ?? []) writer.text(tip);
  const specs = row.keys ?? [];
  writer.setHeader(specs.length);
  for (const spec of specs) writeKeySpec(writer, spec);
  if (command.subcommands.size === 0) writer.setHeader(0);
  else writer.arrayHeader(command.subcommands.size);
  for (const subcommand of command.subcommands.values()) writeInfo(writer, subcommand);
}

function writeWords(writer: RespWriter, words: readonly string[]): void {
  writer.setHeader(words.length);
  for (const word of words) writer.simple(word);
}

function writeKeySpec(
  writer: RespWriter,
  { flags, first, keyword, last, step, limit = 0, locate }: KeySpec,
): void {
  const isUnknown = locate !== undefined && keyword === undefined;
  writer.mapHeader(3);
  writer.text("flags");
  writeWords(writer, flags);
  writer.text("begin_search");
  if (isUnknown) writeSearch(writer, "unknown", {});
  else if (keyword === undefined) writeSearch(writer, "index", { index: first });
  else writeSearch(writer, "keyword", { keyword, startfrom: first });
  writer.text("find_keys");
  if (isUnknown) writeSearch(writer, "unknown", {});
  else if (last === "counted") writeSearch(writer, "keynum", { keynumidx: 0, firstkey: 1, keystep: step });
  else writeSearch(writer, "range", { lastkey: last, keystep: step, limit });
}

function writeSearch(
  writer: RespWriter,
  type: string,
  spec: Readonly<Record<string, number | string>>,
): void {
  writer.mapHeader(2);
  writeText(writer, "type", type);
  writer.text("spec");
  const entries = Object.entries(spec);
  writer.mapHeader(entries.length);
  for (const [name, value] of entries) {
    if (typeof value === "number") writeNumber(writer, name, value);
    else writeText(writer, name, value);
  }
}

function writeDoc(writer: RespWriter, { name, row, subcommands }: Command): void {
  const syntax = parseSyntax(row.syntax ?? "", row.keys?.length);
  writer.text(name);
  writer.mapHeader(2 + (syntax.length > 0 ? 1 : 0) + (subcommands.size > 0 ? 1 : 0));
  writeText(writer, "summary", row.summary);
  writeText(writer, "group", row.group);
  if (syntax.length > 0) {
    writer.text("arguments");
    writeArguments(writer, syntax);
  }
  if (subcommands.size > 0) {
    writer.text("subcommands");
    writer.mapHeader(subcommands.size);
    for (const subcommand of subcommands.values()) writeDoc(writer, subcommand);
  }
}

function writeArguments(writer: RespWriter, syntax: readonly Argument[]): void {
  writer.arrayHeader(syntax.length);
  for (const argument of syntax) {
    const {
      name,
      type,
      keySpec,
      token,
      isOptional = false,
      isMultiple = false,
      repeatsToken = false,
    } = argument;
    const hasFlags = isOptional || isMultiple;
    const fields = [keySpec !== undefined, token !== undefined, hasFlags, argument.arguments !== undefined];
    writer.mapHeader(2 + fields.filter(Boolean).length);
    writeText(writer, "name", name);
    writeText(writer, "type", type);
    if (keySpec !== undefined) writeNumber(writer, "key_spec_index", keySpec);
    if (token !== undefined) writeText(writer, "token", token);
    if (hasFlags) {
      writer.text("flags");
      writeWords(writer, [
        ...(isOptional ? ["optional"] : []),
        ...(isMultiple ? ["multiple"] : []),
        ...(repeatsToken ? ["multiple_token"] : []),
      ]);
    }
    if (argument.arguments !== undefined) {
      writer.text("arguments");
      writeArguments(writer, argument.arguments);
    }
  }
}

function writeText(writer: RespWriter, name: string, value: string): void {
  writer.text(name);
  writer.text(value);
}

function writeNumber(writer: RespWriter, name: string, value: number): void {
  writer.text(name);
  writer.integer(value);
}
