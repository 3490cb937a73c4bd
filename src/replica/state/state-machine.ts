import type { ClientResponse } from "../../../protocol/messages.ts";
import type { LockTable } from "../locks/lock-table.ts";
import type { EntryReader } from "./entry-codec.ts";

/** Receives, in order, the responses that only apply can compute: the ids of new sessions. */
export interface ResponseReceiver {
  resolve(response: ClientResponse): void;
}

/**
 * The state machine of a group: what its log entries do. It is deterministic, so every replica has the same
 * state at the same index. It uses no clock, no randomness and no hash order.
 */
export interface StateMachine {
  /** The latest deadline of any key, in log time. Once the log time has passed it, no key can expire. */
  readonly latestDeadlineMs: number;
  /** The system group has none. */
  readonly locks?: Pick<LockTable, "isEmpty" | "releases">;
  /** Applies the commands of one entry. Only the node that proposed the entry passes a `receiver`. */
  apply(commands: EntryReader, receiver: ResponseReceiver | undefined): void;
  /** Gives the engine the applied data that it lacks, because it is about to seal its memtable. */
  beforeSeal?(): void;
  /** The state outside of the engine's keys, as plain data for `restore`. */
  dump(): unknown;
  /** Throws `ProtocolError` (BAD_REQUEST) if `dump`, which another node sent, is invalid. */
  checkDump(dump: unknown): void;
  restore(dump: unknown): void;
}
