/**
 * How a Redis command is declared. The server checks, orders and documents a command by its row in the
 * command table. A command has one of three forms: it executes on a transaction (`execute`), translates to
 * native requests (`translate`), or serves the connection (`run`, which the server's rows add).
 * `docs/internals/adding-a-feature.md` explains how to add one.
 */

import type { Transaction } from "../data/transaction.ts";
import type { KeyUse } from "../security/permissions.ts";
import { type Arguments, hasArity, optionName } from "./arguments.ts";
import type { Environment } from "./environment.ts";
import { wrongArity } from "./errors.ts";
import type { KeySpec } from "./key-specs.ts";
import { findKeys, isMovable, useOf } from "./key-specs.ts";
import type { Reply } from "./reply.ts";
import type { Translate } from "./translation.ts";
import { quotedArgument } from "./without-secrets.ts";

export interface CommandRow {
  /** In lower case. */
  readonly name: string;
  /** For an alias, the name of the original command. ACL rules for the original also apply to the alias. */
  readonly aliasOf?: string;
  /** The command reveals keys or values of every keyspace, so a user needs access to all keyspaces. */
  readonly revealsAllKeyspaces?: true;
  /** The command can affect any key, so a user needs read and write access to all keys. */
  readonly needsAllKeys?: true;
  /** The number of arguments, including the command's name. `-n` means at least n. */
  readonly arity: number;
  /**
   * Redis' command flags. `write` and `readonly` also decide how a connection orders the command.
   */
  readonly flags: readonly CommandFlag[];
  /** The positions of the keys among the arguments. Omitted for a command without keys. */
  readonly keys?: readonly KeySpec[];
  /**
   * Returns the permission that a user needs for the keys, if it depends on the arguments. For example, SET
   * also needs read access if it has the option GET.
   */
  readonly keyUse?: (args: Arguments) => KeyUse;
  /**
   * The command changes how the connection works, or uses a whole database. It runs alone whatever its flags,
   * and MULTI cannot postpone it to the end of a block.
   */
  readonly isBarrier?: true;
  /** The command may read keys that its arguments do not name, as SORT does with BY. */
  readonly hasUnnamedKeys?: true;
  /** The command sends a message to subscribers. */
  readonly publishes?: true;
  /**
   * Set for a write that also reads keys, such as COPY. In a leaderless keyspace, the command then waits for
   * its connection's earlier writes of those keys, as a read does.
   */
  readonly alsoReads?: true;
  /**
   * The command's category in Redis' documentation, such as `hash`, or `flotilla` for a command that Redis
   * does not have. `command-table.ts` supplies the default.
   */
  readonly group?: string;
  /**
   * The ACL categories. Omit `read`, `write`, `fast` and `slow`, which are derived from `flags`.
   * `command-table.ts` supplies the default.
   */
  readonly categories?: readonly CommandCategory[];
  /**
   * Redis' command tips. Cluster clients learn from them how to split a command, and how to merge the
   * replies.
   */
  readonly tips?: readonly string[];
  /** One sentence for COMMAND DOCS and HELP. */
  readonly summary: string;
  /**
   * How the command differs from Redis, for `docs/reference/redis-commands.md`. Each item has complete
   * sentences in Markdown. After a change of a row, run `bun run reference`.
   */
  readonly differences?: readonly string[];
  /**
   * Set for a command that Flotilla knows and always refuses: the error reply. Use a function of `refusal.ts`
   * to set it. Such a row needs no other function, because the connection sends this error.
   */
  readonly refusal?: string;
  /** The command replies OK and does nothing. */
  readonly hasNoEffect?: true;
  /** The arguments after the command's name, in the notation of `syntax.ts`: `key [EX seconds:integer]`. */
  readonly syntax?: string;
  readonly subcommands?: readonly CommandRow[];
  /** Executes the command atomically, in the group of its keys. */
  readonly execute?: Execute;
  /**
   * Translates the command to requests of the binary protocol, which also work in leaderless keyspaces and
   * across groups. A command that also has `execute` is translated only if its keyspace cannot hold
   * collections.
   */
  readonly translate?: Translate;
  /** Runs instead of `translate` for options that the binary protocol lacks, such as IFEQ of SET. */
  readonly variant?: Variant;
  /**
   * Returns whether the command may block with these arguments. For example, XREAD blocks only with BLOCK.
   */
  readonly mayBlock?: (args: Arguments) => boolean;
  /**
   * The command is a blocking pop, which stores a receipt in a keyspace with redelivery. If it takes
   * anything, its reply is an array that begins with the key.
   */
  readonly storesReceipt?: true;
  /**
   * Locates the elements among the arguments, so that their pages can be fetched from the disk together.
   * `HSET key f v f v` returns `[2, 2]`: the first element is at index 2, and each has 2 arguments.
   */
  readonly elements?: (args: Arguments) => readonly [first: number, width: number];
  /**
   * Returns whether the command replaces its keys without looking them up, as a plain SET does. The keys are
   * then not fetched from the disk in advance.
   */
  readonly overwrites?: (args: Arguments) => boolean;
  /** The command counts as a use of its keys for eviction, although it reads no value. */
  readonly touchesKeys?: true;
  /** The command may be split into one command per shard, as MGET may. `translate` implies this. */
  readonly isDivisible?: true;
  /** Beyond the limits of a step, the command runs as separate requests instead of failing. */
  readonly runsInParts?: true;
  /** Inside a MULTI block, the command runs at once instead of being queued. */
  readonly runsInTransaction?: true;
  /**
   * Whether MULTI can queue the command with these arguments; by default it can. `database` is the name of
   * the connection's keyspace.
   */
  readonly allowsMulti?: (args: Arguments, database: string) => boolean;
}

