/** How the replicas of a shard run Redis commands without knowing them. */
import type { Call, ClientRequest, ClientResponse, ErrorResponse, Query } from "./messages.ts";

/** The keys of one shard, as the commands of a call see them: in the call's keyspace, with the changes of earlier commands. */
export interface CallStore {
  /** Answers a request on keys at once. The response is borrowed until the next call. */
  execute(request: ClientRequest): ClientResponse;
  /** A mark by which `isUnchanged` tells whether the key has changed since. */
  markOf(key: Uint8Array): string;
  isUnchanged(key: Uint8Array, mark: string): boolean;
  /** What clients that watch keys are told of the next changes; `undefined`: that follows from the request. */
  changeNames?: ChangeNames | undefined;
}

/** Redis' names for changes of keys. */
export interface ChangeNames {
  readonly put: string;
  readonly delete: string;
}

export interface CallRunner {
  /**
   * Runs the commands of a call. Returns the reply in Redis' protocol, borrowed until the next call, or the reason why none of them
   * takes effect.
   */
  run(call: Call | Query, store: CallStore): Uint8Array | ErrorResponse;
}
