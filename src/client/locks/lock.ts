/**
 * Locks. The holder is the client whose random id is in the lock's key, which expires unless it is renewed.
 * Only a transaction that finds the key missing writes it, and the revision of that write is the fencing
 * token. Nothing else matters for mutual exclusion.
 *
 * A queue gives order, and wakes one waiter at a time. The key `:last` has the id of the last waiter. Each
 * waiter has a key of its own, and watches that of its predecessor; only the first one watches the lock. A
 * waiter that gives up leaves the id of its predecessor in its key. If a waiter dies, its key expires, and
 * its successor competes with the first one.
 */
import type { TransactionResult } from "../../../protocol/client/transaction-messages.ts";
import { FlotillaError } from "../errors.ts";
import type { RequestRunner } from "../request-runner.ts";
import type { Comparison, Operation } from "../transactions/compare-and-run.ts";
import { KeyLease, type LeaseRunner } from "./lease.ts";
import { type LockStore, lockKeyOf, untilAborted, untilReplaced } from "./lock-keys.ts";

export interface Lock extends AsyncDisposable {
  /** Higher than that of every earlier holder of this lock. */
  readonly fencingToken: number;
  /**
   * Aborts with LOCK_LOST when the lock is released or its client is closed, and when the lock may be lost:
   * its key was deleted, or 90% of `ttlMs` have passed since the last successful renewal was sent. The client
   * renews after each third of `ttlMs`.
   */
  readonly signal: AbortSignal;
  /**
   * Holds as long as the lock is held. A transaction that includes it cannot write after another client has
   * taken the lock.
   */
  readonly fence: Comparison;
  /**
   * Does nothing to a later holder. Disposal does the same but ignores errors, because the lock expires
   * anyway.
   */
  release(): Promise<void>;
}

export interface TryLockOptions {
  /**
   * How long the lock outlasts a holder that has stopped renewing it, from 100 ms to one day. Default 10,000.
   */
  readonly ttlMs?: number | undefined;
}

export interface LockOptions extends TryLockOptions {
  /** Ends the wait with TIMEOUT. It has no effect on a lock that is held. */
  readonly signal?: AbortSignal | undefined;
}

type Runner = LeaseRunner & Pick<RequestRunner, "drawToken">;

const TTL_MS = 10_000;
/** A caller that gives up may close its client next, so it first gets this long to leave the queue. */
const CLEANUP_MS = 500;
/** The value of a waiter's key while it waits. */
const WAITING = "";
/** How often a lock may arrive with less than half of its time left. */
const LATE_GRANTS_MAX = 3;

/** One call of `lock` or `tryLock`. */
export class LockRequest {
  readonly #store: LockStore;
  readonly #runner: Runner;
  readonly #ttlMs: number;
  readonly #signal: AbortSignal | undefined;
  readonly #id: string;
  readonly #key: string;
  readonly #lastKey: string;
  readonly #ownKey: string;
  #predecessor: string | undefined;
  #lateGrants = 0;

  /** Throws `FlotillaError` if the name is invalid. */
  constructor(store: LockStore, runner: Runner, name: string, { ttlMs = TTL_MS, signal }: LockOptions = {}) {
    this.#store = store;
    this.#runner = runner;
    this.#ttlMs = ttlMs;
    this.#signal = signal;
    this.#id = `${runner.drawToken().toString(36)}-${runner.drawToken().toString(36)}`;
    this.#key = lockKeyOf(name);
    this.#lastKey = `${this.#key}:last`;
    this.#ownKey = this.#keyOfWaiter(this.#id);
  }

  /**
   * The signal ends the wait, also while the cluster does not respond. The keys are then cleaned up in the
   * background.
   */
  async acquire(): Promise<Lock> {
    const signal = this.#signal;
    throwIfAborted(signal);
    const acquiring = this.#acquire();
    await untilAborted(acquiring, signal);
    if (signal?.aborted) {
      await new Promise<void>((resolve) => {
        const timer = this.#runner.timer(CLEANUP_MS, resolve);
        const cleanup = acquiring.then((lock) => lock.release()).catch(() => undefined);
        void cleanup.then(() => timer.cancel()).then(resolve);
      });
    }
    throwIfAborted(signal);
    return acquiring;
  }

