/** Runs the commands of the manual in a shell on a terminal. */
import { commandOf } from "./programs.ts";

export const PASSWORD = "a long password";
const PROGRAM = `flotilla() { exec ${commandOf("flotilla").join(" ")} "$@"; }`;

export interface Running extends AsyncDisposable {
  shown(): string;
  type(keys: string): void;
  /** The exit code, and what the terminal has shown. */
  readonly ended: Promise<{ readonly code: number; readonly shown: string }>;
}

/** Types the password whenever it is asked for, and `answer` after any other question. */
export function onTerminal(script: string, cwd: string, answer: string): Running {
  return spawnOnTerminal(["bash", "-c", `${PROGRAM}\n${script}`], cwd, answer);
}

export function spawnOnTerminal(command: string[], cwd: string, answer: string): Running {
  let shown = "";
  let answered = 0;
  const closed = Promise.withResolvers<void>();
  const child = Bun.spawn(command, {
    cwd,
    env: { PATH: process.env.PATH, HOME: cwd },
    terminal: {
      cols: 200,
      data(terminal, bytes) {
        shown += Buffer.from(bytes).toString();
        const questions = shown.match(/password of \w+: |again: |\(y\/N\) /g) ?? [];
        for (; answered < questions.length; answered++)
          terminal.write(`${questions[answered]!.includes("y/N") ? answer : PASSWORD}\r`);
      },
      exit: () => closed.resolve(),
    },
  });
  const ended = Promise.all([child.exited, closed.promise]).then(([code]) => {
    child.terminal!.close();
    // A line of progress ends with a carriage return, and is overwritten.
    return {
      code,
      shown: Bun.stripANSI(shown)
        .replaceAll(/\r+\n/g, "\n")
        .replaceAll(/^[^\n]*\r/gm, ""),
    };
  });
  return {
    ended,
    shown: () => shown,
    type: (keys) => void child.terminal!.write(keys),
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGKILL");
      await ended;
    },
  };
}
