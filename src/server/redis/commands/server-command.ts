/** Commands as a connection sees them: each has a `run`, which serves the connection, sends native requests, or calls a group's leader. */
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import {
  type Command as BaseCommand,
  type CommandRow as BaseRow,
  defineCommand,
  subcommandError,
} from "../../../redis/command.ts";
import { sendForSeveralKeys } from "../connection/plan.ts";
import type { CommandContext } from "../context.ts";
import { callLeader, sendTranslation } from "../databases/database-scope.ts";

/** Replies under `position`, now or later, exactly once. The command has passed the checks of `admission.ts`. */
export type RunCommand = (context: CommandContext, args: Arguments, position: number) => void | Promise<void>;

export interface CommandRow extends BaseRow {
  /** Serves the connection outside of MULTI. For a row with subcommands, it handles the command without arguments. */
  readonly run?: RunCommand;
  readonly subcommands?: readonly CommandRow[];
}

export interface Command extends BaseCommand {
  readonly row: CommandRow;
  readonly run: RunCommand;
  /** Whether the command can be a step of a pipeline for the group of its keys. */
  readonly isBatchable: boolean;
}

/** `container`: the name of the command that `row` is a subcommand of. */
export function defineServerCommand(row: CommandRow, container?: string): Command {
  const { run, translate } = row;
  const name = container === undefined ? row.name : `${container}|${row.name}`;
  const subcommands = new Map(
    row.subcommands?.map((sub) => [sub.name.toUpperCase(), defineServerCommand(sub, name)] as const),
  );
  const send: RunCommand = (context, args, position) => {
    const hasCollections =
      row.execute !== undefined && context.server.sendsPipelines && context.database?.mode !== "quorum";
    if (translate === undefined || hasCollections) callLeader(context, command, args, position);
    else if (command.hasSeveralKeys || (command.isWrite && row.keys === undefined))
      sendForSeveralKeys(context, command, args, position);
    else sendTranslation(context, translate, args, position);
  };
  const command: Command = {
    ...defineCommand(row, name),
    row,
    subcommands,
    isBatchable: run === undefined && row.keys !== undefined,
    run:
      subcommands.size > 0
        ? (context, args, position) => runSubcommand(context, command, args, position)
        : (run ?? send),
  };
  return command;
}

function runSubcommand(
  context: CommandContext,
  command: Command,
  args: Arguments,
  position: number,
): void | Promise<void> {
  if (args.length === 1) return command.row.run?.(context, args, position);
  const error = subcommandError(command, args);
  if (error !== undefined) return context.error(position, error);
  const subcommand = command.subcommands.get(optionName(args[1]!));
  return subcommand === undefined
    ? writeHelp(context, command, position)
    : subcommand.run(context, args, position);
}

function writeHelp(context: CommandContext, { name, subcommands }: Command, position: number): void {
  const writer = context.begin(position);
  writer.arrayHeader(1 + subcommands.size * 2);
  writer.simple(`${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`);
  for (const [subcommand, { row }] of subcommands) {
    writer.simple(subcommand);
    writer.simple(`    ${row.summary}`);
  }
  context.end(position);
}
