/** `bun run cli`: one command, one answer, one exit code. */

import { createInterface } from "node:readline";
import { askSecret } from "../cli/ask-secret.ts";
import { runOnce } from "../cli/cli.ts";
import { lookOf } from "../cli/terminal.ts";
import { connect } from "../client/client.ts";

const output: Uint8Array[] = [];
let isReaderGone = false;

/**
 * Writes the output to the process's stream. `Bun.write` would start again with the first byte when a slow
 * pipe takes only a part, if the program has checked before whether the output is a terminal (Bun 1.4).
 */
function flush(): Promise<void> {
  const bytes = Buffer.concat(output.splice(0));
  if (bytes.length === 0) return Promise.resolve();
  return new Promise((resolve) => {
    process.stdout.write(bytes, (error) => {
      // The reader of the output is gone (`| head`).
      if (error) isReaderGone = true;
      resolve();
    });
  });
}

process.stdout.on("error", () => undefined);

/** Asks on the terminal. If it is closed without an answer, the answer is empty. */
function ask(question: string): Promise<string> {
  return new Promise((resolve) => {
    const terminal = createInterface({ input: process.stdin, output: process.stderr });
    terminal.once("close", () => resolve(""));
    terminal.question(question, (answer) => {
      resolve(answer);
      terminal.close();
    });
  });
}

const code = await runOnce(process.argv.slice(2), {
  variables: process.env,
  look: lookOf(process.stdout),
  connect,
  jobHost: async () => (await import("./job-host.ts")).jobHost(),
  readInput: () => Bun.stdin.bytes(),
  writeOut: (bytes) => void output.push(bytes),
  flush,
  wait: (ms) => (isReaderGone ? process.exit(0) : Bun.sleep(ms)),
  writeError: (text) => void process.stderr.write(text),
  askSecret: process.stdin.isTTY === true && process.stderr.isTTY === true ? askSecret : undefined,
  ask: process.stdin.isTTY === true && process.stderr.isTTY === true ? ask : undefined,
});
await flush();
// A half-open connection to a dead host would keep the process running.
process.exit(code);
