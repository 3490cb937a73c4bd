/**
 * Turns the words of a line into an action, help, or an error message. The REPL and `bun run cli` share this
 * parser (Commander), so they accept the same commands and suggest the same corrections.
 *
 * Commander parses strings, but keys are bytes. So each byte of a word becomes one character from U+0000 to
 * U+00FF. A quoted word starts with one more character, U+0100, so that `"--limit"` in quotes is a key and
 * not an option.
 */
import { Command as CommanderCommand, CommanderError, Option } from "commander";
import { version } from "../../package.json";
import { assert } from "../lib/assert.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { excessArgument } from "../lib/excess-argument.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { mayHoldSecret } from "../lib/secret-words.ts";
import { type Action, type Command, type JobAction, type Options, UsageError } from "./command.ts";
import { COMMAND_GROUPS } from "./commands.ts";
import { addConnectionOptions, type ConnectionSettings } from "./connection-options.ts";
import { commandPosition, PROGRAMS } from "./programs.ts";
import { findCommand } from "./prompt-commands.ts";
import type { Word } from "./quoting.ts";
import { isRedisCommand, REDIS_COMMAND_NAMES } from "./redis/command-names.ts";

export type ParsedLine =
  | ({ readonly kind: "action"; readonly settings: Settings } & Plan)
  /** Help or the version. */
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "usage"; readonly message: string };

interface Plan {
  readonly command: Command<Action | JobAction>;
  readonly args: readonly Uint8Array[];
  readonly options: Options;
  readonly action: Action | JobAction;
}

/** The options of `bun run cli` itself, which each command accepts too. The REPL has none of them. */
export interface Settings extends ConnectionSettings {
  readonly json?: boolean;
  readonly raw?: boolean;
}

const QUOTED = "\u0100";

const cliNotes = (name: string): string => `
Exit codes:
  0  done
  1  a negative result (missing key, condition not met, shard without a leader),
     or the request failed
  2  the command line is wrong

Without --addr it asks FLOTILLA_ADDR, or else 127.0.0.1, ports 7001 to 7003.
Put -- before keys and values that begin with a dash: put -- -key -value

Examples:
  $ ${name} put greeting hello
  $ ${name} get greeting
  $ ${name} --addr 10.0.0.5:7001 --json scan user: --limit 10
  $ ${name} put photo - < photo.jpg`;

/**
 * Where a line comes from: a shell, with all commands of `flotilla` or only those on a cluster (`bun run
 * cli`), or the prompt.
 */
export type Surface = "flotilla" | "cli" | "repl";

/** Parses the words of a line. `name`: what the shell command begins with. */
export function parseLine(words: readonly Word[], surface: Surface, name = "flotilla"): ParsedLine {
  let output = "";
  let planned: Plan | undefined;
  const program = newProgram(surface, name, (plan) => {
    planned = plan;
  });
  const write = (text: string): void => {
    output += text;
  };
  for (const command of [program, ...program.commands]) {
    command.exitOverride().configureOutput({ writeOut: write, writeErr: () => undefined });
  }
  if (words.length === 0) return { kind: "usage", message: program.helpInformation().trimEnd() };
  const args = withLowerCaseNames(withRedisCommand(words.map(toArgument)));
  try {
    program.parse(args, { from: "user" });
  } catch (error) {
    const typed = args[commandPosition(args)] ?? "";
    // The prompt tries the Redis command by itself.
    const hasTwin = surface !== "repl" && findCommand(typed) !== undefined && isRedisCommand(typed);
    const hasOptions = args.slice(commandPosition(args)).some((word) => word.startsWith("--"));
    const twin = hasTwin && !hasOptions ? ` For the Redis command, type redis ${typed} ...` : "";
    if (error instanceof UsageError) return { kind: "usage", message: escapeControls(error.message) + twin };
    if (!(error instanceof CommanderError)) throw error;
    if (error.code === "commander.helpDisplayed" && !asksForHelp(args, surface)) {
      return { kind: "usage", message: MISPLACED_HELP };
    }
    if (error.exitCode === 0) return { kind: "text", text: output.replace(/^Usage: +/, "Usage: ").trimEnd() };
    if (error.code === "commander.help") {
      // No command, or help on an unknown one: parsing that as a command suggests a correction.
      const help = args.indexOf("help");
      return parseLine(help < 0 ? [] : words.slice(help + 1), surface, name);
    }
    if (error.code === "commander.excessArguments")
      return { kind: "usage", message: excessMessage(program, typed, args) + twin };
    const shown = error.code === "commander.unknownCommand" ? withRedisSuggestions(program, error) : error;
    return { kind: "usage", message: usageMessage(shown, surface) };
  }
  assert(planned !== undefined, "commander neither ran a command nor reported an error");
  return { kind: "action", ...planned, settings: settingsOf(program.opts()) };
}

