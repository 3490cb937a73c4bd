import { INDEX_ZERO, type LogIndex, type Term } from "../../../protocol/ids.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";

/** What one group added to a flush, and the messages that may leave once it is durable. */
export interface LogWrite {
  lastIndex: LogIndex;
  /** `undefined`: the group added no entries. */
  lastTerm: Term | undefined;
  readonly messages: GroupMessage[];
}

/**
 * A group's log writes that are not durable yet: those gathered since the last flush began, and those in the
 * flush under way.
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

  /** The log store took something to write. */
  add(entries: readonly Entry[]): void {
    this.#gathered ??= { lastIndex: INDEX_ZERO, lastTerm: undefined, messages: [] };
    const last = entries.at(-1);
    if (last === undefined) return;
    this.#gathered.lastIndex = last.index;
    this.#gathered.lastTerm = last.term;
  }

  /**
   * Holds messages back until everything written so far is durable. Returns false if it is: they may leave at
   * once.
   */
  hold(messages: readonly GroupMessage[]): boolean {
    const write = this.#gathered ?? this.#flushing;
    write?.messages.push(...messages);
    return write !== undefined;
  }

  /** The log store begins a flush, which includes everything gathered so far. */
  flushStarted(): void {
    assert(this.#flushing === undefined, "a flush of a group's log began before the last one ended");
    this.#flushing = this.#gathered;
    this.#gathered = undefined;
  }

  /** The flush has ended: what it included is durable. */
  flushEnded(): LogWrite | undefined {
    const write = this.#flushing;
    this.#flushing = undefined;
    return write;
  }
}
