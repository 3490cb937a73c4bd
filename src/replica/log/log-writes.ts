import { INDEX_ZERO, type LogIndex, type Term } from "../../../protocol/ids.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";

/** What one group added to a flush, and the messages that may be sent once that flush is durable. */
export interface LogWrite {
  lastIndex: LogIndex;
  /** The term of the last added entry, or `undefined` if the group added no entries. */
  lastTerm: Term | undefined;
  readonly messages: GroupMessage[];
}

/**
 * A group's log writes that are not durable yet: those gathered since the last flush began, and those in the
 * flush in progress.
 */
export class LogWrites {
  #gathered: LogWrite | undefined;
  #flushing: LogWrite | undefined;

  get hasGathered(): boolean {
    return this.#gathered !== undefined;
  }

  get isFlushing(): boolean {
    return this.#flushing !== undefined;
  }

  /**
   * Records a write of the group to the log store. `entries` may be empty, as when only a vote is written.
   */
  add(entries: readonly Entry[]): void {
    this.#gathered ??= { lastIndex: INDEX_ZERO, lastTerm: undefined, messages: [] };
    const last = entries.at(-1);
    if (last === undefined) return;
    this.#gathered.lastIndex = last.index;
    this.#gathered.lastTerm = last.term;
  }

  /**
   * Holds messages back until everything that the group has written so far is durable. Returns `false` if
   * everything is durable already, in which case the caller may send the messages at once.
   */
  hold(messages: readonly GroupMessage[]): boolean {
    const write = this.#gathered ?? this.#flushing;
    write?.messages.push(...messages);
    return write !== undefined;
  }

  /** To be called when the log store begins a flush, which includes everything gathered so far. */
  flushStarted(): void {
    assert(this.#flushing === undefined, "a flush of a group's log began before the last one ended");
    this.#flushing = this.#gathered;
    this.#gathered = undefined;
  }

  /** To be called when the flush has ended. Returns the group's write that is now durable, if any. */
  flushEnded(): LogWrite | undefined {
    const write = this.#flushing;
    this.#flushing = undefined;
    return write;
  }
}
