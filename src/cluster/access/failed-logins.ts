import type { Clock } from "../../env/env.ts";

const FAILURES_MAX = 20;
/**
 * For all users together. An application with a wrong password must not lock out others on its host at once.
 */
const FAILURES_OF_HOST_MAX = 200;
const WINDOW_MS = 60_000;
const KNOWN_MAX = 10_000;

/** Resolves with whether a password is correct; `undefined`: the node is too busy to check it. */
type Check = () => Promise<boolean | undefined>;

interface Failures {
  count: number;
  readonly sinceMs: number;
}

/**
 * Stops a host from guessing passwords: after some wrong ones for a user, or many for any user, it has to
 * wait.
 */
export class FailedLogins {
  readonly #clock: Pick<Clock, "nowMs">;
  /** By host, and by host and user, the oldest window first. */
  readonly #known = new Map<string, Failures>();
  /** By host and user: the last attempt in the queue. */
  readonly #queues = new Map<string, Promise<unknown>>();
  /** By host: the checks in flight. */
  readonly #inFlight = new Map<string, Set<Promise<unknown>>>();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /**
   * Runs `check` and counts a result of `false`. Resolves with `undefined`, without a check, if the host has
   * to wait. Attempts for one user run one at a time, so that concurrent connections cannot exceed the limit.
   */
  async attempt(host: string, user: string, check: Check): Promise<boolean | undefined> {
    const name = nameOf(host, user);
    const run = () => this.#run(host, name, check);
    const result = this.#queues.get(name)?.then(run, run) ?? run();
    this.#queues.set(name, result);
    try {
      return await result;
    } finally {
      if (this.#queues.get(name) === result) this.#queues.delete(name);
    }
  }

  async #run(host: string, name: string, check: Check): Promise<boolean | undefined> {
    let checks: Set<Promise<unknown>>;
    for (;;) {
      const allowed = FAILURES_OF_HOST_MAX - this.#countOf(host);
      if (allowed <= 0 || this.#countOf(name) >= FAILURES_MAX) return undefined;
      checks = this.#inFlight.get(host) ?? new Set();
      // Each check in flight may still fail.
      if (checks.size < allowed) break;
      await Promise.allSettled([[...checks].at(-1)]);
    }
    const result = check();
    this.#inFlight.set(host, checks.add(result));
    try {
      const isCorrect = await result;
      if (isCorrect === false) for (const key of [host, name]) this.#count(key);
      return isCorrect;
    } finally {
      checks.delete(result);
      if (checks.size === 0) this.#inFlight.delete(host);
    }
  }

  #count(name: string): void {
    if (this.#countOf(name) > 0) {
      this.#known.get(name)!.count++;
      return;
    }
    this.#known.set(name, { count: 1, sinceMs: this.#clock.nowMs() });
    if (this.#known.size <= KNOWN_MAX) return;
    for (const oldest of this.#known.keys()) {
      this.#known.delete(oldest);
      return;
    }
  }

  #countOf(name: string): number {
    const known = this.#known.get(name);
    if (known === undefined) return 0;
    if (this.#clock.nowMs() - known.sinceMs < WINDOW_MS) return known.count;
    this.#known.delete(name);
    return 0;
  }
}

/** A name of a user may be as long as a frame before authentication. */
function nameOf(host: string, user: string): string {
  return `${host} ${user.slice(0, 256)}`;
}
