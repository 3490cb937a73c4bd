import { readFileSync } from "node:fs";
import { extname } from "node:path";
import type { Subprocess } from "bun";
import { assert } from "../../src/lib/assert.ts";
import { within } from "./eventually.ts";
import { laneTimeouts } from "./lanes.ts";
import { commandOf } from "./programs.ts";

/** How many lines of a node's output are kept. */
const OUTPUT_LINES_MAX = 5000;
/** The unit of processor time in /proc. */
const TICKS_PER_SECOND = 100;

/** How a process ended. */
export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/**
 * A node as a real process. No other process stands in between, so signals reach the node itself.
 * It stops when this process ends for any reason.
 */
export class NodeProcess {
  readonly id: string;
  readonly port: number;
  readonly #arguments: readonly string[];
  readonly #wrapper: readonly string[];
  readonly #output: string[] = [];
  #process: Subprocess<"pipe", "pipe", "pipe"> | undefined;
  #startedAtMs = 0;
  #paused = false;

  /**
   * `args` are the node's flags without `--id` and `--port`. They override the timeouts of the lane.
   * `wrapper` is a command that replaces itself with the node's.
   */
  constructor(id: string, port: number, args: readonly string[], wrapper: readonly string[] = []) {
    this.id = id;
    this.port = port;
    this.#wrapper = wrapper;
    this.#arguments = [
      "--id",
      id,
      "--port",
      String(port),
      "--stop-with-stdin",
      ...laneTimeouts().flags,
      ...args,
    ];
  }

  /** The address of the node. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** The value of `--data`. */
  get dataDirectory(): string {
    return this.#arguments[this.#arguments.indexOf("--data") + 1]!;
  }

  /** The value of `--http-port`. */
  get httpPort(): number {
    return Number(this.#arguments[this.#arguments.indexOf("--http-port") + 1]);
  }

  /** The id of the running process. */
  get pid(): number {
    assert(this.#process !== undefined, `${this.id} is running`);
    return this.#process.pid;
  }

  get isRunning(): boolean {
    return this.#process !== undefined;
  }

  /** Whether the process runs and is not paused. */
  get isAlive(): boolean {
    return this.isRunning && !this.#paused;
  }

  /** The last start of the process, on the clock of `performance.now()`. */
  get startedAtMs(): number {
    return this.#startedAtMs;
  }

  /** The last lines of the node's output, since its first start. */
  get lines(): readonly string[] {
    return this.#output;
  }

  /**
   * Starts the process and waits until it serves. If it ends before that, rejects with its output. `main`:
   * another entry file, or an executable, whose name has no extension.
   */
  async start(main?: string): Promise<void> {
    assert(!this.isRunning, `${this.id} is not running yet`);
    this.#startedAtMs = performance.now();
    this.#note(`--- ${this.id} starts`);
    const program =
      main === undefined ? commandOf("node") : extname(main) ? [process.execPath, main] : [main];
    const child = Bun.spawn([...this.#wrapper, ...program, ...this.#arguments], {
      stdin: "pipe",
      stdout: "pipe",
      stderr: "pipe",
    });
    this.#process = child;
    this.#paused = false;
    const { promise: serves, resolve } = Promise.withResolvers<"serves">();
    const outputRead = Promise.all([
      this.#read(child.stdout, (line) => {
        if (/\bserves on\b/.test(line)) resolve("serves");
      }),
      this.#read(child.stderr, () => undefined),
    ]);
    child.exited.then(() => {
      this.#note(`--- ${this.id} ended: ${child.signalCode ?? `exit code ${child.exitCode}`}`);
      if (this.#process === child) this.#process = undefined;
    });
    const first = await within(`${this.id} serves`, Promise.race([serves, child.exited]));
    if (first !== "serves") {
      await outputRead;
      throw new Error(
        `${this.id} ended with exit code ${child.exitCode} before it served:\n${this.#output.join("\n")}`,
      );
    }
  }

  /** Ends the process with a signal and waits until it is gone. Does nothing if it is not running. */
  async kill(signal: "SIGKILL" | "SIGTERM" | "SIGINT" = "SIGKILL"): Promise<Exit> {
    const child = this.#process;
    if (child === undefined) return { code: null, signal: null };
    child.kill(signal);
    await within(`${this.id} is gone after ${signal}`, child.exited);
    if (this.#process === child) this.#process = undefined;
    return { code: child.exitCode, signal: child.signalCode as NodeJS.Signals | null };
  }

  /** Freezes the process. Its connections stay open, but nothing answers. */
  pause(): void {
    process.kill(this.pid, "SIGSTOP");
    this.#paused = true;
  }

  /** Resumes a frozen process. */
  resume(): void {
    process.kill(this.pid, "SIGCONT");
    this.#paused = false;
  }

  /** The resident memory of the process in bytes. Linux only. */
  residentBytes(): number {
    return 1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))![1]);
  }

  /** The processor time of the process in seconds. Linux only. */
  cpuSeconds(): number {
    return cpuSecondsOf(this.pid);
  }

  async #read(stream: ReadableStream<Uint8Array>, onLine: (line: string) => void): Promise<void> {
    let rest = "";
    const decoder = new TextDecoder();
    for await (const chunk of stream) {
      const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) {
        this.#note(line);
        onLine(line);
      }
    }
    if (rest !== "") this.#note(rest);
  }

  #note(line: string): void {
    this.#output.push(line);
    if (this.#output.length > OUTPUT_LINES_MAX) this.#output.shift();
  }
}

/** The processor time that process `pid` has used, in seconds. Linux only. */
function cpuSecondsOf(pid: number): number {
  // After the name, which may contain blanks, follow the state and ten numbers, then the user and system
  // time.
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)!.split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}
