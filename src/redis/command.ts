/**
 * How a Redis command is declared. One row has all that the server knows of a command: it checks and orders commands by it, and
 * answers COMMAND from it. To add a command, add a row to its family's list in `commands/`, and its replies to
 * `test/support/server/redis-cases.ts`. It also needs a sample in `test/generated/command-samples.ts`.
 */
import type { KeyUse } from "../security/permissions.ts";
import type { CommandContext } from "../server/redis/context.ts";
import type { Evaluate, LeaderCommand } from "../server/redis/key-access.ts";
import {
  type Arguments,
  hasArity,
  type KeyPositions,
  lastKeyIn,
  optionName,
  parseCount,
  shownText,
} from "./arguments.ts";
import { NOT_AN_INTEGER, wrongArity } from "./errors.ts";

/** A row of the command table. */
export interface CommandRow {
  /** In lower case. */
  readonly name: string;
  /** The command of which this is another name. ACL rules about that command apply to this one too. */
  readonly aliasOf?: string;
  /** Reveals keys or values of every keyspace, so a user needs access to all keyspaces. */
  readonly revealsAllKeyspaces?: true;
  /** Number of arguments with the name; `-n` is at least n. */
  readonly arity: number;
  /** `write` and `readonly` also decide what the command has to wait for; see `Access`. */
  readonly flags: readonly CommandFlag[];
  /** Where keys stand among the arguments. Without it the command has no keys. */
  readonly keys?: readonly KeySpec[];
  /** What a user needs for the keys, where it depends on the other arguments. */
  readonly keyUse?: (args: Arguments) => KeyUse;
  /**
   * Waits until all earlier commands are answered, and later ones wait for it: it changes how the connection works, or reads
   * keys that it does not name.
   */
  readonly isBarrier?: true;
  /** Waits until all earlier writes are done, whatever their keys. */
  readonly followsWrites?: true;
  /** Flagged `write`, but with some arguments it only reads, or reads and then sends a write. */
  readonly alsoReads?: true;
  /** Group in Redis' documentation; `flotilla` for commands that Redis does not have. */
  readonly group: string;
  /** ACL categories, without those that follow from the flags: `read`, `write`, `fast`, `slow`. */
  readonly categories?: readonly CommandCategory[];
  /** Redis' command tips. Cluster clients learn from them how to split a command, and how to merge the replies. */
  readonly tips?: readonly string[];
  /** One sentence for COMMAND DOCS and HELP. */
  readonly summary: string;
  /** What stands behind the name, in the notation of `syntax.ts`: `key [EX seconds:integer]`. */
  readonly syntax?: string;
  readonly subcommands?: readonly CommandRow[];
  /** Answers the command. May be left out if there are subcommands; then it is called without arguments only. */
  readonly run?: RunCommand;
  /**
   * The second argument is the number of keys, which follow it. What the command does to them, as in `KeySpec`.
   */
  readonly countsKeys?: readonly string[];
  /** Instead of `run`: the leader of the keys runs the command next to them, as one step. */
  readonly evaluate?: Evaluate;
  /** Is run at once inside of MULTI, where other commands wait for EXEC. */
  readonly runsInTransaction?: true;
  /** It has no keys, and may be part of a transaction or a script nevertheless. */
  readonly isCallable?: true;
}

/** Answers a command under `slot`, now or later, exactly once. The number of arguments was checked. */
export type RunCommand = (context: CommandContext, args: Arguments, slot: number) => void | Promise<void>;

export type CommandFlag =
  | "admin"
  | "allow_busy"
  | "denyoom"
  | "fast"
  | "loading"
  | "movablekeys"
  | "no_async_loading"
  | "no_auth"
  | "no_mandatory_keys"
  | "no_multi"
  | "noscript"
  | "pubsub"
  | "readonly"
  | "skip_monitor"
  | "skip_slowlog"
  | "stale"
  | "write";

