/** Which commands a user may run. It is asked for each command: of a connection, of a transaction and of a script. */
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../../redis/arguments.ts";
import { type Command, keysIn, type UsedKeys, useOf } from "../../redis/command.ts";
import { scriptOf } from "../../redis/lua/script.ts";
import type { KeyUse, Permissions } from "../../security/permissions.ts";
import type { Denial } from "../access.ts";

/** What a user lacks for a command; `undefined`: nothing. */
export type Missing = Pick<Denial, "reason" | "object">;

/** `command`: the subcommand if the arguments name one. */
export function missingFor(permissions: Permissions, command: Command, args: Arguments): Missing | undefined {
  if (permissions.isUnlimited) return undefined;
  const { name, row, usedKeys } = command;
  if (!permissions.mayRun(name, args[1])) return { reason: "command", object: name };
  if (row.revealsAllKeyspaces && !permissions.hasAllKeyspaces) return { reason: "keyspace", object: "*" };
  for (const used of usedKeys) {
    const found = missingKey(permissions, used, row.keyUse?.(args) ?? used.use, args);
    if (found !== undefined) return { reason: "key", object: fromUtf8(found) };
  }
  if (row.countsKeys !== undefined) {
    const use = useOf(row.countsKeys);
    const found = keysIn(command, args).find((key) => !permissions.mayUseKey(key, use));
    if (found !== undefined) return { reason: "key", object: fromUtf8(found) };
  }
  if (row.group !== "pubsub") return undefined;
  const channel = missingChannel(permissions, name, args);
  return channel === undefined ? undefined : { reason: "channel", object: fromUtf8(channel) };
}

/**
 * The same for a command that runs beside its keys, on their leader. A script comes with its text there, also if the client had only the
 * hash of a script that others have loaded.
 */
export function missingOnLeader(
  permissions: Permissions,
  command: Command,
  args: Arguments,
): Missing | undefined {
  const missing = missingFor(permissions, command, args);
  const isScript = missing?.reason === "command" && command.row.countsKeys !== undefined;
  if (!isScript || args.length < 2) return missing;
  const sha = utf8(scriptOf(args[1]!).sha);
  return permissions.mayRun(command.name.replace("eval", "evalsha"), sha) ? undefined : missing;
}

/** In the words of Redis. */
export function errorOf({ reason, object }: Missing, user: string): string {
  if (reason === "command") return `NOPERM User ${user} has no permissions to run the '${object}' command`;
  if (reason === "keyspace") return `NOPERM User ${user} needs access to all keyspaces to run this command`;
  return `NOPERM No permissions to access a ${reason}`;
}

function missingKey(
  permissions: Permissions,
  { first, last, step }: UsedKeys,
  use: KeyUse,
  args: Arguments,
): Uint8Array | undefined {
  const end = last < 0 ? args.length + last : first + last;
  for (let i = first; i <= end; i += step) {
    if (!permissions.mayUseKey(args[i]!, use)) return args[i];
  }
  return undefined;
}

const CHANNEL_COMMANDS: Readonly<Record<string, "all" | "patterns" | "first">> = {
  subscribe: "all",
  ssubscribe: "all",
  psubscribe: "patterns",
  publish: "first",
  spublish: "first",
};

function missingChannel(permissions: Permissions, name: string, args: Arguments): Uint8Array | undefined {
  const which = CHANNEL_COMMANDS[name];
  if (which === undefined) return undefined;
  const channels = which === "first" ? args.slice(1, 2) : args.slice(1);
  return channels.find((channel) => !permissions.mayUseChannel(channel, which === "patterns"));
}
