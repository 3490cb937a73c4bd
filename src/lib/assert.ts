import { FatalError } from "./fatal-error.ts";

/**
 * A broken invariant. The process can't trust its state any more and must stop, so never catch this to
 * continue.
 */
export class AssertionError extends FatalError {
  override readonly name = "AssertionError";
}

/**
 * Asserts an invariant, in production too. A failure stops the node (see `bin/node.ts`), because a store that
 * goes on with an impossible state loses data.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * Fails an assertion. Use `if (!condition) broken(...)` on hot paths, where building the message for `assert`
 * would cost too much.
 */
export function broken(message: string): never {
  throw new AssertionError(message);
}

/**
 * Call this in the default branch of a `switch` over a union. A missing case is then a compile error, and an
 * unexpected value fails an assertion at run time.
 */
export function unreachable(value: never, what: string): never {
  throw new AssertionError(`${what}: unexpected ${JSON.stringify(value)}`);
}