/** In the order in which Redis lists them. */
export const CATEGORIES = [
  "keyspace",
  "read",
  "write",
  "set",
  "sortedset",
  "list",
  "hash",
  "string",
  "bitmap",
  "hyperloglog",
  "geo",
  "stream",
  "pubsub",
  "admin",
  "fast",
  "slow",
  "blocking",
  "dangerous",
  "connection",
  "transaction",
  "scripting",
] as const;
export type CommandCategory = (typeof CATEGORIES)[number];

/** A range of keys among the arguments, and what the command does to them. */
export interface KeySpec {
  /** Index of the first key; the command's name has index 0. */
  readonly first: number;
  /** The last key, counted from the first; a negative number counts from the end, -1 is the last argument. */
  readonly last: number;
  readonly step: number;
  /** Redis 7's words: `RO`, `RW`, `OW` or `RM`, then `access`, `update`, `insert` or `delete`. */
  readonly flags: readonly string[];
}

/** What a user needs for the keys of a `KeySpec`. */
export interface UsedKeys extends Pick<KeySpec, "first" | "last" | "step"> {
  readonly use: KeyUse;
}

/** Redis looks at the second word of a key's flags: whether the client learns its value, and whether it changes it. */
export function useOf(flags: readonly string[]): KeyUse {
  const reads = flags.includes("access");
  const writes = flags.includes("update") || flags.includes("insert") || flags.includes("delete");
  if (reads && writes) return "both";
  if (reads) return "read";
  return writes ? "write" : "some";
}

function usedKeysOf({ keys = [] }: CommandRow): readonly UsedKeys[] {
  return keys
    .filter(({ flags }) => !flags.includes("not_key"))
    .map(({ first, last, step, flags }) => ({ first, last, step, use: useOf(flags) }));
}

/** One key at `index`. */
export function keyAt(index: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: 0, step: 1, flags };
}

/** A key at every `step`th argument. */
export function keysFrom(index: number, step: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: -1, step, flags };
}

/**
 * What a command does to data, and so which earlier commands of its connection it waits for. Redis handles the commands of a
 * connection one by one, and clients rely on it: a GET after a SET of the same key returns the new value. Here several
 * commands are in flight at once. So a read waits for writes of its keys, and a write for reads of its keys. `updateKeys` may do
 * either and waits for both. `readAll` may read any key, `none` touches no data. `afterWrites` tells others of earlier writes, and waits
 * for all of them. A `barrier` waits for all earlier commands, and
 * all later ones wait for it.
 *
 * Writes of one key may be in flight together: the store executes them in the order in which it got them.
 */
export type Access = "none" | "afterWrites" | "readKeys" | "writeKeys" | "updateKeys" | "readAll" | "barrier";

/** A row, and what follows from it. */
export interface Command extends KeyPositions, LeaderCommand {
  readonly row: CommandRow;
  /** A subcommand's includes its container: `client|id`. */
  readonly name: string;
  readonly arity: number;
  readonly access: Access;
  readonly categories: readonly CommandCategory[];
  readonly usedKeys: readonly UsedKeys[];
  /** By name in upper case. */
  readonly subcommands: ReadonlyMap<string, Command>;
  readonly run: RunCommand;
}

/** `container`: the name of the command that `row` is a subcommand of. */
export function defineCommand(row: CommandRow, container?: string): Command {
  const name = container === undefined ? row.name : `${container}|${row.name}`;
  const subcommands = new Map(
    row.subcommands?.map((sub) => [sub.name.toUpperCase(), defineCommand(sub, name)] as const),
  );
  const first = row.keys?.[0];
  const last = row.keys?.at(-1);
  const firstKey = first?.first ?? 0;
  const lastKey = last === undefined ? 0 : last.last < 0 ? last.last : last.first + last.last;
  const command: Command = {
    row,
    name,
    arity: row.arity,
    firstKey,
    lastKey,
    keyStep: first?.step ?? 0,
    access: accessOf(row, firstKey > 0),
    isRead: row.flags.includes("readonly"),
    categories: categoriesOf(row),
    usedKeys: usedKeysOf(row),
    subcommands,
    evaluate: row.evaluate,
    run: subcommands.size > 0 ? dispatch(name, subcommands, row.run) : (row.run ?? callLeader),
  };
  return command;

  function callLeader(context: CommandContext, args: Arguments, slot: number): void {
    context.call(command, args, slot);
  }
}

