/**
 * The pause of a background client between two requests, so that it does not take all CPU time, or the
 * duration of an injected stall. No assertion may depend on it: a test that waits for something uses
 * `eventually`.
 */
export function pace(pauseMs: number): Promise<void> {
  return Bun.sleep(pauseMs);
}
