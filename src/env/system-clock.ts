import type { Clock, Timer } from "./env.ts";

/**
 * The time budget for the callbacks at the end of one turn. The remaining callbacks wait for the next turn,
 * so that sockets are served in between.
 */
const END_OF_TURN_MS_MAX = 1;

export function systemClock(): Clock {
  return new SystemClock();
}

class SystemClock implements Clock {
  #endOfTurn: (() => void)[] = [];
  #scheduled = false;

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  cpuMs(): number {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1000;
  }

  timer(delayMs: number, callback: () => void): Timer {
    const handle = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(handle), unref: () => void handle.unref() };
  }

  /**
   * Uses `setImmediate`, which fires after the pending socket events. One immediate runs all queued
   * callbacks.
   */
  endOfTurn(callback: () => void): void {
    this.#endOfTurn.push(callback);
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(this.#drain);
  }

  readonly #drain = (): void => {
    let done = 0;
    const untilMs = performance.now() + END_OF_TURN_MS_MAX;
    try {
      // Callbacks may add to the queue. A long scan does so for seconds, which is why the loop has a time
      // limit.
      while (done < this.#endOfTurn.length) {
        this.#endOfTurn[done++]!();
        if (performance.now() > untilMs) break;
      }
    } finally {
      if (done === this.#endOfTurn.length) {
        this.#endOfTurn.length = 0;
        this.#scheduled = false;
      } else {
        // The time is up, or a callback threw. The remaining callbacks run in the next turn.
        this.#endOfTurn.splice(0, done);
        setImmediate(this.#drain);
      }
    }
  };
}
