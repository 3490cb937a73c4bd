import type { Mutation } from "../../protocol/log/mutations.ts";
import type { Call, ErrorResponse, Query } from "../../protocol/messages.ts";
import type { Transaction } from "./transaction.ts";
import type { WorkMeter } from "./work-meter.ts";

/** Executes Redis commands for a shard, which does not know their syntax or their replies. */
export interface CommandRunner {
  /**
   * Returns the encoded result, borrowed until the next call. If it returns an error or throws, the shard rolls back all writes.
   *
   * The runner measures each atomic step with `work`. All shards of a node pass the same meter, and their transactions charge it.
   */
  run(request: Call | Query, transaction: Transaction, work: WorkMeter): Uint8Array | ErrorResponse;
  /** The blocked clients. */
  readonly waiters: WriteListener;
}

export interface WriteListener {
  /** Called on the leader after each write request. The listener may read from the transaction, and may send new requests. */
  executed(transaction: Transaction, mutations: readonly Mutation[]): void;
  /** Called on each replica that applies a write. */
  committed(mutations: readonly Mutation[]): void;
}