/**
 * Commander suggests only its own commands, and only in an error. So this adds Redis' names, and parses the
 * unknown one again.
 */
function withRedisSuggestions(program: CommanderCommand, error: CommanderError): CommanderError {
  const typed = program.args[0]!;
  for (const name of REDIS_COMMAND_NAMES) if (findCommand(name) === undefined) program.command(name);
  try {
    program.parse(["--", typed], { from: "user" });
  } catch (repeated) {
    if (repeated instanceof CommanderError) return repeated;
    throw repeated;
  }
  return error;
}

const MISPLACED_HELP =
  "the help option takes no other arguments. Name a host with --addr, and put -- before keys and values that begin with a dash.";

/**
 * `-h` may also be meant as the host option of redis-cli, or as a value. A write must not exit with 0 then.
 */
function asksForHelp(args: readonly string[], surface: Surface): boolean {
  if (surface !== "repl" && args.includes("--help")) return true;
  const [name = "", ...rest] = args.slice(commandPosition(args));
  const actions = findCommand(name)?.arguments[0]?.choices ?? [];
  return ["-h", "--help"].includes(args.at(-1)!) && rest.slice(0, -1).every((word) => actions.includes(word));
}

/**
 * Rewrites `lrange k 0 -1` to `redis lrange k 0 "-1"`, and `help lrange` to `redis help lrange`. Redis
 * commands have no short options, and many of their arguments begin with a dash.
 */
function withRedisCommand(args: readonly string[]): readonly string[] {
  const at = commandPosition(args);
  const before = args.slice(0, at);
  const [name = "", ...rest] = args.slice(at);
  const isRedisOnly = (word = ""): boolean => findCommand(word) === undefined && isRedisCommand(word);
  const isPrefix = (word = ""): boolean => word.toLowerCase() === "redis";
  if (name.toLowerCase() === "help") {
    if (isPrefix(rest[0]) && isRedisCommand(rest[1] ?? ""))
      return [...before, "redis", "help", ...rest.slice(1)];
    const isGroup = rest[0]?.startsWith("@") === true;
    return isGroup || isRedisOnly(rest[0]) ? [...before, "redis", "help", ...rest] : args;
  }
  if (!isPrefix(name) && !isRedisOnly(name)) return args;
  const words = isPrefix(name) ? rest : [name, ...rest];
  return [
    ...before,
    "redis",
    ...words.map((word, i) => (i > 0 && /^-[^-]/.test(word) ? QUOTED + word : word)),
  ];
}

/** Commands and their actions are case-insensitive, as in Redis. */
function withLowerCaseNames(args: readonly string[]): readonly string[] {
  const at = commandPosition(args);
  const command = findCommand(args[at] ?? "");
  const hasAction = command?.name === "help" || command?.arguments[0]?.choices !== undefined;
  return args.map((word, index) => {
    const isName = index === at || (hasAction && index === at + 1);
    return isName && /^[a-z-]+$/i.test(word) ? word.toLowerCase() : word;
  });
}

function newProgram(surface: Surface, name: string, planned: (plan: Plan) => void): CommanderCommand {
  const program = new CommanderCommand(surface !== "repl" ? name : " ");
  if (surface !== "repl") {
    program
      .description("Flotilla: a distributed key-value store. Runs a cluster, or one command on it.")
      .version(version, "--version", "print the version");
    addGlobalOptions(program)
      .helpOption("-h, --help", "print this help")
      .addHelpText("after", cliNotes(name));
    if (surface === "flotilla") addPrograms(program);
  } else {
    program.usage("<command> [arguments]").helpOption(false);
  }
  program.commandsGroup("Help:").helpCommand("help [command]", "print this list, or help on a command");
  program.configureHelp({ subcommandTerm: termOf });
  for (const { heading, commands } of COMMAND_GROUPS) {
    for (const command of commands) {
      addCommand(program, command, surface, planned)
        .helpGroup(`${heading}:`)
        .helpOption("-h, --help", "print this help");
    }
  }
  return program;
}

/** The options that every command on a cluster accepts in a shell. */
export function addGlobalOptions(command: CommanderCommand): CommanderCommand {
  return addConnectionOptions(command)
    .option("--json", 'print JSON, with binary data as {"base64": "..."}')
    .option("--raw", "print keys and values as plain bytes");
}

