/** How often a condition is checked. */
const LOOK_EVERY_MS = 10;

/**
 * Waits until `condition` returns something other than `undefined` or `false`, and resolves to it. An error
 * of `condition` counts as "not yet". After `timeoutMs`, rejects with `what` and the last error.
 */
export async function eventually<T>(
  what: string,
  timeoutMs: number,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  intervalMs = LOOK_EVERY_MS,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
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
      throw new Error(`timed out after ${timeoutMs} ms waiting for: ${what}`, { cause: problem });
    }
    await Bun.sleep(intervalMs);
  }
}

/** Resolves like `promise`, or rejects after `timeoutMs` with `what`. */
export function within<T>(what: string, timeoutMs: number, promise: Promise<T>): Promise<T> {
  const { promise: late, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => reject(new Error(`timed out after ${timeoutMs} ms waiting for: ${what}`)),
    timeoutMs,
  );
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}
