import type { Subprocess } from "bun";
import { eventually, within } from "./eventually.ts";

/** A process as a shell sees it: its output so far, its signals, and its exit code. */
export class CommandProcess {
  readonly process: Subprocess<"pipe", "pipe", "pipe">;
  out = "";
  err = "";
  readonly #read: Promise<unknown>;

  constructor(command: readonly string[], directory: string) {
    this.process = Bun.spawn([...command], {
      cwd: directory,
      stdin: "pipe",
      stdout: "pipe",
      stderr: "pipe",
    });
    const { stdout, stderr } = this.process;
    this.#read = Promise.all([
      gather(stdout, (text) => {
        this.out += text;
      }),
      gather(stderr, (text) => {
        this.err += text;
      }),
    ]);
  }

  async says(pattern: RegExp): Promise<void> {
    const isSaid = (): boolean => pattern.test(this.out + this.err);
    await eventually("a line of output", isSaid).catch((cause) => {
      throw new Error(`the process did not print ${pattern}, but: ${this.out}${this.err}`, { cause });
    });
  }

  /** The exit code, after all output was read. */
  async exitCode(): Promise<number | null> {
    await within(`end of the process, which printed: ${this.out}${this.err}`, this.process.exited);
    await this.#read;
    return this.process.exitCode;
  }

  async kill(): Promise<void> {
    if (this.process.exitCode === null && this.process.signalCode === null) this.process.kill("SIGKILL");
    await this.process.exited;
  }
}

async function gather(stream: ReadableStream<Uint8Array>, onText: (text: string) => void): Promise<void> {
  const decoder = new TextDecoder();
  for await (const chunk of stream) onText(decoder.decode(chunk, { stream: true }));
}
