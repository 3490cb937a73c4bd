/** `flotilla repl`: a prompt for the commands on a cluster. */

import { CommanderError } from "commander";
import { askSecret } from "../cli/ask-secret.ts";
import { UsageError } from "../cli/command.ts";
import { type ConnectionSettings, clientOptions } from "../cli/connection-options.ts";
import { checkNpmFlags } from "../cli/damaged-arguments.ts";
import { COMMAND_EXIT_CODES } from "../cli/exit-codes.ts";
import { replCommand } from "../cli/repl-options.ts";
import { runRepl } from "../cli/run-repl.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";

async function main(): Promise<number> {
  const settings = replCommand(commandPrefix("repl", process.env))
    .configureOutput({ outputError: (text, write) => write(withoutUrlPassword(text)) })
    .exitOverride()
    .parse()
    .opts<ConnectionSettings & { readonly json?: boolean; readonly redis?: boolean }>();
  checkNpmFlags(process.env);
  const options = await clientOptions(
    settings,
    process.env,
    process.stdin.isTTY === true ? askSecret : undefined,
  );
  return runRepl(options, settings.json === true, settings.keyspace, undefined, settings.redis);
}

try {
  process.exitCode = await main();
  // A cancelled command may still be connecting. All output has reached a terminal, but not always a pipe.
  if (process.stdin.isTTY === true) process.exit();
} catch (error) {
  if (error instanceof UsageError) process.stderr.write(`error: ${withoutUrlPassword(error.message)}\n`);
  else if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error instanceof CommanderError && error.exitCode === 0 ? 0 : COMMAND_EXIT_CODES.usage;
}
