/**
 * Reads of tables that do not block the event loop. `docs/internals/decisions/storage.md#large-data` has the
 * reasons.
 *
 * A non-blocking read fails if it misses the page cache. The kernel is then told to fetch the bytes. In this
 * way, many fetches can be in flight without a thread for each. The kernel does not report when a fetch
 * ends. So one asynchronous read waits for the oldest fetch, and then the other fetches are probed with
 * non-blocking reads. This takes only one thread of Bun's pool, and leaves the rest for syncs.
 *
 * For example, a GET needs a block that is in no cache:
 *
 * 1. `Engine.getEntryAtOnce` clears `mayWait`. `read` starts the fetch and throws `NOT_IN_MEMORY`.
 * 2. The replica calls `takeWait`, parks the request, and serves others.
 * 3. The fetch arrives, and the wait is over. The replica runs the GET again, which finds the block in the
 *    page cache.
 */
import type { Clock, FileHandle, Log, Timer } from "../../env/env.ts";
import { DurationHistogram } from "../../lib/duration-histogram.ts";
import { DiskWait, type FileRange } from "./disk-wait.ts";
import { READ_BUFFER_BYTES } from "./read-buffer.ts";

/** Thrown by a read that would have to wait for the disk while `mayWait` is false. */
export const NOT_IN_MEMORY: unique symbol = Symbol("not in memory");

/**
 * Limits on the fetches in flight, because starting a fetch blocks when the device's queue is full. A request
 * may start its first fetch while fewer than 128 are in flight, but further ones only below 64. So a large
 * MGET leaves room for other requests.
 */
const IN_FLIGHT_MAX = 128;
const IN_FLIGHT_MAX_FOR_FURTHER = 64;
/**
 * At the limit, a read is queued without a look at the page cache, because on some kernels that look starts a
 * fetch. Ranges that have just arrived are an exception, or a request would be queued again for the data that
 * it has waited for. At least this many such ranges are remembered.
 */
const ARRIVED_MIN = 16_384;
/** The limit on the fetches in flight for those ranges, which the page cache may have dropped again. */
const IN_FLIGHT_MAX_FOR_ARRIVED = 160;
/** The maximum number of queued reads that are tried in one turn of the event loop. */
const PROBES_MAX = 1024;
/**
 * The interval at which all fetches are checked for completion. Without it, finished fetches would go
 * unnoticed until the oldest one ends.
 */
const PROBE_MS = 4;
const COLD_MS = 60_000;
/** `shouldYield` becomes true once the blocking reads of a turn reach either limit. */
const TURN_BLOCKED_MS_MAX = 2;
const TURN_BLOCKED_READS_MAX = 8;
/** On a system without non-blocking reads, a read that takes this long counts as a miss of the page cache. */
const MISS_MS_MIN = 0.1;

interface Fetch extends FileRange {
  readonly startedMs: number;
  readonly waits: DiskWait[];
}

/** All engines of a node share one `DiskReads`. The embedded engine has none, so its reads always block. */
export class DiskReads {
  /** Whether a read may block the event loop. `Engine.getEntryAtOnce` clears it during its lookup. */
  mayWait = true;
  /**
   * Called after each read that has blocked the event loop. The callback runs in the middle of a lookup, so
   * it must not read from an engine.
   */
  onBlocked: () => void = () => {};
  /** How long fetches took, from their start until this class noticed the bytes in the page cache. */
  readonly fetches = new DurationHistogram();
  /** The durations of the reads that have blocked the event loop. */
  readonly blockingReads = new DurationHistogram();
  /** The number of reads from files on which the system does not support non-blocking reads. */
  unsupportedReads = 0;
  /** The number of files that are kept open only until a fetch from them has ended. */
  heldFiles = 0;
  readonly #clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">;
  readonly #log: Pick<Log, "info">;
  /** The fetches in flight, oldest first. The key is the `nameOf` their file range. */
  readonly #inFlight = new Map<string, Fetch>();
  /** The requests with reads that could not start yet. They take turns, starting one read each. */
  readonly #backlog = new Set<DiskWait>();
  /** The names of the ranges that have arrived while the disk was busy, in two generations. */
  #arrived = new Set<string>();
  #arrivedBefore = new Set<string>();
  readonly #scratch = new Uint8Array(READ_BUFFER_BYTES);
  /** Tracks the reads that have missed the page cache since the last `takeWait`. */
  #wait: DiskWait | undefined;
  #isAwaiting = false;
  #timer: Timer | undefined;
  #missedAtMs: number | undefined;
  #turnBlockedMs = 0;
  #turnBlockedReads = 0;

