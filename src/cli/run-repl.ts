/** Connects a `Repl` with the terminal. Piped input is executed line by line. */

import { homedir } from "node:os";
import { join } from "node:path";
import { type ClientOptions, connect } from "../client/client.ts";
import { writeBlocking } from "./blocking-write.ts";
import { COMMAND_EXIT_CODES } from "./exit-codes.ts";
import { logIn } from "./password-file.ts";
import type { PromptExtension } from "./prompt-commands.ts";
import { Repl } from "./repl.ts";
import { scriptLines } from "./script-lines.ts";
import { lookOf } from "./terminal.ts";
import { TerminalPrompt } from "./terminal-prompt.ts";

/** Returns the exit code. */
export async function runRepl(
  options: ClientOptions,
  asJson: boolean,
  keyspace?: string,
  extension?: PromptExtension,
  isRedisMode = false,
): Promise<number> {
  const isTerminal = process.stdin.isTTY === true;
  let prompt: TerminalPrompt | undefined;
  // As in redis-cli, a slow reader stops the prompt. Messages then wait in the node, which limits them.
  const printTo = (stream: NodeJS.WriteStream & { fd: number }) => (text: string | Uint8Array) => {
    const line = typeof text === "string" ? `${text}\n` : Buffer.concat([text, Buffer.from("\n")]);
    const write = (): void => {
      if (!writeBlocking(stream.fd, line) && stream === process.stdout) repl.stopListening();
    };
    if (prompt === undefined) write();
    else prompt.aboveInput(write);
  };
  const repl = new Repl({
    address: options.addresses[0]!,
    look: lookOf(process.stdout),
    asJson,
    keyspace,
    extension,
    isRedisMode,
    connect: (login, address) => {
      const target = address === undefined ? options : { ...options, addresses: [address] };
      if (login === undefined) return logIn(connect, target);
      const { password, user, ...anonymous } = target;
      return connect({ ...anonymous, ...login });
    },
    nowMs: () => performance.now(),
    print: printTo(process.stdout),
    printError: printTo(process.stderr),
    ask: isTerminal ? (question) => prompt!.ask(question) : undefined,
    askSecret: isTerminal ? (question) => prompt!.askSecret(question) : undefined,
  });
  // The line editor writes to the stream, whose reader may end first (`| head`).
  process.stdout.on("error", () => undefined);
  try {
    if (keyspace !== undefined && !(await repl.connect())) return COMMAND_EXIT_CODES.failed;
    if (!isTerminal) return await execute(repl);
    await repl.connect();
    prompt = new TerminalPrompt(repl, join(homedir(), ".flotilla_history"));
    process.stdout.write("Type help for the commands, exit to leave.\n");
    await prompt.converse();
    await repl.finish(false);
    return 0;
  } finally {
    repl.close();
  }
}

/** Executes piped input. Returns exit code 1 if a line failed. */
async function execute(repl: Repl): Promise<number> {
  let code = 0;
  let lineNumber = 0;
  let isAtEnd = true;
  for await (const line of scriptLines(process.stdin)) {
    const result = await repl.run(line, ++lineNumber);
    if (result === "failed") code = COMMAND_EXIT_CODES.failed;
    const reason = result === "failed" ? repl.reasonToStop(line) : undefined;
    if (reason !== undefined)
      process.stderr.write(`stopped at line ${lineNumber}: later commands ${reason}\n`);
    isAtEnd = result !== "exit" && reason === undefined;
    if (!isAtEnd) break;
  }
  // After exit, it may still be open. A file has no such method.
  process.stdin.unref?.();
  return (await repl.finish(isAtEnd)) === "failed" ? COMMAND_EXIT_CODES.failed : code;
}
