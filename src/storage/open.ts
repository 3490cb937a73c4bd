import { bunBackground } from "../env/bun-background.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { consoleLog } from "../env/console-log.ts";
import { systemClock } from "../env/system-clock.ts";
import { systemLimits } from "../env/system-limits.ts";
import { callback, optional, record } from "../lib/arguments.ts";
import { compareBytes } from "../lib/bytes.ts";
import type { SectionLimits } from "./compaction/sections.ts";
import type {
  DurableEngine,
  PlainIterator as EngineIterator,
  EngineStats,
  KeySpan,
  ScanRange,
  Snapshot,
  PlainBatch as WriteBatch,
  WriteOptions,
} from "./engine.ts";
import { boundsOf } from "./iterator/range-iterator.ts";
import { AsyncScan, Scan } from "./iterator/scan.ts";
import { type LsmEnv, openLsm } from "./lsm.ts";
import { type LsmOptions, sizesFor } from "./lsm-options.ts";
import { StorageError } from "./storage-error.ts";
import {
  checkDirectory,
  parsePutOptions,
  parseRange,
  parseReadOptions,
  parseSpan,
  parseTime,
  parseWriteOptions,
} from "./store-arguments.ts";
import { assertBytes } from "./write-batch.ts";

export type {
  AsyncScan,
  EngineIterator,
  EngineStats,
  KeySpan,
  LsmOptions,
  Scan,
  ScanRange,
  Snapshot,
  WriteBatch,
  WriteOptions,
};
export { compareBytes, StorageError };

export interface OpenOptions
  extends Partial<Omit<LsmOptions, "onDamage" | "opensDamaged" | "anchorsWal" | keyof SectionLimits>> {
  /**
   * Files, clock and background thread, for tests; the caller closes the thread. Default: Bun's files and
   * clock, and a Worker.
   */
  readonly env?: LsmEnv;
  /**
   * Returns the current time, in the unit of `expiresAt`. Default: `Date.now`. The store permanently deletes
   * what has expired by this clock.
   */
  readonly clock?: () => number;
}

export interface PutOptions extends WriteOptions {
  /** The time from which the value is gone, in milliseconds since the Unix epoch. */
  readonly expiresAt?: number;
}

export interface ReadOptions {
  /** Read the store as it was at this snapshot. */
  readonly snapshot?: Snapshot | undefined;
  /**
   * Values that expire at or before this time (milliseconds) are gone. The store's own time counts if it is
   * later.
   */
  readonly now?: number | undefined;
}

/**
 * Opens an embedded store in `directory`, creating it if it does not exist. Only one process can have it
 * open. Rejects with a `StorageError`: `LOCKED` if it is open already, `CORRUPT` for damage, `NEWER` for a
 * format that is newer than this program, `INVALID` for invalid options. `CORRUPT` and `NEWER` leave the
 * files unchanged. Rejects with a `FileError` if the system refuses.
 *
 * @example
 * ```ts
 * import { open } from "flotilla/engine";
 *
 * await using store = await open("./data");
 * await store.put(Buffer.from("greeting"), Buffer.from("hello"));
 * await store.put(Buffer.from("greeting/today"), Buffer.from("hi"), { expiresAt: Date.now() + 86_400_000 });
 * for (const [key, value] of store.scanSync({ prefix: Buffer.from("greet") })) {
 *   console.log(Buffer.from(key).toString(), Buffer.from(value).toString());
 * }
 * await store.deleteRange(Buffer.from("greet"), Buffer.from("greeu"));
 * ```
 */
export async function open(directory: string, settings: OpenOptions = {}): Promise<Store> {
  checkDirectory(directory, "open");
  const { env, clock: given, ...options }: OpenOptions = record(settings || {}, "options", "open");
  optional(callback)(given, "clock", "open");
  const timers = env?.clock ?? systemClock();
  const clock = given ?? (() => timers.wallMs());
  if (env !== undefined) return new Store(await openLsm(env, directory, options), async () => {}, clock);
  const background = bunBackground();
  try {
    const real = { fs: bunFileSystem(), background, clock: timers, log: consoleLog("warn") };
    const defined = Object.entries(options).filter(([, value]) => value !== undefined);
    const sized = { ...sizesFor(systemLimits()), ...Object.fromEntries(defined) };
    return new Store(await openLsm(real, directory, sized), () => background.close(), clock);
  } catch (error) {
    await background.close();
    throw withAdvice(error, directory);
  }
}

