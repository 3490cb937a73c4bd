import { HANGING_WAIT_MS } from "./hang-limit.ts";

interface Deadline {
  /** In a test, set this only if the deadline itself is the check. By default, only a hanging wait fails. */
  readonly deadlineMs?: number;
}

interface Polling extends Deadline {
  /** How often the condition is checked. */
  readonly intervalMs?: number;
}

/**
 * Waits until `condition` returns something other than `undefined` or `false`, and resolves to it. An error
 * of `condition` counts as "not yet". After `deadlineMs`, rejects with `what` and the last error.
 */
export async function eventually<T>(
  what: string,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  { deadlineMs = HANGING_WAIT_MS, intervalMs = 10 }: Polling = {},
): Promise<T> {
  const deadline = performance.now() + deadlineMs;
  let problem: unknown;
  for (;;) {
    try {
      const found = await condition();
      if (found !== undefined && found !== false) return found;
      problem = undefined;
    } catch (error) {
      problem = error;
    }
    if (performance.now() > deadline) {
      throw new Error(`timed out after ${deadlineMs} ms waiting for: ${what}`, { cause: problem });
    }
    await Bun.sleep(intervalMs);
  }
}

/** Resolves like `promise`, or rejects after `deadlineMs` with `what`. */
export function within<T>(
  what: string,
  promise: Promise<T>,
  { deadlineMs = HANGING_WAIT_MS }: Deadline = {},
): Promise<T> {
  const { promise: late, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => reject(new Error(`timed out after ${deadlineMs} ms waiting for: ${what}`)),
    deadlineMs,
  );
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}
