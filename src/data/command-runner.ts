import type { Call, ErrorResponse, Query } from "../../protocol/messages.ts";
import type { Transaction } from "./transaction.ts";

/** Executes Redis commands for a shard, which does not know their syntax or their replies. */
export interface CommandRunner {
  /**
   * Returns the encoded result, borrowed until the next call. If it returns an error or throws, the shard rolls back all writes.
   *
   * The runner must call `keepAlive` every few milliseconds during long work, so that the node can send its Raft heartbeats.
   */
  run(request: Call | Query, transaction: Transaction, keepAlive: () => void): Uint8Array | ErrorResponse;
}