/** Adds what the user can do next about a damaged store. */
function withAdvice(error: unknown, directory: string): unknown {
  if (!(error instanceof StorageError) || error.code !== "CORRUPT") return error;
  const advice = `Nothing was changed. \`bunx flotilla engine verify ${directory}\` lists all damage, \`bunx flotilla engine repair ${directory}\` shows what can be saved`;
  return new StorageError("CORRUPT", `${error.message}. ${advice}`, { cause: error }, error.damage);
}

/** A reused batch that has grown beyond this is replaced. */
const KEPT_BATCH_BYTES_MAX = 64 * 1024;

/**
 * An open store: an ordered map from byte strings to byte strings. Keys have up to 64 KiB and may be empty,
 * values up to 64 MiB, batches up to 256 MiB.
 *
 * Every call copies its arguments before it returns. Invalid arguments throw from the call itself, before
 * anything has happened: `TypeError` for a wrong type or an unknown option, `INVALID` for what is too long or
 * contradictory. Writes reject with `READ_ONLY` while the disk is full and with `FAILED` after a permanent
 * fault. Reads throw `CORRUPT` rather than return damaged bytes. After `close` every call fails with
 * `CLOSED`.
 *
 * Writes take effect in call order and are visible when their promise resolves. By default they are also
 * durable then. All writes of one turn of the event loop share one sync of the disk, so start many and await
 * them together.
 */
export class Store implements AsyncDisposable {
  readonly #engine: DurableEngine;
  readonly #closed: () => Promise<void>;
  readonly #clock: () => number;
  /** The latest argument of `advanceTime`. */
  #advancedTo = 0;
  #closing: Promise<void> | undefined;
  /** Reused for single writes: `write` copies the batch before it returns. */
  #single: WriteBatch;

  /** Internal: use `open`. */
  constructor(engine: DurableEngine, closed: () => Promise<void>, clock: () => number) {
    this.#engine = engine;
    this.#closed = closed;
    this.#clock = clock;
    this.#single = engine.newPlainBatch();
  }

  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<void> {
    const parsed = parsePutOptions(options, "options", "Store.put");
    this.#single.clear();
    this.#single.put(key, value, parsed?.expiresAt);
    return this.#writeSingle(parsed);
  }

  delete(key: Uint8Array, options?: WriteOptions): Promise<void> {
    this.#single.clear();
    this.#single.delete(key);
    return this.#writeSingle(parseWriteOptions(options, "options", "Store.delete"));
  }

  /**
   * Deletes all keys from `gte` up to, but not including, `lt`. Takes the same time however many there are:
   * no key is read or rewritten.
   */
  deleteRange(gte: Uint8Array, lt: Uint8Array, options?: WriteOptions): Promise<void> {
    this.#single.clear();
    this.#single.deleteRange(gte, lt);
    return this.#writeSingle(parseWriteOptions(options, "options", "Store.deleteRange"));
  }

  /** A new batch, to fill and pass to `write`. */
  batch(): WriteBatch;
  batch(operations?: unknown): WriteBatch {
    // In LevelDB's libraries `batch(operations)` writes them. Here they would be lost without an error.
    if (Array.isArray(operations))
      throw new TypeError(
        "batch takes no operations: add them to the batch that it returns, and pass that to write",
      );
    return this.#engine.newPlainBatch();
  }

  /** Writes a batch atomically. The batch can be changed again as soon as this returns. */
  write(batch: WriteBatch, options?: WriteOptions): Promise<void> {
    return this.#engineNow().write(batch, parseWriteOptions(options, "options", "Store.write"));
  }

