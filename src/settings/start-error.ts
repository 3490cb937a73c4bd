import type { ErrorName } from "../../protocol/errors.ts";

/**
 * Why a node cannot start: its port is in use, its data directory is held by another process, or belongs to
 * another node or cluster. `message` is a sentence for the user; nothing on disk was changed.
 */
export class StartError extends Error {
  override readonly name = "StartError";
  /** The cluster's error, if the cluster has rejected this node. */
  readonly refusal: ErrorName | undefined;

  constructor(message: string, options: ErrorOptions & { readonly refusal?: ErrorName } = {}) {
    super(message, options);
    this.refusal = options.refusal;
  }
}
