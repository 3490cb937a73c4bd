/** The checks that every command passes: on a connection, in MULTI, in a pipeline and in a script. */

import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { remedyFor, type StepLimits } from "../../protocol/step-limits.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import type { Permissions } from "../security/permissions.ts";
import { type Arguments, hasArity } from "./arguments.ts";
import { type Command, commandIn, keysIn } from "./command.ts";
import { wrongArity } from "./errors.ts";
import { findKeys } from "./key-specs.ts";
import { mayBeLarge } from "./large-arguments.ts";

/** Returns the error reply if the number of arguments is wrong, or if an argument is too long. */
export function validate(
  command: Command,
  args: Arguments,
  stepLimits: () => StepLimits,
): string | undefined {
  if (!hasArity(args, command.arity)) return wrongArity(command.name);
  let longest = 0;
  for (let i = 1; i < args.length; i++) longest = Math.max(longest, args[i]!.length);
  if (longest <= KEY_BYTES_MAX) return undefined;
  const key = keysIn(commandIn(command, args), args).find(({ length }) => length > KEY_BYTES_MAX);
  if (key !== undefined) return `ERR a key has ${key.length} bytes, at most ${KEY_BYTES_MAX} are allowed`;
  if (longest <= VALUE_BYTES_MAX) return undefined;
  const limits = stepLimits();
  for (const [index, { length }] of args.entries()) {
    if (length <= VALUE_BYTES_MAX) continue;
    if (!mayBeLarge(command.name, index, args.length))
      return `ERR an argument has ${length} bytes, at most ${VALUE_BYTES_MAX} are allowed`;
    if (length > limits.bulkBytesMax)
      return `ERR an argument has ${length} bytes, at most ${limits.bulkBytesMax} are allowed${remedyFor(length, limits)}`;
  }
  return undefined;
}

/**
 * Whether MULTI may queue the command. `database` is the name of the connection's keyspace, "0" for the
 * default one.
 */
export function isAllowedInMulti(
  { row, isTransactional }: Command,
  args: Arguments,
  database: string,
): boolean {
  return isTransactional && (row.allowsMulti?.(args, database) ?? true);
}

export interface MissingPermission {
  readonly reason: "command" | "key" | "keyspace" | "channel";
  readonly object: string;
}

const ALL_KEYS: MissingPermission = { reason: "key", object: "*" };

/**
 * Returns the permission that the user lacks, or `undefined` if the user may run the command. If the
 * arguments name a subcommand, pass that as `command`.
 */
export function authorize(
  permissions: Permissions,
  command: Command,
  args: Arguments,
): MissingPermission | undefined {
  if (permissions.isUnlimited) return undefined;
  const { name, row, usedKeys } = command;
  if (!permissions.mayRun(name, args[1])) return { reason: "command", object: name };
  if (row.revealsAllKeyspaces && !permissions.hasAllKeyspaces) return { reason: "keyspace", object: "*" };
  if (row.needsAllKeys && !permissions.hasAllKeys) return ALL_KEYS;
  for (const used of usedKeys) {
    if (permissions.hasAllKeys) break;
    const use = row.keyUse?.(args) ?? used.use;
    for (const key of findKeys(used.spec, args)) {
      if (!permissions.mayUseKey(key, use)) return { reason: "key", object: fromUtf8(key) };
    }
  }
  const channel = row.group === "pubsub" ? deniedChannel(permissions, name, args) : undefined;
  return channel && { reason: "channel", object: fromUtf8(channel) };
}

export function permissionError(missing: MissingPermission, user: string): string {
  const { reason, object } = missing;
  if (missing === ALL_KEYS) return `NOPERM User ${user} needs access to all keys to run this command`;
  if (reason === "command") return `NOPERM User ${user} has no permissions to run the '${object}' command`;
  if (reason === "keyspace") return `NOPERM User ${user} needs access to all keyspaces to run this command`;
  return `NOPERM No permissions to access a ${reason}`;
}

const CHANNEL_COMMANDS: Readonly<Record<string, "all" | "patterns" | "first">> = {
  subscribe: "all",
  ssubscribe: "all",
  psubscribe: "patterns",
  publish: "first",
  spublish: "first",
};

function deniedChannel(permissions: Permissions, name: string, args: Arguments): Uint8Array | undefined {
  const which = CHANNEL_COMMANDS[name];
  if (which === undefined) return undefined;
  const channels = which === "first" ? args.slice(1, 2) : args.slice(1);
  return channels.find((channel) => !permissions.mayUseChannel(channel, which === "patterns"));
}
