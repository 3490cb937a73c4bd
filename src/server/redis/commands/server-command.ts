/**
 * Commands as a connection sees them. `../connection/plan.ts` chooses the function of a row that serves a
 * call of the command.
 */

import type { Step } from "../../../../protocol/client/call-codec.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import {
  type Command as BaseCommand,
  type CommandRow as BaseRow,
  type CommandCategory,
  defineCommand,
  subcommandError,
} from "../../../redis/command.ts";
import { CommandError } from "../../../redis/errors.ts";
import type { Script } from "../../../redis/lua/script.ts";
import type { Reply } from "../../../redis/reply.ts";
import type { WriteReply } from "../../../redis/translation.ts";
import type { CommandContext, ServerContext } from "../context.ts";

/**
 * Replies under `position` exactly once, now or later, or throws `CommandError`. The command has passed the
 * checks of `admission.ts`.
 */
export type RunCommand = (context: CommandContext, args: Arguments, position: number) => void | Promise<void>;

/**
 * Writes a reply from what the node knows now, and changes nothing. It may throw `CommandError` before it
 * writes.
 */
export type Answer = (server: ServerContext, args: Arguments, reply: Reply) => void;

export interface CommandRow extends BaseRow {
  /**
   * Serves the connection outside of MULTI. For a row with subcommands, it handles the command without
   * arguments.
   */
  readonly run?: RunCommand;
  /**
   * Serves scripts, on the node that executes them. It also serves the connection if the row has no `run`.
   */
  readonly answer?: Answer;
  /**
   * For a command whose step is not its arguments. Returns the step, or the reply if there is nothing to
   * send, or throws `CommandError`. Adds the scripts that the step names by hash to `scripts`.
   */
  readonly prepare?: (context: CommandContext, scripts: Script[]) => Step | WriteReply;
  readonly subcommands?: readonly CommandRow[];
}

export interface Command extends BaseCommand {
  readonly row: CommandRow & { readonly group: string };
  readonly run: RunCommand | undefined;
  readonly prepare: CommandRow["prepare"];
}

/**
 * `group` and `categories` apply to the rows and subcommands that state none. As in Redis, a command that
 * only contains subcommands has no category.
 */
export function defineCommands(
  group: string,
  categories: readonly CommandCategory[],
  rows: readonly CommandRow[],
  prefix = "",
): readonly Command[] {
  return rows.map((stated) => {
    const isContainer = stated.subcommands !== undefined && stated.run === undefined;
    const row = { group, categories: isContainer ? [] : categories, ...stated };
    const parts = defineCommands(row.group, categories, row.subcommands ?? [], `${row.name}|`);
    const subcommands = new Map(parts.map((part) => [part.row.name.toUpperCase(), part]));
    const run: RunCommand | undefined =
      subcommands.size > 0 ? (...call) => runContainer(command, ...call) : runOf(row);
    const command: Command = {
      ...defineCommand(row, prefix + row.name),
      row,
      subcommands,
      variant: defineCommands(group, categories, variantRows(row), prefix)[0],
      run,
      prepare: row.prepare,
    };
    return command;
  });
}

/** The function with which the connection itself serves a command, if there is one. */
export function runOf({ run, answer, refusal, execute, translate }: CommandRow): RunCommand | undefined {
  // MOVE and OBJECT FREQ check their arguments or their key first, as Redis does, and then refuse.
  const refuse: RunCommand | undefined =
    refusal !== undefined && execute === undefined && translate === undefined
      ? (context, _args, position) => context.error(position, refusal)
      : undefined;
  return run ?? (answer && runAnswer(answer)) ?? refuse;
}

function runAnswer(answer: Answer): RunCommand {
  return (context, args, position) => {
    answer(context.server, args, context.begin(position));
    context.end(position);
  };
}

function variantRows({ variant, translate: _, ...row }: CommandRow): readonly CommandRow[] {
  return variant === undefined ? [] : [{ ...row, execute: variant.execute }];
}

/** Runs a command with subcommands whose arguments name none of them. */
function runContainer(
  command: Command,
  context: CommandContext,
  args: Arguments,
  position: number,
): void | Promise<void> {
  if (args.length === 1) return command.row.run?.(context, args, position);
  const error = subcommandError(command, args);
  if (error !== undefined) throw new CommandError(error);
  const { name, subcommands } = command;
  const writer = context.begin(position);
  writer.arrayHeader(1 + subcommands.size * 2);
  writer.simple(`${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`);
  for (const [subcommand, { row }] of subcommands) {
    writer.simple(subcommand);
    writer.simple(`    ${row.summary}`);
  }
  context.end(position);
}
