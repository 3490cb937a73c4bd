import type { MemoryAccount } from "../memory/memory-account.ts";

/** The memory of a queue's reference to a message. */
const REFERENCE_BYTES = 256;

/**
 * The large messages in a connection's send queue. All subscribers share one copy of each, so the account is
 * charged once, until the last of them has sent it.
 */
export class SharedMessages {
  readonly #account: MemoryAccount;
  /** Oldest first, each with the position of its end among all bytes that the connection has sent. */
  readonly #queued: { readonly message: Uint8Array; readonly end: number }[] = [];
  #bytes = 0;

  constructor(account: MemoryAccount) {
    this.#account = account;
  }

  add(message: Uint8Array, end: number): void {
    this.#queued.push({ message, end });
    this.#bytes += message.length - REFERENCE_BYTES;
    this.#account.share(message, 1);
  }

  /**
   * Releases the messages that end at or before `position`, and returns the bytes that sharing saves after
   * it.
   */
  advance(position: number): number {
    for (let first = this.#queued[0]; first !== undefined; first = this.#queued[0]) {
      const { message, end } = first;
      if (end > position) return this.#bytes - Math.max(0, position - (end - message.length));
      this.#queued.shift();
      this.#bytes -= message.length - REFERENCE_BYTES;
      this.#account.share(message, -1);
    }
    return 0;
  }
}