  /** The value, owned by the caller, or `undefined`. The read itself is synchronous. */
  async get(key: Uint8Array, options?: ReadOptions): Promise<Uint8Array | undefined> {
    return this.getSync(key, options);
  }

  /** `get` without a promise. */
  getSync(key: Uint8Array, options?: ReadOptions): Uint8Array | undefined {
    assertBytes(key, "a key");
    if (options === undefined) return this.#engineNow().getSync(key)?.slice();
    const parsed = parseReadOptions(options, "options", "Store.get");
    return this.#engineNow().getSync(key, parsed?.snapshot, parsed?.now)?.slice();
  }

  /**
   * The entries of a range in order, as they are when the first one is requested. The caller owns keys and
   * values. The scan ends at the range's end, when the loop is left, or with `return()`.
   */
  scan(range: ScanRange = {}): AsyncScan {
    return new AsyncScan(this.scanSync(range));
  }

  /** `scan` without promises: the fastest way to collect entries. */
  scanSync(range: ScanRange = {}): Scan {
    const parsed = parseRange(range, "range", "Store.scan") ?? {};
    boundsOf(parsed);
    return new Scan(() => this.#engineNow().iterate(parsed));
  }

  /**
   * An iterator, for loops that keep little of what they read. `next()` moves on and `seek()` repositions;
   * key and value are borrowed until then. Close it, unless it reached the end without a `seek`.
   */
  iterate(range: ScanRange = {}): EngineIterator {
    return this.#engineNow().iterate(parseRange(range, "range", "Store.iterate") ?? {});
  }

  /** The store as it is now, for reads and scans. Release it: until then, its data takes space. */
  snapshot(): Snapshot {
    return this.#engine.snapshot();
  }

  /**
   * Sets the store's time ahead of its clock, until the clock catches up or the store is closed. All later
   * reads are at that time or later, and compactions free the space of what has expired by then.
   */
  advanceTime(now: number): void {
    this.#advancedTo = Math.max(this.#advancedTo, parseTime(now));
    this.#engineNow();
  }

  /**
   * Resolves when everything written so far is durable in tables, unlogged writes included. While the disk is
   * full, it waits for space, as `compact` does.
   */
  flush(): Promise<void> {
    return this.#engineNow().flush();
  }

  /**
   * Flushes, then frees the space of what was deleted, overwritten or expired in the span (`gte` included,
   * `lt` not). Without a span it compacts the whole store. Takes as long as rewriting what has to be merged.
   */
  compact(span?: KeySpan): Promise<void> {
    return this.#engineNow().compact(parseSpan(span, "span", "Store.compact"));
  }

  /**
   * Makes `directory` an independent store with everything written so far, without copying. `directory` must
   * not exist, and must be on the same file system. All or nothing; rejects with a `FileError` (`EEXIST`,
   * `EXDEV`, `ENOSPC`).
   */
  checkpoint(directory: string): Promise<void> {
    checkDirectory(directory, "Store.checkpoint");
    return this.#engine.checkpoint(directory);
  }

  /** Current figures, and counts since the store was opened. Cheap enough to poll every second. */
  stats(): EngineStats {
    return this.#engine.stats();
  }

  /**
   * Finishes running work and unlocks the directory. Unlogged writes that were not flushed are lost. Rejects
   * with `FAILED` if unsynced writes could not be made durable; the store is closed even then. Close
   * iterators first: an open one works only as long as its files exist.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    try {
      await this.#engine.close();
    } finally {
      await this.#closed();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The engine, with its time set. It also follows the clock back, or else new values would expire early. */
  #engineNow(): DurableEngine {
    const now = Math.max(parseTime(this.#clock()), this.#advancedTo);
    this.#engine.rewindTime(now);
    this.#engine.advanceTime(now);
    return this.#engine;
  }

  #writeSingle(options: WriteOptions | undefined): Promise<void> {
    const written = this.#engineNow().write(this.#single, options);
    if (this.#single.byteLength > KEPT_BATCH_BYTES_MAX) this.#single = this.#engine.newPlainBatch();
    return written;
  }
}