  /** `undefined`: another client holds the lock or waits for it. Nothing is written then. */
  async tryAcquire(): Promise<Lock | undefined> {
    try {
      for (;;) {
        const sentMs = this.#runner.nowMs();
        const { succeeded, revision, results } = await this.#takeIfFree([
          { get: this.#key },
          { get: this.#lastKey },
        ]);
        if (succeeded) {
          const lock = await this.#granted(revision, sentMs);
          if (lock !== undefined) return lock;
        } else {
          const [holder, last] = results.map(textOf);
          if (holder !== undefined || !(await this.#deleteDesertedQueue(last!))) return undefined;
        }
      }
    } catch (error) {
      // A request that failed may still have taken the lock. If this fails too, the key expires.
      await this.#deleteIfOwn(this.#key).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Waiters that give up together can leave `:last` behind, with the id of one of them. Returns `false` if a
   * client still waits.
   */
  async #deleteDesertedQueue(last: string): Promise<boolean> {
    for (let id: string | undefined = last; id !== undefined; ) {
      id = await this.#store.getText(this.#keyOfWaiter(id));
      if (id === WAITING) return false;
    }
    const key = this.#lastKey;
    return (await this.#store.compareAndRun({ compare: [{ key, value: last }], success: [{ delete: key }] }))
      .succeeded;
  }

  async #acquire(): Promise<Lock> {
    try {
      return (await this.#takeOrEnqueue()) ?? (await this.#wait());
    } catch (error) {
      // A request that failed may still have taken the lock. If these fail too, the keys expire.
      await Promise.allSettled([this.#leaveQueue(), this.#deleteIfOwn(this.#key)]);
      throw error;
    }
  }

  async #takeOrEnqueue(): Promise<Lock | undefined> {
    const sentMs = this.#runner.nowMs();
    const { succeeded, revision, results } = await this.#takeIfFree([
      { get: this.#lastKey },
      this.#put(this.#lastKey, this.#id),
      this.#put(this.#ownKey, WAITING),
    ]);
    if (succeeded) return await this.#granted(revision, sentMs);
    this.#predecessor = textOf(results[0]!);
    return undefined;
  }

  /** Takes the lock if it has neither a holder nor a waiter, and otherwise runs `failure`. */
  #takeIfFree(failure: readonly Operation[]): Promise<TransactionResult> {
    return this.#store.compareAndRun({
      compare: [
        { key: this.#key, exists: false },
        { key: this.#lastKey, exists: false },
      ],
      success: [this.#put(this.#key, this.#id)],
      failure,
    });
  }

  async #wait(): Promise<Lock> {
    const place = new KeyLease(this.#runner, this.#ttlMs, this.#runner.nowMs(), async () => {
      const [isQueued] = await Promise.all([
        this.#renew(this.#ownKey, WAITING),
        this.#renew(this.#lastKey, this.#id),
      ]);
      return isQueued;
    });
    try {
      while (this.#predecessor !== undefined)
        this.#predecessor = await this.#until(
          this.#keyOfWaiter(this.#predecessor),
          (value) => value !== WAITING,
        );
      for (;;) {
        await this.#until(this.#key, () => false);
        const lock = await this.#takeFromQueue();
        if (lock !== undefined) return lock;
      }
    } finally {
      place.end("the wait is over");
    }
  }

  async #takeFromQueue(): Promise<Lock | undefined> {
    const sentMs = this.#runner.nowMs();
    const { succeeded, revision } = await this.#store.compareAndRun({
      compare: [{ key: this.#key, exists: false }],
      success: [this.#put(this.#key, this.#id), { delete: this.#ownKey }],
    });
    if (!succeeded) return undefined;
    // This only saves the next client a detour through the queue.
    this.#deleteIfOwn(this.#lastKey).catch(() => undefined);
    return await this.#granted(revision, sentMs);
  }

  /** `undefined`: the reply came so late that the caller might begin its work on a lock that has expired. */
  async #granted(fencingToken: number, sentMs: number): Promise<Lock | undefined> {
    if (this.#runner.nowMs() - sentMs < this.#ttlMs / 2) return this.#hold(fencingToken, sentMs);
    if (++this.#lateGrants === LATE_GRANTS_MAX)
      throw new FlotillaError(
        "TIMEOUT",
        "lock: the cluster needs more than half of ttlMs to respond; raise it",
        "notDone",
      );
    await this.#deleteIfOwn(this.#key);
    return undefined;
  }

  #hold(fencingToken: number, sentMs: number): Lock {
    const lease = new KeyLease(this.#runner, this.#ttlMs, sentMs, () => this.#renew(this.#key, this.#id));
    // A deletion would otherwise go unnoticed until the next renewal. If this watch fails, the lease still
    // holds.
    this.#until(this.#key, (value) => value !== this.#id, lease.signal).then(
      () => lease.end("the lock has expired or was deleted"),
      () => undefined,
    );
    const release = (): Promise<void> => {
      lease.end("the lock was released");
      return this.#deleteIfOwn(this.#key);
    };
    return {
      fencingToken,
      get signal() {
        return lease.signal;
      },
      fence: { key: this.#key, value: this.#id },
      release,
      [Symbol.asyncDispose]: () => release().catch(() => undefined),
    };
  }

  #leaveQueue(): Promise<unknown> {
    const handOn = (key: string): Operation =>
      this.#predecessor === undefined ? { delete: key } : this.#put(key, this.#predecessor);
    return this.#store.compareAndRun({
      compare: [{ key: this.#lastKey, value: this.#id }],
      success: [handOn(this.#lastKey), { delete: this.#ownKey }],
      failure: [handOn(this.#ownKey)],
    });
  }

  /** Waits until the key is missing or its value `isAwaited`, and returns the value. */
  async #until(
    key: string,
    isAwaited: (value: string) => boolean,
    signal = this.#signal,
  ): Promise<string | undefined> {
    for (;;) {
      throwIfAborted(signal);
      const value = await this.#store.getText(key);
      if (value === undefined || isAwaited(value)) return value;
      await untilReplaced(this.#store, key, value, signal);
    }
  }

  async #renew(key: string, value: string): Promise<boolean> {
    return (await this.#store.compareAndRun({ compare: [{ key, value }], success: [this.#put(key, value)] }))
      .succeeded;
  }

  async #deleteIfOwn(key: string): Promise<void> {
    await this.#store.compareAndRun({ compare: [{ key, value: this.#id }], success: [{ delete: key }] });
  }

  #put(key: string, value: string): Operation {
    return { put: key, value, ttlMs: this.#ttlMs };
  }

  #keyOfWaiter(id: string): string {
    return `${this.#key}:${id}`;
  }
}

function textOf(result: TransactionResult["results"][number]): string | undefined {
  return result.kind === "get" && result.value !== undefined
    ? new TextDecoder().decode(result.value)
    : undefined;
}

function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted)
    throw new FlotillaError("TIMEOUT", "lock: the signal ended the wait", "notDone", {
      cause: signal.reason,
    });
}
