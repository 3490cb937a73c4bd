import { Command } from "commander";
import { addConnectionOptions } from "./connection-options.ts";

/** The options of `flotilla repl`. `name`: the command as users type it. */
export function replCommand(name: string): Command {
  return addConnectionOptions(new Command(name))
    .description("Opens a prompt for commands on a Flotilla cluster.")
    .option("--json", "print each reply as one line of JSON")
    .option("--redis", "read lines and print replies as redis-cli does")
    .helpOption("-h, --help", "print this help");
}
