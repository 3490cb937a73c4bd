/**
 * Why a node cannot start: its port is in use, its data directory is held by another process, or belongs to
 * another node or cluster. `message` is a sentence for the user; nothing on disk was changed.
 */
export class StartError extends Error {
  override readonly name = "StartError";
  /** The cluster has removed this node, so no later start can succeed. */
  readonly isRemoved: boolean;

  constructor(message: string, options: ErrorOptions & { readonly isRemoved?: boolean } = {}) {
    super(message, options);
    this.isRemoved = options.isRemoved === true;
  }
}
