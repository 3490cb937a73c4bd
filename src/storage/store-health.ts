/**
 * The state of the store as a whole: working, read-only (the disk is full), failed (a disk fault is final) or
 * closed.
 *
 * Writes are refused while the disk is full or no more files can be opened, and are accepted again when the
 * shortage ends. A failed sync is final: it is unknown what is on the disk, so every later call is refused.
 */
import type { Clock, FileSystem, Log, Timer } from "../env/env.ts";
import { TEMPORARY_SUFFIX } from "./files/file-names.ts";
import { isOutOfDescriptors, isShortage, messageOf, StorageError } from "./storage-error.ts";

/** Size of the test write that shows whether a full disk has space again. */
const PROBE_BYTES = 64 * 1024;

/** The writers whose lack of space makes the store read-only, with what each of them writes. */
const WRITTEN = {
  log: "the log can't be written",
  flush: "a memtable can't be written to a table",
  import: "imported data can't be written to a table",
  manifest: "the manifest can't be written",
} as const;

/** Writes can go on while a compaction waits, until they are throttled. `LsmEngine` decides that. */
type Writer = keyof typeof WRITTEN | "compaction";

export interface HealthOptions {
  /** Milliseconds between attempts to write while the disk is full. */
  readonly retryMs: number;
  /** Called when the disk is full, to remove spare files. Must not throw. */
  readonly makeRoom: () => void;
  /** Closes cached files to free file descriptors. Returns `false` if there are none. */
  readonly closeFiles: () => boolean;
  /** Called once, after a disk fault that the store can't survive. */
  readonly onFatal: (error: Error) => void;
}

export class StoreHealth {
  readonly #fs: FileSystem;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #directory: string;
  readonly #options: HealthOptions;
  #closing = false;
  #refusal: StorageError | undefined;
  #failure: StorageError | undefined;
  /** The writers that wait for space, each with its last error. */
  readonly #shortages = new Map<Writer, string>();
  #readOnlyReason: string | undefined;
  #probing: Promise<void> | undefined;
  #waiting: (() => void)[] = [];

  constructor(
    env: { readonly fs: FileSystem; readonly clock: Clock; readonly log: Log },
    directory: string,
    options: HealthOptions,
  ) {
    this.#fs = env.fs;
    this.#clock = env.clock;
    this.#log = env.log;
    this.#directory = directory;
    this.#options = options;
  }

  get closing(): boolean {
    return this.#closing;
  }

  /** The error for every call once the store is closed or has failed. */
  get refusal(): StorageError | undefined {
    return this.#refusal;
  }

  /** The disk fault that made the store fail. */
  get failure(): StorageError | undefined {
    return this.#failure;
  }

  /** Why writes are refused now, or `undefined`. */
  get readOnlyReason(): string | undefined {
    return this.#readOnlyReason;
  }

  /** The last error of a compaction that waits for space. */
  get compactionShortage(): string | undefined {
    return this.#shortages.get("compaction");
  }

  checkAlive(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Throws `FAILED` or `READ_ONLY` if the store can't take writes now. */
  checkWritable(): void {
    this.checkAlive();
    const reason = this.readOnlyReason;
    if (reason !== undefined) throw new StorageError("READ_ONLY", reason);
  }

  /** Refuses every call from now on, and wakes all waiters. */
  close(): void {
    this.#closing = true;
    this.#refusal ??= new StorageError("CLOSED", `the store in ${this.#directory} is closed`);
    this.wake();
  }

  /** After `close`, resolves when the background check for free disk space has stopped. */
  async settled(): Promise<void> {
    await this.#probing;
  }

  /** Makes the store fail: every later call is refused with the returned error. */
  fail(error: unknown): StorageError {
    if (this.#failure !== undefined) return this.#failure;
    const failure = new StorageError(
      "FAILED",
      `the store in ${this.#directory} has failed, and the process must end: ${messageOf(error)}`,
      { cause: error },
    );
    this.#failure = failure;
    this.#refusal = failure;
    this.wake();
    this.#log.error("storage failed", { directory: this.#directory, error: messageOf(error) });
    this.#options.onFatal(failure);
    return failure;
  }

  /**
   * If `error` says that the process is out of file descriptors, closes cached files. Returns whether any
   * were closed, in which case the failed work can be retried at once.
   */
  hasFreedFiles(error: unknown): boolean {
    return isOutOfDescriptors(error) && this.#refusal === undefined && this.#options.closeFiles();
  }

  /** Records that `writer` waits for space, until it calls `endShortage`. */
  reportShortage(writer: Writer, error: unknown): void {
    const isNew = !this.#shortages.has(writer);
    const [directory, message] = [this.#directory, messageOf(error)];
    this.#shortages.set(writer, message);
    this.#updateReason();
    // Warn only on the first failed attempt, because a disk may stay full for days.
    if (writer === "compaction") {
      if (isNew) this.#log.warn("compaction waits for disk space", { directory, error: message });
      return;
    }
    this.#options.makeRoom();
    if (isNew)
      this.#log.warn("storage is read-only", { directory, reason: `${WRITTEN[writer]}: ${message}` });
  }

  /** `writer` has succeeded, or has nothing left to write. */
  endShortage(writer: Writer): void {
    if (!this.#shortages.delete(writer)) return;
    this.#updateReason();
    const directory = this.#directory;
    if (this.#refusal !== undefined) return;
    if (writer === "compaction") this.#log.info("compaction continues", { directory });
    else if (this.#readOnlyReason === undefined) this.#log.info("storage takes writes again", { directory });
  }

  /**
   * Records that there is no space for the log. Writes are refused until a test write succeeds. Returns the
   * error for the writer.
   */
  logFull(error: unknown): StorageError {
    this.reportShortage("log", error);
    this.#probing ??= this.#probeSpace();
    return new StorageError("READ_ONLY", this.#readOnlyReason!, { cause: error });
  }

  wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const wake of waiting) wake();
  }

  /**
   * Resolves at the next call of `wake`, for example when a flush or a compaction ends or the store is
   * closed.
   */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#clock.timer(delayMs, resolve);
    });
  }

  /** Waits until a full disk should be tried again; ends early when the store is closed or has failed. */
  retryDelay(): Promise<void> {
    if (this.#refusal !== undefined) return Promise.resolve();
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const wake = (): void => {
        if (this.#refusal === undefined) {
          this.#waiting.push(wake);
          return;
        }
        timer?.cancel();
        resolve();
      };
      timer = this.#clock.timer(this.#options.retryMs, () => {
        this.#waiting = this.#waiting.filter((other) => other !== wake);
        resolve();
      });
      this.#waiting.push(wake);
    });
  }

  async #probeSpace(): Promise<void> {
    const path = `${this.#directory}/PROBE${TEMPORARY_SUFFIX}`;
    while (this.#shortages.has("log") && this.#refusal === undefined) {
      await this.retryDelay();
      try {
        // Remove the file of an earlier test write, in case its removal has failed.
        this.#fs.remove(path);
        const handle = this.#fs.open(path, "create");
        try {
          handle.write(new Uint8Array(PROBE_BYTES), 0, PROBE_BYTES, 0);
        } finally {
          handle.close();
          this.#fs.remove(path);
        }
        this.endShortage("log");
      } catch (error) {
        if (!isShortage(error)) this.fail(error);
      }
    }
    this.#probing = undefined;
  }

  #updateReason(): void {
    const [reason] = [...this.#shortages].flatMap(([writer, message]) =>
      writer === "compaction" ? [] : `${WRITTEN[writer]}: ${message}`,
    );
    this.#readOnlyReason = reason;
  }
}