/** The commands that are programs of their own: here only for help and for suggestions. */
function addPrograms(program: CommanderCommand): void {
  for (const { name, arguments: args = "", summary } of PROGRAMS) {
    program.command(`${name} ${args}`.trimEnd()).description(summary).helpGroup("Running:").helpOption(false);
  }
}

/**
 * A command in the list of commands: its options are left to its own help, so that each line fits 80 columns.
 */
function termOf(command: CommanderCommand): string {
  const args = command.registeredArguments.map((argument) => {
    const name = argument.variadic ? `${argument.name()}...` : argument.name();
    return argument.required ? `<${name}>` : `[${name}]`;
  });
  return [[command.name(), ...command.aliases()].join("|"), ...args].join(" ");
}

function addCommand(
  program: CommanderCommand,
  command: Plan["command"],
  surface: Surface,
  planned: (plan: Plan) => void,
): CommanderCommand {
  const added = program.command(command.name).description(command.summary);
  if (command.alias !== undefined) added.alias(command.alias);
  for (const { syntax, summary } of command.arguments) added.argument(syntax, summary);
  for (const { flags, summary, cliOnly, isRepeatable } of command.options) {
    if (surface === "repl" && cliOnly === true) continue;
    // `--no-x` is an option of its own, `noX`, so that a command can refuse it together with `--x`.
    const option = Object.assign(new Option(flags, summary), { negate: false });
    if (isRepeatable) option.argParser((value, earlier: string[] = []) => [...earlier, value]);
    else if (option.required) {
      option.argParser((value, earlier) => {
        if (earlier === undefined) return value;
        throw new UsageError(`${option.long} is given twice, and takes only one value.`);
      });
    }
    added.addOption(option);
  }
  if (command.details !== undefined) added.addHelpText("after", `\n${command.details.join("\n")}`);
  added.addHelpText("after", `\nExamples:\n${command.examples.map((example) => `  ${example}`).join("\n")}`);
  const shared = command.alias ?? command.name;
  if (surface === "repl" && isRedisCommand(shared))
    added.addHelpText("after", `\nFor the Redis command ${shared.toUpperCase()}, see help redis ${shared}.`);
  added.action((...args: unknown[]) => {
    // After the declared arguments, Commander passes the options and itself.
    const values = args.slice(0, command.arguments.length).flat() as (string | undefined)[];
    const given = values.filter((value) => value !== undefined).map(toBytes);
    const options = optionBytes(added.opts());
    planned({ command, args: given, options, action: command.plan(given, options) });
  });
  return added;
}

function settingsOf(options: Record<string, string | true>): Settings {
  return Object.fromEntries(
    Object.entries(options).map(([name, value]) => [name, value === true ? true : fromUtf8(toBytes(value))]),
  );
}

function optionBytes(options: Record<string, string | string[] | true>): Options {
  return Object.fromEntries(
    Object.entries(options).map(([name, value]) => [
      name,
      value === true || (Array.isArray(value) ? value.map(toBytes) : toBytes(value)),
    ]),
  );
}

function excessMessage(program: CommanderCommand, typed: string, args: readonly string[]): string {
  const name = findCommand(typed)?.name ?? typed;
  const word = escapeControls(fromUtf8(toBytes(excessArgument(program))));
  // The word may be the rest of a password in a URL, or a password that was typed after the user's name.
  const mayBeSecret = mayHoldSecret(args.join(" ")) || args.some((arg) => arg.startsWith("--user"));
  const detail = mayBeSecret ? "" : `: unexpected "${word}"`;
  return `too many arguments for '${name}'${detail}. Put quotes around a value with spaces. See help ${name}.`;
}

function usageMessage(error: CommanderError, surface: Surface): string {
  const text = fromUtf8(toBytes(error.message.replace(/^error: /, ""))).replaceAll("\n", " ");
  const help = surface !== "repl" ? "--help" : "help";
  const dash =
    error.code === "commander.unknownOption" ? " Put -- before keys and values that begin with a dash." : "";
  return `${escapeControls(text).replace(/\.$/, "")}.${dash} See ${help}.`;
}

const toArgument = ({ bytes, quoted }: Word): string =>
  (quoted ? QUOTED : "") + Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");

function toBytes(argument: string): Uint8Array {
  return new Uint8Array(Buffer.from(argument.replaceAll(QUOTED, ""), "latin1"));
}

/** A word from the shell, which has processed quotes and escapes already. */
export const shellWord = (text: string): Word => ({ bytes: utf8(text), quoted: false });
