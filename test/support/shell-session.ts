/** Runs the `console` examples of a page as a reader would: one command after the other, in one shell. */
import type { Subprocess } from "bun";
import { eventually } from "./eventually.ts";

const END = "<end of the command>\n";
const ANY_LINES = "(?:.*\n)*?";

/** A line after `$ `, and the lines that the page shows below it. */
export interface ShownCommand {
  readonly command: string;
  readonly output: string;
}

export function commandsOf(block: string): ShownCommand[] {
  return block
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const [command, ...output] = part.trimEnd().split("\n");
      return { command: command!, output: output.join("\n") };
    });
}

/**
 * Whether a command has printed what the page shows. `...` stands for any lines if it is alone on its line,
 * and otherwise for a part of one line. The widths of gaps never count. If the output `varies`, each word
 * with a digit stands for any such word, and further lines may come between and after those shown.
 */
export function isShown(actual: string, shown: string, varies: boolean): boolean {
  const linesOf = (text: string): string[] =>
    (varies ? text.replaceAll(/\w*\d\w*(\.\d\w*)?/g, "0") : text)
      .split("\n")
      .map((line) => line.trim().replaceAll(/ +/g, " "))
      .filter(Boolean);
  const pattern = linesOf(shown).map((line) => {
    if (line === "...") return ANY_LINES;
    return `${line.split("...").map(RegExp.escape).join(".*")}\n${varies ? ANY_LINES : ""}`;
  });
  const lines = linesOf(actual).map((line) => `${line}\n`);
  return new RegExp(`^${pattern.join("")}$`).test(lines.join(""));
}

export class ShellSession implements AsyncDisposable {
  readonly #shell: Subprocess<"pipe", "pipe", "inherit">;
  #output = "";

  constructor(directory: string, env: Readonly<Record<string, string>>) {
    this.#shell = Bun.spawn(["bash"], { cwd: directory, env, stdin: "pipe", detached: true });
    this.#shell.stdin.write("exec 2>&1\n");
    void this.#read();
  }

  /** Resolves to the standard output and standard error of the command. */
  async run(command: string): Promise<string> {
    this.#shell.stdin.write(`{ ${command}\n} < /dev/null; echo '${END.trim()}'\n`);
    await this.#shell.stdin.flush();
    await eventually(command, () => this.#output.includes(END));
    const [output, rest] = this.#output.split(END);
    this.#output = rest!;
    return output!;
  }

  /** Kills the shell's process group, which includes its background jobs. */
  async [Symbol.asyncDispose](): Promise<void> {
    process.kill(-this.#shell.pid, "SIGKILL");
    await this.#shell.exited;
  }

  async #read(): Promise<void> {
    for await (const text of this.#shell.stdout.pipeThrough(new TextDecoderStream())) this.#output += text;
  }
}
