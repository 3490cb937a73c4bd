import type { Command } from "commander";
import { newCommand } from "../node/command-line/command-line.ts";
import { DEFAULT_PORT } from "../settings/config.ts";

const NOTES = `
The cluster runs until you leave the prompt, and the demo then deletes its data.
If SIGKILL ends the demo, delete flotilla-demo-* in your temporary directory.
If standard input is a script, the demo opens no web console, and it ends after
the last line of the script.

The web console uses the first node's port + 9999, or the next free port. The
demo listens on loopback only, so a container needs the host's network. The
cluster can grow to seven nodes. The commands load and add, and the node name
leader, work only while the user default keeps its permissions.
`;

/** The options of `flotilla demo`. `name`: the command as users type it. */
export function demoCommand(name: string): Command {
  return newCommand(name, "Runs a cluster of three nodes, with a web console and a prompt to try it.", NOTES)
    .option("--serve", "print the URL of the web console, and run without a prompt until a signal arrives")
    .option("--port <port>", `port of the first node (default: ${DEFAULT_PORT}, or a free one)`)
    .option("--sample-data", "load sample keys (the default, unless standard input is a script)")
    .option("--no-sample-data", "start with an empty store")
    .option("--json", "print each reply of the prompt as one line of JSON");
}