/**
 * A second implementation of a command, for certain options such as IFEQ of SET. If `matches` accepts the
 * arguments, the variant's `execute` runs instead of the command's `translate`.
 */
export interface Variant {
  readonly execute: Execute;
  readonly matches: (args: Arguments) => boolean;
}

/**
 * Executes a command. It must write exactly one reply, or throw `CommandError` before changing any data. The
 * caller has already checked arity, sizes and permissions. The transaction may keep `args` without copying.
 */
export type Execute = (
  transaction: Transaction,
  args: Arguments,
  reply: Reply,
  environment: Environment,
  // biome-ignore lint/suspicious/noConfusingVoidType: most commands return nothing
) => Resumable | void;

/**
 * The result of a command that can pause, such as LPOS: a generator that yields after each element. A long
 * read pauses at a `yield` while other clients are served, and continues on a snapshot. Other commands run to
 * their end. A command must not throw `CommandError` after it has yielded.
 */
export type Resumable = Generator<void, void>;

export type CommandFlag =
  | "admin"
  | "allow_busy"
  | "blocking"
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
  "json",
  "bloom",
  "cuckoo",
  "cms",
  "topk",
  "tdigest",
  "timeseries",
  "search",
] as const;
export type CommandCategory = (typeof CATEGORIES)[number];

/**
 * What a command uses, which decides how its connection keeps it in order:
 *
 * - `readKeys`, `writeKeys` and `updateKeys` (both) use the keys that they name, and can share a request.
 * - `publish` waits for the earlier commands, because its message may announce their writes.
 * - `none` uses no data, `readAll` reads any key, and `barrier` stands for `CommandRow.isBarrier`.
 */
export type Access = "none" | "publish" | "readKeys" | "writeKeys" | "updateKeys" | "readAll" | "barrier";

/** A command as the server uses it: its declaration (`row`), and the properties derived from that. */
export interface Command {
  readonly row: CommandRow & { readonly group: string };
  /**
   * The key positions, as Redis' COMMAND reports them: MSET has `firstKey` 1, `lastKey` -1 (the last
   * argument) and `keyStep` 2. All three are 0 if no key has a fixed position, as in EVAL. `keysIn` finds
   * every key.
   */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /** The full name. For a subcommand, it includes the parent command, as in `client|id`. */
  readonly name: string;
  readonly arity: number;
  readonly access: Access;
  readonly categories: readonly CommandCategory[];
  readonly usedKeys: readonly { readonly spec: KeySpec; readonly use: KeyUse }[];
  /** Whether the command can have more than one key. If not, its only key, if any, is at `firstKey`. */
  readonly hasSeveralKeys: boolean;
  /**
   * Whether the command may be split into one command per shard, as MGET may. Its keys then need not stay in
   * one group. Inside MULTI or a script, no command is split.
   */
  readonly isDivisible: boolean;
  readonly isRead: boolean;
  /** Whether the command has the flag `write`, or runs a script that may write. */
  readonly isWrite: boolean;
  /** Whether the command runs a script, which may use keys that it does not declare. */
  readonly isScript: boolean;
  readonly isBlocking: boolean;
  /** Whether the command has `execute` or `translate`. Only such commands can run in MULTI or a script. */
  readonly isTransactional: boolean;
  readonly isScriptable: boolean;
  /** Whether the command has the flag `denyoom`, so a full keyspace refuses it. */
  readonly mayAddData: boolean;
  readonly touchesKeys: boolean;
  readonly execute: Execute | undefined;
  readonly translate: Translate | undefined;
  /** The subcommands, by name in upper case. */
  readonly subcommands: ReadonlyMap<string, this>;
  /** A second implementation, which runs instead when certain options are given, such as IFEQ of SET. */
  readonly variant: this | undefined;
}