  constructor(clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">, log: Pick<Log, "info">) {
    this.#clock = clock;
    this.#log = log;
  }

  get inFlight(): number {
    return this.#inFlight.size;
  }

  /** The number of ranges that wait for their fetch to start. */
  get queued(): number {
    let count = 0;
    for (const { queued } of this.#backlog) count += queued.length;
    return count;
  }

  /** Whether a read has recently missed the page cache. While this is false, callers prefetch less. */
  get isCold(): boolean {
    return this.#missedAtMs !== undefined && this.#clock.nowMs() - this.#missedAtMs < COLD_MS;
  }

  /**
   * Whether reads have blocked this turn of the event loop for so long that long work, such as a scan, should
   * end its slice.
   */
  get shouldYield(): boolean {
    return this.#turnBlockedMs >= TURN_BLOCKED_MS_MAX || this.#turnBlockedReads >= TURN_BLOCKED_READS_MAX;
  }

  /**
   * Reads `length` bytes at `position` into `target`, and returns the number read. Throws `NOT_IN_MEMORY` if
   * the read needs the disk while `mayWait` is false.
   */
  read(handle: FileHandle, target: Uint8Array, length: number, position: number): number {
    const { cached } = handle;
    const mayStart = this.mayWait || this.#mayStart(this.#wait) || this.#hasArrived(handle, position);
    if (mayStart && cached?.read(target, length, position)) return length;
    // Check `handle.cached` again: the read above sets it to `undefined` if the file turns out not to support
    // non-blocking reads.
    if (this.mayWait || handle.cached === undefined) return this.#block(handle, target, length, position);
    this.#wait ??= new DiskWait();
    const range = { handle, position, length };
    if (mayStart) this.#start(range, this.#wait);
    else {
      this.#wait.queued.push(range);
      this.#backlog.add(this.#wait);
    }
    this.#awaitOldest();
    throw NOT_IN_MEMORY;
  }

  /** Whether a read has missed the page cache since the last `takeWait`. */
  get hasMissed(): boolean {
    return this.#wait !== undefined;
  }

  /**
   * Returns a `DiskWait` for the reads that have missed the page cache since the previous call, or
   * `undefined` if there were none. The wait ends when the data of all those reads has arrived.
   */
  takeWait(): DiskWait | undefined {
    const wait = this.#wait;
    this.#wait = undefined;
    return wait;
  }

  /**
   * Closes `handle` once the data that its last read is waiting for has arrived. Call it only right after
   * that read has thrown `NOT_IN_MEMORY`.
   */
  closeAfterWait(handle: FileHandle): void {
    this.heldFiles++;
    this.#wait!.whenOver(() => {
      this.heldFiles--;
      handle.close();
    });
  }

  #block(handle: FileHandle, target: Uint8Array, length: number, position: number): number {
    const startedMs = this.#clock.nowMs();
    const count = handle.read(target, 0, length, position);
    const blockedMs = this.#clock.nowMs() - startedMs;
    if (handle.cached !== undefined) this.#missedAtMs = startedMs;
    else {
      if (this.unsupportedReads++ === 0)
        this.#log.info(
          "this system cannot read tables without waiting, so each read from the disk delays all clients of the node",
        );
      if (blockedMs < MISS_MS_MIN) return count;
    }
    this.blockingReads.record(Math.round(blockedMs * 1000));
    this.#turnBlockedMs += blockedMs;
    if (this.#turnBlockedReads++ === 0) this.#clock.endOfTurn(this.#endTurn);
    this.onBlocked();
    return count;
  }

  readonly #endTurn = (): void => {
    this.#turnBlockedMs = 0;
    this.#turnBlockedReads = 0;
  };

  #mayStart(wait: DiskWait | undefined): boolean {
    return this.#inFlight.size < (wait?.inFlight ? IN_FLIGHT_MAX_FOR_FURTHER : IN_FLIGHT_MAX);
  }

  #hasArrived(handle: FileHandle, position: number): boolean {
    if (this.#inFlight.size >= IN_FLIGHT_MAX_FOR_ARRIVED) return false;
    const name = nameOf(handle, position);
    return this.#arrived.has(name) || this.#arrivedBefore.has(name);
  }

  #noteArrival(name: string): void {
    if (this.#backlog.size === 0 && this.#inFlight.size < IN_FLIGHT_MAX_FOR_FURTHER) return;
    if (this.#arrived.size >= ARRIVED_MIN) [this.#arrivedBefore, this.#arrived] = [this.#arrived, new Set()];
    this.#arrived.add(name);
  }

  #start({ handle, position, length }: FileRange, wait: DiskWait): void {
    const name = nameOf(handle, position);
    const fetch = this.#inFlight.get(name);
    this.#missedAtMs = this.#clock.nowMs();
    wait.inFlight++;
    if (fetch !== undefined) fetch.waits.push(wait);
    else {
      this.#inFlight.set(name, { handle, position, length, startedMs: this.#missedAtMs, waits: [wait] });
      handle.cached?.start(length, position);
    }
  }

  #awaitOldest(): void {
    const [oldest] = this.#inFlight;
    if (oldest === undefined && this.#backlog.size === 0) return;
    this.#timer ??= this.#clock.timer(oldest === undefined ? 0 : PROBE_MS, () => {
      this.#timer = undefined;
      this.#restartOverdue();
      this.#probe();
    });
    if (oldest === undefined || this.#isAwaiting) return;
    const [name, fetch] = oldest;
    this.#isAwaiting = true;
    // `cached` is `undefined` if the file has been closed. The fetch then counts as complete.
    const fetched = fetch.handle.cached?.fetch(fetch.length, fetch.position) ?? Promise.resolve(true);
    void fetched.then((isComplete) => {
      this.#isAwaiting = false;
      if (this.#inFlight.get(name) === fetch) this.#ended(name, fetch, isComplete);
      this.#probe();
    });
  }

  /** The kernel may ignore a fetch, or drop its pages before a probe has seen them. */
  #restartOverdue(): void {
    const overdueMs = this.#clock.nowMs() - PROBE_MS;
    for (const { handle, position, length, startedMs } of this.#inFlight.values()) {
      if (startedMs <= overdueMs) handle.cached?.start(length, position);
    }
  }

  /** Completes the fetches whose bytes have arrived, and then starts queued ones. */
  #probe(): void {
    for (const [name, fetch] of this.#inFlight) if (this.#isInMemory(fetch)) this.#ended(name, fetch, true);
    let probes = 0;
    for (const wait of this.#backlog) {
      if (!this.#mayStart(undefined) || probes >= PROBES_MAX) break;
      if (!this.#mayStart(wait)) continue;
      const range = wait.queued.shift();
      this.#backlog.delete(wait);
      if (range === undefined) continue;
      // Round robin: a request with more queued reads goes to the end of the set, and this loop reaches it
      // again.
      if (wait.queued.length > 0) this.#backlog.add(wait);
      probes++;
      if (this.#isInMemory(range)) {
        this.#noteArrival(nameOf(range.handle, range.position));
        wait.notify();
      } else this.#start(range, wait);
    }
    this.#awaitOldest();
  }

  /**
   * Whether the range is in the page cache. The check reads into `#scratch`, so a range longer than that
   * buffer always counts as missing.
   */
  #isInMemory({ handle, position, length }: FileRange): boolean {
    const { cached } = handle;
    return (
      cached === undefined || (length <= READ_BUFFER_BYTES && cached.read(this.#scratch, length, position))
    );
  }

  #ended(name: string, { startedMs, waits }: Fetch, isComplete: boolean): void {
    this.#noteArrival(name);
    this.#inFlight.delete(name);
    this.fetches.record(Math.round((this.#clock.nowMs() - startedMs) * 1000));
    for (const wait of waits) {
      wait.hasFailed ||= !isComplete;
      wait.inFlight--;
      wait.notify();
    }
  }
}

function nameOf(handle: FileHandle, position: number): string {
  return `${position} ${handle.path}`;
}
