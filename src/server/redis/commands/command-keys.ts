/** COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS. */

import { type Arguments, hasArity, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { CommandError } from "../../../redis/errors.ts";
import { findKeys, type KeySpec } from "../../../redis/key-specs.ts";
import type { CommandRow } from "./server-command.ts";

type FindCommand = (name: Uint8Array) => Command | undefined;

interface UsedKey {
  readonly key: Uint8Array;
  readonly flags: readonly string[];
}

export function keyCommands(find: FindCommand): readonly CommandRow[] {
  return [false, true].map((withFlags) => ({
    name: withFlags ? "getkeysandflags" : "getkeys",
    arity: -3,
    flags: ["loading", "stale"],
    summary: `Returns the keys among the arguments of a command${withFlags ? ", and how it uses each" : ""}.`,
    syntax: "command [arg ...]",
    answer: (_server, args, writer) => {
      const keys = usedKeys(find, args.slice(2));
      if (typeof keys === "string") throw new CommandError(keys);
      writer.arrayHeader(keys.length);
      for (const { key, flags } of keys) {
        if (withFlags) writer.arrayHeader(2);
        writer.bulk(key);
        if (!withFlags) continue;
        writer.setHeader(flags.length);
        for (const flag of flags) writer.simple(flag);
      }
    },
  }));
}

/** The keys of the command in `args`, or the error reply. */
function usedKeys(find: FindCommand, args: Arguments): readonly UsedKey[] | string {
  let command = find(args[0]!);
  if (command !== undefined && command.subcommands.size > 0 && args.length > 1)
    command = command.subcommands.get(optionName(args[1]!));
  if (command === undefined) return "ERR Invalid command specified";
  const { row, arity } = command;
  if (row.keys === undefined) return "ERR The command has no key arguments";
  if (!hasArity(args, arity)) return "ERR Invalid number of arguments specified for command";
  return row.keys.flatMap((spec) => {
    const flags = flagsOf(spec, row.keyUse?.(args));
    return findKeys(spec, args).map((key) => ({ key, flags }));
  });
}

/** `use`: what the arguments do with the key, if that varies. */
function flagsOf({ flags }: KeySpec, use: string | undefined): readonly string[] {
  if (!flags.includes("variable_flags")) return flags;
  if (use === "read") return ["RO", "access"];
  if (use === "write") return flags.includes("delete") ? ["RM", "delete"] : ["OW", "update"];
  return flags.filter((flag) => flag !== "variable_flags");
}
