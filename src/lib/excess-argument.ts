import type { Command } from "commander";

/** The first word that had no place, after Commander has reported too many arguments without naming one. */
export function excessArgument(program: Command): string {
  const command = program.commands.find(({ args }) => args.length > 0) ?? program;
  return command.args[command.registeredArguments.length]!;
}