/** The keys of a command that counts them, or the error if their number is wrong. */
export function countedKeys(args: Arguments): readonly Uint8Array[] | string {
  const count = parseCount(args[2]!);
  if (count === undefined) return NOT_AN_INTEGER;
  if (count > args.length - 3) return "ERR Number of keys can't be greater than number of args";
  return count < 0 ? "ERR Number of keys can't be negative" : args.slice(3, 3 + count);
}

/** All keys among the arguments. */
export function keysIn(command: Command, args: Arguments): readonly Uint8Array[] {
  if (command.row.countsKeys !== undefined) {
    const keys = countedKeys(args);
    return typeof keys === "string" ? [] : keys;
  }
  if (command.firstKey === 0) return [];
  const keys: Uint8Array[] = [];
  const last = lastKeyIn(args, command);
  for (let i = command.firstKey; i <= last; i += command.keyStep) keys.push(args[i]!);
  return keys;
}

/** The subcommand that `args` are valid for, or else the command itself. */
export function commandIn(command: Command, args: Arguments): Command {
  if (command.subcommands.size === 0 || args.length === 1) return command;
  const subcommand = command.subcommands.get(optionName(args[1]!));
  return subcommand !== undefined && hasArity(args, subcommand.arity) ? subcommand : command;
}

function accessOf({ isBarrier, followsWrites, alsoReads, flags }: CommandRow, hasKeys: boolean): Access {
  if (isBarrier) return "barrier";
  if (followsWrites) return "afterWrites";
  if (flags.includes("write")) return alsoReads ? "updateKeys" : "writeKeys";
  if (flags.includes("readonly")) return hasKeys ? "readKeys" : "readAll";
  return "none";
}

function categoriesOf({ flags, categories }: CommandRow): readonly CommandCategory[] {
  const all = new Set(categories);
  if (flags.includes("write")) all.add("write");
  // As in Redis, EVAL_RO is no command that reads.
  if (flags.includes("readonly") && !all.has("scripting")) all.add("read");
  if (flags.includes("pubsub")) all.add("pubsub");
  if (flags.includes("admin")) all.add("admin").add("dangerous");
  all.add(flags.includes("fast") ? "fast" : "slow");
  return CATEGORIES.filter((category) => all.has(category));
}

/** Runs the subcommand that the first argument names. `runAlone` answers the command without arguments. */
function dispatch(
  name: string,
  subcommands: ReadonlyMap<string, Command>,
  runAlone: RunCommand | undefined,
): RunCommand {
  return (context, args, slot) => {
    if (args.length === 1) return runAlone?.(context, args, slot);
    const error = subcommandError({ name, subcommands }, args);
    if (error !== undefined) context.error(slot, error);
    else if (isHelp(args)) writeHelp(context, slot, name, subcommands);
    else return subcommands.get(optionName(args[1]!))!.run(context, args, slot);
  };
}

const isHelp = (args: Arguments): boolean => args.length === 2 && optionName(args[1]!) === "HELP";

/** The error for a subcommand that does not exist, or has a wrong number of arguments. */
export function subcommandError(
  { name, subcommands }: Pick<Command, "name" | "subcommands">,
  args: Arguments,
): string | undefined {
  if (subcommands.size === 0 || args.length === 1) return undefined;
  const subcommand = subcommands.get(optionName(args[1]!));
  if (subcommand !== undefined) {
    return hasArity(args, subcommand.arity) ? undefined : wrongArity(subcommand.name);
  }
  return isHelp(args)
    ? undefined
    : `ERR unknown subcommand '${shownText(args[1]!)}'. Try ${name.toUpperCase()} HELP.`;
}

function writeHelp(
  context: CommandContext,
  slot: number,
  name: string,
  subcommands: ReadonlyMap<string, Command>,
): void {
  const writer = context.begin(slot);
  writer.arrayHeader(1 + subcommands.size * 2);
  writer.simple(`${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`);
  for (const [subcommand, { row }] of subcommands) {
    writer.simple(subcommand);
    writer.simple(`    ${row.summary}`);
  }
  context.end(slot);
}
