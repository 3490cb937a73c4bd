import type { KeySequence, Values } from "./data.ts";

/** Sizes for all engines. `undefined` selects the engine's default. */
export interface ContenderOptions {
  readonly blockCacheBytes: number;
  readonly memtableBytes: number | undefined;
}

/**
 * An engine that is measured. Each method is the whole loop of one benchmark, so each engine can use its
 * fastest calls. Keys and values come from the caller, so the work is the same for all. Methods that read
 * return how many entries they found, and access the key and value of each.
 */
export interface Contender {
  /** The calls that each loop makes. */
  readonly api: Readonly<Record<ContenderLoop, string>>;
  /** Unsynced single writes, with as many in flight as is fastest for the engine. */
  put(keys: KeySequence, values: Values, count: number): Promise<void>;
  /** Unsynced single writes, each awaited before the next. */
  putAwaited(keys: KeySequence, values: Values, count: number): Promise<void>;
  /** Unsynced atomic batches of `BATCH_ENTRIES`. */
  putBatches(keys: KeySequence, values: Values, count: number): Promise<void>;
  /** Synced single writes by `writers` concurrent writers, each of which awaits its own. */
  putSynced(keys: KeySequence, values: Values, count: number, writers: number): Promise<void>;
  /** Reads into `key`, which `newKey` made. */
  get(keys: KeySequence, key: Uint8Array, count: number): Promise<number>;
  /** Scans at most `limit` entries from the first key on, or backwards from the last. */
  scan(limit: number, reverse: boolean): Promise<number>;
  /** Finds the first entry at or after each key, and reads it. */
  seek(keys: KeySequence, count: number): Promise<number>;
  /** Like `get`, with unsynced writes between the reads. */
  getWhileWriting(keys: KeySequence, written: KeySequence, values: Values, count: number): Promise<number>;
  close(): Promise<void>;
}

export type ContenderLoop = Exclude<keyof Contender, "api" | "close">;

export const BATCH_ENTRIES = 1000;

/** One turn of the event loop. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
