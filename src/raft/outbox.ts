import type { RaftMessage } from "../../protocol/peer/peer-messages.ts";

/** A shared empty array, which saves an allocation for each empty list in an `Output`. */
export const NOTHING: readonly never[] = Object.freeze([]);

/**
 * The messages of the next Output, in two lists: those that may leave before the Output's log write is
 * durable, and those that may not.
 *
 * Appends and heartbeats may leave at once. A leader writes its own log while its followers write theirs
 * (thesis §10.2.1), and its vote for itself was durable before it was elected. Heartbeat replies, pre-votes
 * and `timeoutNow` promise nothing that a crash could undo. Votes, the candidate's own included, and replies
 * to appends have to wait (Raft figure 2, "updated on stable storage before responding").
 */
export class Outbox {
  #now: RaftMessage[] = [];
  #afterSync: RaftMessage[] = [];

  now(message: RaftMessage): void {
    this.#now.push(message);
  }

  afterSync(message: RaftMessage): void {
    this.#afterSync.push(message);
  }

  get empty(): boolean {
    return this.#now.length === 0 && this.#afterSync.length === 0;
  }

  takeNow(): readonly RaftMessage[] {
    if (this.#now.length === 0) return NOTHING;
    const messages = this.#now;
    this.#now = [];
    return messages;
  }

  takeAfterSync(): readonly RaftMessage[] {
    if (this.#afterSync.length === 0) return NOTHING;
    const messages = this.#afterSync;
    this.#afterSync = [];
    return messages;
  }
}
