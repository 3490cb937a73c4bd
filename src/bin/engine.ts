/** `flotilla engine`: the commands of the engine. */
import { writeBlocking } from "../cli/blocking-write.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { systemClock } from "../env/system-clock.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { runEngineCommand } from "../node/command-line/engine-command.ts";

/** Output is written in parts of about this many characters. */
const BUFFERED_MAX = 64 * 1024;

let buffered = "";

const exitCode = await runEngineCommand(process.argv.slice(2), {
  name: commandPrefix("engine", process.env),
  fs: bunFileSystem(),
  clock: systemClock(),
  isTerminal: process.stderr.isTTY === true,
  writeOut: (text) => {
    buffered += text;
    if (buffered.length > BUFFERED_MAX) flush();
  },
  writeError: (text) => {
    flush();
    write(2, text);
  },
});
flush();
process.exit(exitCode);

function flush(): void {
  write(1, buffered);
  buffered = "";
}

/** A closed pipe ends the process. */
function write(descriptor: number, text: string): void {
  if (!writeBlocking(descriptor, text)) process.exit(0);
}
