import { createInterface } from "node:readline";
import { Writable } from "node:stream";

/**
 * Asks on the terminal without showing the answer. If it is closed without an answer, the answer is empty.
 */
export function askSecret(question: string): Promise<string> {
  return new Promise((resolve) => {
    const hidden = new Writable({ write: (_chunk, _encoding, done) => done() });
    const terminal = createInterface({ input: process.stdin, output: hidden, terminal: true });
    // The terminal no longer shows what is typed.
    process.stderr.write(question);
    terminal.once("close", () => resolve(""));
    terminal.once("line", (answer) => {
      process.stderr.write("\n");
      resolve(answer);
      terminal.close();
    });
  });
}
