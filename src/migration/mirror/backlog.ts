/**
 * What a mirror still has to copy. A key is listed once, however often it changes. Small and large keys wait
 * in separate queues, so that a large key delays no small one.
 */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { SMALL_BYTES_MAX } from "./store.ts";

export interface Pending {
  /** Identifies the database and the key. */
  readonly name: string;
  /** The time of the first change that is not copied, or of the scan. */
  readonly sinceMs: number;
  /** The time of the last change; `undefined`: only a scan has listed the key. */
  changedMs: number | undefined;
  readonly isScanned: boolean;
  /** Whether the target may already have the value, so that a comparison may save the write. */
  checksFirst: boolean;
  /** The memory that the key took when it was last measured. */
  bytes: number;
  /** How often in a row the copy of the key has differed from the source. */
  failures: number;
}

/** Follows the copy of a key. */
interface Rest {
  /** The key is not taken before this time. */
  untilMs: number;
  /** The key is not copied before this time, unless it has shrunk to `BUSY_BYTES_MAX`. */
  readonly copyMs: number;
  readonly bytes: number;
}

/** In `MirrorBacklog.scans`: all keys of both stores. */
export const ALL_KEYS = "";
/** A larger key is copied again only after it has stopped changing, or at the cut-over. */
export const BUSY_BYTES_MAX = 1024 * 1024;

/** A key rests after its copy, so that each busy key costs the source at most this many bytes of DUMP. */
const BYTES_PER_MS = 1024;
const RESTLESS_BYTES_MAX = 16 * 1024;
/** A key above `BUSY_BYTES_MAX` rests this many times longer, and must then be unchanged for `QUIET_MS`. */
const REST_FACTOR = 16;
const QUIET_MS = 5000;
const MEASURE_EVERY_MS = 1000;
/** With more changed keys, a scan takes the place of the list. */
const LISTED_BYTES_MAX = 96 * 1024 * 1024;
const PENDING_BYTES = 160;

export class MirrorBacklog {
  /** The types whose keys may have changed without a report, or `ALL_KEYS`, each with its cause. */
  readonly scans = new Map<string, string>();
  /** Why the cut-over must check all keys, if it must. */
  doubt: string | undefined;
  /** Describes the last write of the source's clients; `writes` counts them. */
  lastWrite = (): string => "";
  writes = 0;
  /** The number of keys that a scan has listed, and that are not finished. */
  scanned = 0;
  /** At the cut-over, no key waits. */
  isUrgent = false;
  readonly #nowMs: () => number;
  readonly #bytesMax: number;
  readonly #small = new Map<string, Pending>();
  readonly #large = new Map<string, Pending>();
  /** The keys that are being copied, with the times at which they were taken. */
  readonly #active = new Map<string, readonly [Pending, takenMs: number]>();
  readonly #rests = new Map<string, Rest>();
  #bytes = 0;

  constructor(nowMs: () => number, bytesMax = LISTED_BYTES_MAX) {
    this.#nowMs = nowMs;
    this.#bytesMax = bytesMax;
  }

  /** The number of small keys that wait. */
  get size(): number {
    return this.#small.size;
  }

