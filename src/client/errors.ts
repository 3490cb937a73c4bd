import { ERRORS, type ErrorName } from "../../protocol/errors.ts";

/**
 * What a failed write did. `notDone`: nothing, and it never will. `unknown`: it may have happened, or may
 * still happen.
 */
export type Outcome = "notDone" | "unknown";

/**
 * A failed request. `code` is one of the protocol's errors. `retryable`: the same request may succeed later.
 * `outcome`: whether a write or an administrative change may have happened nevertheless; for reads always
 * `notDone`. The client has already retried the request as often as was safe.
 */
export class FlotillaError extends Error {
  override readonly name = "FlotillaError";
  readonly code: ErrorName;
  readonly retryable: boolean;
  readonly outcome: Outcome;

  constructor(code: ErrorName, message: string, outcome: Outcome, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.retryable = ERRORS[code].retryable;
    this.outcome = outcome;
  }
}

/** The outcome of a write, for the end of an error message. */
export function outcomeInWords(outcome: Outcome): string {
  return outcome === "unknown" ? "it may have happened" : "nothing was changed";
}
