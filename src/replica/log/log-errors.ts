import { FatalError } from "../../lib/fatal-error.ts";

/** The Raft log holds bytes that this node cannot have written. The log is never repaired automatically. */
export class LogDamageError extends FatalError {
  override readonly name = "LogDamageError";
}

/**
 * The log could not be made durable. The operating system may have marked the unwritten pages as clean, so a
 * second sync could succeed and prove nothing: the node must stop.
 */
export class LogSyncError extends FatalError {
  override readonly name = "LogSyncError";
}

export function syncFailed(path: string, error: unknown): LogSyncError {
  return new LogSyncError(`cannot make the Raft log durable: ${path}: ${(error as Error).message}`, {
    cause: error,
  });
}