  /** The age of the oldest change that is not copied. It leaves out the keys that wait to become quiet. */
  get lagMs(): number {
    let oldestMs = this.#nowMs();
    for (const pending of this.#all())
      if (pending.changedMs !== undefined && !this.#isPutOff(pending))
        oldestMs = Math.min(oldestMs, pending.sinceMs);
    return this.#nowMs() - oldestMs;
  }

  get isEmpty(): boolean {
    return this.#small.size + this.#large.size + this.#active.size === 0;
  }

  hasTakenBy(ms: number): boolean {
    return this.#active.values().some(([, takenMs]) => takenMs <= ms);
  }

  /** Whether a key that was taken is listed again. */
  hasChanged({ name }: Pending): boolean {
    return this.#find(name) !== undefined;
  }

  addChanged(database: number, key: Uint8Array): void {
    this.addNamed(nameOf(database, key));
  }

  /** At the cut-over, the copy is left to expire by itself, or the backlog might never become empty. */
  addExpired(database: number, key: Uint8Array): void {
    if (!this.isUrgent) this.addChanged(database, key);
  }

  /** Like `addChanged`, with the name of an earlier `Pending`. */
  addNamed(name: string): void {
    const pending = this.#find(name) ?? this.#add(name, false);
    pending.changedMs = this.#nowMs();
    pending.checksFirst = false;
    pending.failures = 0;
    if (this.#bytes <= this.#bytesMax) return;
    for (const queue of [this.#small, this.#large]) {
      for (const dropped of queue.values()) this.#release(dropped);
      queue.clear();
    }
    this.scans.set(ALL_KEYS, "more keys have changed than the mirror can list");
  }

  addScanned(database: number, key: Uint8Array, checksFirst: boolean): void {
    const name = nameOf(database, key);
    if (this.#find(name) !== undefined) return;
    // The end of a scan does not wait for a key that rests, or that may be about to.
    if (this.#rests.has(name) || this.#active.has(name)) this.addChanged(database, key);
    else this.#add(name, true).checksFirst = checksFirst;
  }

  /** Counts a write of the source's clients. An expiry is none. */
  wrote(describe: () => string): void {
    this.writes++;
    this.lastWrite = describe;
  }

  /** Each key that is taken must be passed to `finish` or `retry`, or be put off. */
  takeSmall(countMax: number): Pending[] {
    return this.#take(this.#small, countMax);
  }

  takeLarge(): Pending | undefined {
    const nowMs = this.#nowMs();
    // The rest of a very large key also records that the key has been copied.
    for (const [name, { untilMs, bytes }] of this.#rests)
      if (untilMs <= nowMs && bytes <= BUSY_BYTES_MAX) this.#rests.delete(name);
    return this.#take(this.#large, 1)[0];
  }

  finish(pending: Pending): void {
    const { name, bytes } = pending;
    this.#active.delete(name);
    this.#release(pending);
    const nowMs = this.#nowMs();
    const untilMs = nowMs + Math.min(bytes, BUSY_BYTES_MAX) / BYTES_PER_MS;
    const copyMs = nowMs + (REST_FACTOR * bytes) / BYTES_PER_MS;
    if (bytes > RESTLESS_BYTES_MAX) this.#rests.set(name, { untilMs, copyMs, bytes });
    else this.#rests.delete(name);
    // A change during the copy was listed before the key's size was known.
    const next = this.#find(name);
    if (next === undefined) return;
    next.bytes = bytes;
    this.#enqueue(next);
  }

  /** Lists a very large key again if it must wait. `pending.bytes` must be current. */
  putOff(pending: Pending): boolean {
    const nowMs = this.#nowMs();
    if (this.isUrgent || pending.bytes <= BUSY_BYTES_MAX || pending.failures > 0 || !this.#isPutOff(pending))
      return false;
    const rest = this.#rests.get(pending.name)!;
    if (nowMs >= rest.copyMs && nowMs >= (pending.changedMs ?? 0) + QUIET_MS && !this.hasChanged(pending))
      return false;
    rest.untilMs = nowMs + MEASURE_EVERY_MS;
    this.retry(pending);
    return true;
  }

  /** Lists a key again that has turned out to be large, or whose copy has differed. */
  retry(pending: Pending): void {
    this.#active.delete(pending.name);
    const later = this.#find(pending.name);
    if (later !== undefined) {
      this.#release(later);
      pending.changedMs = later.changedMs ?? pending.changedMs;
      pending.checksFirst &&= later.checksFirst;
    }
    this.#enqueue(pending);
  }

  #take(queue: Map<string, Pending>, countMax: number): Pending[] {
    const nowMs = this.#nowMs();
    const taken: Pending[] = [];
    for (const pending of queue.values()) {
      const isResting = !this.isUrgent && nowMs < (this.#rests.get(pending.name)?.untilMs ?? 0);
      if (isResting || this.#active.has(pending.name)) continue;
      queue.delete(pending.name);
      this.#active.set(pending.name, [pending, nowMs]);
      if (taken.push(pending) === countMax) break;
    }
    return taken;
  }

  #isPutOff({ name }: Pending): boolean {
    return (this.#rests.get(name)?.bytes ?? 0) > BUSY_BYTES_MAX;
  }

  #add(name: string, isScanned: boolean): Pending {
    const bytes = this.#rests.get(name)?.bytes ?? 0;
    const pending = {
      name,
      sinceMs: this.#nowMs(),
      changedMs: undefined,
      isScanned,
      checksFirst: false,
      bytes,
      failures: 0,
    };
    this.#bytes += PENDING_BYTES + name.length;
    if (isScanned) this.scanned++;
    (bytes > SMALL_BYTES_MAX ? this.#large : this.#small).set(name, pending);
    return pending;
  }

  #enqueue(pending: Pending): void {
    const [own, other] =
      pending.bytes > SMALL_BYTES_MAX ? [this.#large, this.#small] : [this.#small, this.#large];
    other.delete(pending.name);
    own.set(pending.name, pending);
  }

  #release({ name, isScanned }: Pending): void {
    this.#bytes -= PENDING_BYTES + name.length;
    if (isScanned) this.scanned--;
  }

  #find(name: string): Pending | undefined {
    return this.#small.get(name) ?? this.#large.get(name);
  }

  *#all(): Generator<Pending, void> {
    for (const [pending] of this.#active.values()) yield pending;
    yield* this.#large.values();
    yield* this.#small.values();
  }
}

function nameOf(database: number, key: Uint8Array): string {
  return `${database} ${nameOfBytes(key)}`;
}

export function databaseOf({ name }: Pending): number {
  return Number.parseInt(name, 10);
}

export function keyOf({ name }: Pending): Uint8Array {
  return bytesOfName(name.slice(name.indexOf(" ") + 1));
}
