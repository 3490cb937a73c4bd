/** What the long commands `backup`, `restore`, `import` and `export` get from the command line tool. */
import type { Outcome } from "../client/errors.ts";
import type { Clock, Env, Transport } from "../env/env.ts";
import type { Exclusions } from "./exclusions.ts";
import type { OmissionKind, Subject } from "./items.ts";

export interface Job {
  readonly env: JobEnv;
  readonly progress: Progress;
  /**
   * Aborted by Ctrl-C or SIGTERM, with a `JobError` of the code INTERRUPTED whose cause is the name of the
   * signal.
   */
  readonly signal: AbortSignal;
  /** The value of `--keyspace`. */
  readonly keyspace?: string | undefined;
  /** The values of `--exclude` and `--exclude-type`; `undefined`: neither is given. */
  readonly exclusions?: Exclusions | undefined;
  /** Takes all that the job has left out, changed or could not check, and decides the exit code. */
  readonly omissions: JobOmissions;
  /**
   * Prints a line on standard error, and escapes control characters. Lost or changed data goes to
   * `omissions`.
   */
  warn(text: string): void;
}

export interface JobEnv extends Pick<Env, "clock" | "random" | "fs" | "transport"> {
  /** For servers other than the cluster. */
  transportWithTls(tls: PemTexts): Pick<Transport, "connect">;
  /**
   * From now on, collects garbage early enough to stay below this size. Simulated processes do not have it.
   */
  guardMemory?(limitBytes: number): void;
}

export interface PemTexts {
  /** Without it, connections trust the authorities of the system. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** The name that the server's certificate must have. Default: the host of the connection. */
  readonly servername?: string;
}

/** See `omissions.ts`. */
export interface JobOmissions {
  add(kind: OmissionKind, subject: Subject, reason: string): void;
  /** Adds the subject as `skipped`. Throws `error` again unless it concerns only this subject. */
  addError(subject: Subject, error: unknown): void;
  /** Adds an omission that `withdraw` can take back, unless one with this `id` is held already. */
  hold(id: string, kind: OmissionKind, subject: Subject, reason: string): void;
  /** Does nothing if no omission with this `id` is held. */
  withdraw(id: string): void;
  readonly heldIds: readonly string[];
  /** Without a kind, counts all omissions, also the accepted ones. */
  count(kind?: OmissionKind): number;
  accepts(kind: OmissionKind): boolean;
  /** Whether the user has accepted all omissions so far. */
  readonly areAccepted: boolean;
  /** A line for the end of the output; `undefined`: there are no omissions. */
  readonly summary: string | undefined;
  /** Throws unless `areAccepted`. A job calls this before a step that declares its copy complete. */
  expectAccepted(): void;
  json(): { readonly skipped: number; readonly problems: readonly Problem[] };
}

/** An omission in the JSON result. */
export interface Problem {
  readonly kind: OmissionKind;
  readonly keyspace: string | undefined;
  readonly key: unknown;
  readonly line: number | undefined;
  readonly reason: string;
}

export type ProgressUnit = "bytes" | "keys" | "writes";

export interface Progress {
  /**
   * Starts a phase, such as `importing`, and ends the previous one. Without a total, the time left is
   * unknown. `lagMs` is for a phase that follows a source.
   */
  begin(phase: string, unit: ProgressUnit, total?: number, lagMs?: () => number): void;
  /** A negative amount takes back work that must be repeated. */
  advance(amount: number): void;
  setTotal(total: number): void;
  end(): void;
}

/** A job cannot go on. The message says why, and what to do. */
export class JobError extends Error {
  override readonly name = "JobError";
  /** For `--json`, such as BAD_INPUT. */
  readonly code: string;
  /** `notDone`: the job is known to have changed nothing. */
  readonly outcome: Outcome;

  constructor(code: string, message: string, options?: ErrorOptions & { readonly outcome?: Outcome }) {
    super(message, options);
    this.code = code;
    this.outcome = options?.outcome ?? "unknown";
  }
}

const SLICE_MS = 25;

/**
 * Returns a function to await between the steps of a job. It throws after Ctrl-C. Signals, progress and
 * connections need turns of the event loop, which a job that only reads files would never give them.
 */
export function checkpoints({ env: { clock }, signal }: Job): () => Promise<void> | undefined {
  let sliceEndMs = clock.nowMs() + SLICE_MS;
  return () => {
    signal.throwIfAborted();
    if (clock.nowMs() < sliceEndMs) return undefined;
    return pause(clock, 0).then(() => {
      sliceEndMs = clock.nowMs() + SLICE_MS;
    });
  };
}

export function pause(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.timer(delayMs, resolve));
}

/** `false`: the signal came first. */
export function waited({ env }: Job, delayMs: number, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener("abort", end);
      resolve(!signal.aborted);
    };
    const timer = env.clock.timer(delayMs, end);
    signal.addEventListener("abort", end);
    if (signal.aborted) end();
  });
}
