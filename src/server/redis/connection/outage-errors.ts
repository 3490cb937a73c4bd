/**
 * How a Redis connection reports an outage. Redis itself is either unreachable or loading its data, so many
 * libraries retry only after a lost connection or LOADING, and treat any other error as fatal.
 */

/** `errors`: CLUSTERDOWN, TRYAGAIN and TIMEOUT. `reconnect`: see `translateOutage`. */
export type OutageMode = "errors" | "reconnect";

export interface OutageOptions {
  readonly mode: OutageMode;
  /** How long a blocking command such as BLPOP keeps waiting before it reports the outage. */
  readonly blockingMs: number;
}

/** The connection closes instead of replying. */
export const CLOSE = Symbol("close");

const NOTHING_DONE = /^(CLUSTERDOWN|TRYAGAIN) /;

export function isOutage(error: string): boolean {
  return translateOutage(error) !== undefined;
}

/**
 * Returns what the mode `reconnect` reports for an error of the node, or `undefined` if the error is not an
 * outage. LOADING promises that nothing was done, so an unknown outcome must close the connection instead.
 */
export function translateOutage(error: string): string | typeof CLOSE | undefined {
  if (error.startsWith("TIMEOUT ")) return CLOSE;
  return NOTHING_DONE.test(error) ? error.replace(NOTHING_DONE, "LOADING ") : undefined;
}
