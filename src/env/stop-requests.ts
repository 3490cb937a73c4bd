import { readFileSync, readlinkSync } from "node:fs";

/** Signals that stop the process, with their numbers. */
const SIGNALS = { SIGTERM: 15, SIGINT: 2, SIGHUP: 1 } as const;

/**
 * One request to stop often arrives several times: `bun run` passes on a signal that the terminal or systemd
 * has sent to the whole group. Signals in the first second are one request.
 */
const SAME_REQUEST_MS = 900;
/**
 * After the second, the event loop still turns for this long, so that a signal that came during a long turn
 * counts as early.
 */
const LATE_SIGNALS_MS = 100;

/**
 * The requests to stop this process. The first signal, or the end of standard input, asks it to stop
 * gracefully. A signal that comes a second later or more ends it at once.
 *
 * A program creates it before it loads anything else: a signal that comes earlier is lost in a process with
 * the id 1, and kills any other.
 */
export class StopRequests {
  /** Resolves with the reason when the process should stop. */
  readonly first: Promise<string>;
  #isStopping = false;
  #mayForce = false;
  readonly #resolve: (why: string) => void;
  readonly #onForced: (exitCode: number) => void;

  /** `onForced` ends the process at once, with the exit code for the signal. */
  constructor(onForced: (exitCode: number) => void) {
    const { promise, resolve } = Promise.withResolvers<string>();
    this.first = promise;
    this.#resolve = resolve;
    this.#onForced = onForced;
    for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => this.#received(signal));
    // `nohup` has ignored it. A handler would undo that.
    if (isIgnored(SIGNALS.SIGHUP)) return;
    const isIgnoredByParent = wasStartedByNohup();
    process.on("SIGHUP", () => {
      if (!isIgnoredByParent) this.#received("SIGHUP");
    });
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Also stops when standard input ends, as it does when the parent process dies. */
  followStandardInput(): void {
    process.stdin.on("end", () => this.request("standard input ended"));
    process.stdin.on("error", () => this.request("standard input failed"));
    process.stdin.resume();
  }

  /** Asks for a graceful stop. Later calls do nothing. */
  request(why: string): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    setTimeout(() => {
      setTimeout(() => {
        this.#mayForce = true;
      }, LATE_SIGNALS_MS);
    }, SAME_REQUEST_MS);
    this.#resolve(why);
  }

  #received(signal: keyof typeof SIGNALS): void {
    if (this.#mayForce) this.#onForced(128 + SIGNALS[signal]);
    else this.request(signal);
  }
}

/** Whether this process was started with the signal ignored. Known on Linux only. */
function isIgnored(signal: number): boolean {
  const ignored = /^SigIgn:\s*([0-9a-f]+)$/m.exec(readProcess("status"))?.[1] ?? "0";
  return (BigInt(`0x${ignored}`) & (1n << BigInt(signal - 1))) !== 0n;
}

/**
 * `bun run` stops ignoring SIGHUP in the scripts that it starts, but traces of `nohup` remain: the shell has
 * put the command into the variable `_`, and a terminal as standard input was replaced by a /dev/null that
 * can't be read.
 */
function wasStartedByNohup(): boolean {
  if (/(^|\/)nohup$/.test(process.env._ ?? "")) return true;
  try {
    const flags = Number.parseInt(/^flags:\s*([0-7]+)$/m.exec(readProcess("fdinfo/0"))?.[1] ?? "0", 8);
    return readlinkSync("/proc/self/fd/0") === "/dev/null" && (flags & 3) === 1;
  } catch {
    return false;
  }
}

function readProcess(file: string): string {
  try {
    return readFileSync(`/proc/self/${file}`, "utf8");
  } catch {
    return "";
  }
}
