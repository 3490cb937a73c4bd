import { constants, fstatSync, openSync, writeSync } from "node:fs";
import { utf8 } from "../lib/bytes.ts";
import type { LogFormat, LogLevel } from "./env.ts";
import { logLine } from "./log-line.ts";
import { writability } from "./system-calls.ts";
import { isJournal, withPriority } from "./systemd.ts";

/**
 * Writes bytes from `from` on, and returns how many were taken: 0 if the reader takes none now. Throws if
 * there is no reader.
 */
export type TakeBytes = (bytes: Uint8Array, from: number) => number;

interface Waiting {
  readonly bytes: Uint8Array;
  /** How many lines are lost if it can't be written. */
  readonly lines: number;
}

/** Lines wait for a slow reader up to this size; a pipe holds another 64 KiB. */
const WAITING_BYTES_MAX = 256 * 1024;
const RETRY_MS = 100;
/** How long the exit of the process may wait for a reader. */
const EXIT_WAIT_MS_MAX = 300;
/** A pipe or socket that is writable takes this much at once (`_POSIX_PIPE_BUF`). */
const PIECE_BYTES = 512;

/**
 * Writes whole lines to standard output or standard error, and never waits for the reader. A plain write to a
 * pipe that is not read, or to a terminal after Ctrl-S, would stop the whole process. When too many lines
 * wait, new ones are dropped, and their number is written as soon as the reader goes on.
 */
export class LineOutput {
  /** The format of the line that reports dropped lines. */
  format: LogFormat = "text";
  readonly #isJournal: boolean;
  readonly #open: () => TakeBytes;
  #take: TakeBytes | undefined;
  readonly #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** How much of the first waiting line is written. */
  #written = 0;
  #dropped = 0;
  #retry: NodeJS.Timeout | undefined;
  #writesAtExit = false;

  /** `open` replaces the real output in tests. */
  constructor(descriptor: 1 | 2, open: () => TakeBytes = () => nonBlocking(descriptor)) {
    this.#isJournal = isJournal(descriptor);
    this.#open = open;
  }

  /** `line` ends with a line feed. In systemd's journal, `level` becomes its priority. */
  write(line: string, level?: LogLevel): void {
    const isBehind = this.#waiting.length > 0 && this.#dropped > 0;
    if (isBehind || this.#waitingBytes >= WAITING_BYTES_MAX) {
      this.#dropped++;
      return;
    }
    this.#reportDropped();
    this.#add(line, 1, level);
    if (this.#retry === undefined) this.#flush();
  }

  #add(line: string, lines: number, level: LogLevel | undefined): void {
    const bytes = utf8(this.#isJournal && level !== undefined ? withPriority(line, level) : line);
    this.#waiting.push({ bytes, lines });
    this.#waitingBytes += bytes.length;
  }

  #reportDropped(): void {
    if (this.#dropped === 0) return;
    const lines = this.#dropped;
    this.#dropped = 0;
    this.#add(
      logLine(this.format, "warn", "lines were dropped here, because nothing read them", { lines }),
      lines,
      "warn",
    );
  }

  #flush(): void {
    this.#retry = undefined;
    try {
      this.#take ??= this.#open();
      for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
        const taken = this.#take(first.bytes, this.#written);
        if (taken === 0) {
          this.#tryLater();
          return;
        }
        this.#written += taken;
        if (this.#written < first.bytes.length) continue;
        this.#removeFirst();
        if (this.#waiting.length === 0) this.#reportDropped();
      }
    } catch {
      // The reader is gone, or the disk with the log file is full. The next line tries again.
      while (this.#waiting.length > 0) this.#dropped += this.#removeFirst().lines;
    }
  }

  #removeFirst(): Waiting {
    const first = this.#waiting.shift()!;
    this.#waitingBytes -= first.bytes.length;
    this.#written = 0;
    return first;
  }

  #tryLater(): void {
    this.#retry = setTimeout(() => this.#flush(), RETRY_MS);
    this.#retry.unref();
    if (this.#writesAtExit) return;
    this.#writesAtExit = true;
    process.on("exit", () => this.#finish());
  }

  /** The last lines often say why the process ends. */
  #finish(): void {
    const deadline = performance.now() + EXIT_WAIT_MS_MAX;
    while (this.#waiting.length > 0 && performance.now() < deadline) {
      clearTimeout(this.#retry);
      this.#flush();
      if (this.#waiting.length > 0) Bun.sleepSync(5);
    }
  }
}

function nonBlocking(descriptor: number): TakeBytes {
  // A file is always ready. Opened again, it would be written from its start.
  if (fstatSync(descriptor).isFile()) return (bytes, from) => writeSync(descriptor, bytes, from);
  const own = openAgain(descriptor);
  if (own !== undefined) return (bytes, from) => takenBy(() => writeSync(own, bytes, from));
  return (bytes, from) => {
    if (writability(descriptor) === "full") return 0;
    const length = Math.min(PIECE_BYTES, bytes.length - from);
    return takenBy(() => writeSync(descriptor, bytes, from, length));
  };
}

/**
 * Opens a pipe or terminal a second time, as non-blocking. Changing the descriptor itself would change it for
 * all processes that share it, such as the user's shell. `undefined` for a socket, for another user's
 * terminal, and on systems without /proc.
 */
function openAgain(descriptor: number): number | undefined {
  try {
    const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants;
    return openSync(`/proc/self/fd/${descriptor}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    return undefined;
  }
}

function takenBy(write: () => number): number {
  try {
    return write();
  } catch (error) {
    if ((error as { code?: string }).code === "EAGAIN") return 0;
    throw error;
  }
}
