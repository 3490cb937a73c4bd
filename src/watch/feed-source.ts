import type { ChangePage, Changes, WatchStart } from "../../protocol/client/feed-messages.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";

/**
 * What a reader of the change feed needs from the client library, or from a node that watches for an HTTP
 * client.
 */
export interface FeedSource {
  /** Ranges that cover all shards, each of which a group has or once had. */
  readonly groups: readonly ShardRange[];
  /** The slot of all keys, if the keyspace is colocated. */
  readonly keyspaceSlot: number | undefined;
  /** How long a request may wait for changes. */
  readonly waitMs: number;
  /** Whether the consumer also gets the pages without changes. */
  readonly wantsProgress: boolean;
  /** The requests reject with a `CodedError`. The caller owns the bytes of a page. */
  start(request: WatchStart): Promise<ChangePage>;
  /**
   * The page may also hold changes for the filters of other watchers. `isBusy`: the last page had changes.
   */
  changes(request: Changes, isBusy: boolean): Promise<ChangePage>;
  /**
   * Waits before the next attempt after `failures` retryable errors in a row. `false`: the source is closed.
   * Rejects to give up.
   */
  backOff(error: CodedError, failures: number): Promise<boolean>;
  /** Makes the kind of error that the requests reject with. */
  errorOf(code: ErrorName, message: string): CodedError;
}

export interface CodedError extends Error {
  readonly code: ErrorName;
}
