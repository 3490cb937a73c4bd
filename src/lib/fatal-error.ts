/**
 * A broken invariant or a failing disk. Any other exception fails only the request that caused it, but this
 * one stops the node.
 */
export class FatalError extends Error {
  /** A subclass returns `false` for the cases in which nothing has happened. */
  get stopsNode(): boolean {
    return true;
  }
}