export function defineCommand(row: Command["row"], name: string): Omit<Command, "subcommands" | "variant"> {
  const { keys = [], flags, execute, translate } = row;
  const fixed = keys.filter((spec) => !isMovable(spec));
  const { first = 0, last = 0 } = fixed.at(-1) ?? {};
  const isRead = flags.includes("readonly");
  const isScript = row.group === "scripting" && keys.length > 0;
  const isTransactional = execute !== undefined || translate !== undefined;
  return {
    row,
    name,
    arity: row.arity,
    firstKey: fixed[0]?.first ?? 0,
    lastKey: Number(last) + (Number(last) < 0 ? 0 : first),
    keyStep: fixed[0]?.step ?? 0,
    access: accessOf(row, keys.length > 0),
    categories: categoriesOf(row),
    usedKeys: keys
      .filter((spec) => !spec.flags.includes("not_key"))
      .map((spec) => ({ spec, use: useOf(spec) })),
    hasSeveralKeys: keys.length > 1 || keys.some((spec) => spec.last !== 0 || isMovable(spec)),
    isDivisible: translate !== undefined || row.isDivisible === true,
    isRead,
    isWrite: flags.includes("write") || (isScript && !isRead),
    isScript,
    isBlocking: flags.includes("blocking"),
    isTransactional,
    mayAddData: flags.includes("denyoom"),
    isScriptable: isTransactional && !flags.includes("noscript"),
    touchesKeys: row.touchesKeys === true,
    execute,
    translate,
  };
}

export function keysIn({ row }: Command, args: Arguments): readonly Uint8Array[] {
  const keys: Uint8Array[] = [];
  for (const spec of row.keys ?? []) findKeys(spec, args, keys);
  return keys;
}

/**
 * Whether the command only overwrites, deletes or asks about the keys of `spec`, as a plain SET, DEL and
 * EXISTS do. The coordinator need not fetch the values of such keys in advance.
 */
export function ignoresValues({ row, isDivisible }: Command, spec: KeySpec, args: Arguments): boolean {
  const use = row.keyUse?.(args) ?? useOf(spec);
  if (use === "read" || use === "both") return false;
  return isDivisible || spec.flags[0] === "OW" || spec.flags[0] === "RM";
}

/** Whether the command is PUBLISH, or runs a script that may call it. */
export function mayPublish({ access, isScript, isWrite }: Command): boolean {
  return access === "publish" || (isScript && isWrite);
}

/** Returns the subcommand or variant that `args` select, or else `command` itself. */
export function commandIn<Found extends Command>(command: Found, args: Arguments): Found {
  if (command.variant !== undefined) return command.row.variant!.matches(args) ? command.variant : command;
  if (command.subcommands.size === 0 || args.length === 1) return command;
  const subcommand = command.subcommands.get(optionName(args[1]!));
  return subcommand !== undefined && hasArity(args, subcommand.arity) ? subcommand : command;
}

function accessOf({ isBarrier, publishes, alsoReads, flags }: CommandRow, hasKeys: boolean): Access {
  if (isBarrier) return "barrier";
  if (publishes) return "publish";
  if (flags.includes("write")) return alsoReads ? "updateKeys" : "writeKeys";
  if (flags.includes("readonly")) return hasKeys ? "readKeys" : "readAll";
  return "none";
}

function categoriesOf({ flags, categories }: CommandRow): readonly CommandCategory[] {
  const all = new Set(categories);
  if (flags.includes("write")) all.add("write");
  // As in Redis, EVAL_RO is not in the category `read`.
  if (flags.includes("readonly") && !all.has("scripting")) all.add("read");
  if (flags.includes("pubsub")) all.add("pubsub");
  if (flags.includes("admin")) all.add("admin").add("dangerous");
  all.add(flags.includes("fast") ? "fast" : "slow");
  return CATEGORIES.filter((category) => all.has(category));
}

/** Returns the error reply for an unknown subcommand, or for one with the wrong number of arguments. */
export function subcommandError(
  { name, subcommands }: Pick<Command, "name" | "subcommands">,
  args: Arguments,
): string | undefined {
  if (subcommands.size === 0 || args.length === 1) return undefined;
  const subcommand = subcommands.get(optionName(args[1]!));
  if (subcommand !== undefined) {
    return hasArity(args, subcommand.arity) ? undefined : wrongArity(subcommand.name);
  }
  if (optionName(args[1]!) === "HELP") return args.length === 2 ? undefined : wrongArity(`${name}|help`);
  return `ERR unknown subcommand '${quotedArgument(args, 1)}'. Try ${name.toUpperCase()} HELP.`;
}

/** Defines a command that only nodes send. ACL rules treat it as the public command that `row.name` names. */
export function internalCommand(row: CommandRow): Command {
  return {
    ...defineCommand({ ...row, group: "generic", flags: [...row.flags, "noscript"] }, row.name),
    subcommands: new Map(),
    variant: undefined,
  };
}
