/** `flotilla completion`: prints a script that completes the commands in a shell. */
import type { Command } from "commander";
import { addGlobalOptions } from "../cli/command-parser.ts";
import { completionScript, SHELLS } from "../cli/completion.ts";
import { replCommand } from "../cli/repl-options.ts";
import { clusterCommand } from "../demo/cluster-options.ts";
import { benchCommand } from "../load/options.ts";
import { newCommand } from "../node/command-line/command-line.ts";
import { engineCommand } from "../node/command-line/engine-command.ts";
import { nodeCommand } from "../node/command-line/node-arguments.ts";

const optionsOf = (command: Command) =>
  command.options.map(({ long, description }) => ({ word: long!, summary: description }));

const shell = SHELLS.find((name) => name === process.argv[2]);
if (shell === undefined) {
  const isHelp = process.argv[2] === "--help" || process.argv[2] === "-h";
  (isHelp ? process.stdout : process.stderr).write(
    `Usage: flotilla completion <shell>\n\nprint a script that completes commands and options: ${SHELLS.join(", ")}\n\n` +
      'Examples:\n  eval "$(flotilla completion bash)"\n  flotilla completion fish | source\n',
  );
  process.exitCode = isHelp ? 0 : 2;
} else {
  const globals = addGlobalOptions(newCommand("flotilla", "", ""));
  process.stdout.write(
    completionScript(shell, optionsOf(globals), {
      start: optionsOf(clusterCommand("start")),
      node: optionsOf(nodeCommand("node")),
      bench: optionsOf(benchCommand()),
      engine: engineCommand("engine").commands.flatMap(optionsOf),
      repl: optionsOf(replCommand("repl")),
    }),
  );
}
