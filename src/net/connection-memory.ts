import type { Holder, Holding, MemoryAccount } from "../memory/memory-account.ts";
import { USE } from "../memory/uses.ts";
import { SharedMessages } from "./shared-messages.ts";

/** The memory of an idle connection. */
export const CONNECTION_BYTES = 12 * 1024;

/** Charges the socket buffers of a `BufferedConnection` to the node's account. */
export class ConnectionMemory {
  readonly holding: Holding;
  readonly #isBorrowed: boolean;
  readonly #resume: () => void;
  #shared: SharedMessages | undefined;
  /** The memory that is reserved for the large request that is arriving. */
  #reservedBytes = 0;
  /** Whether the input has grown because the node has read ahead. */
  #isAhead = false;
  #aheadBytes = 0;

  /**
   * `resume` is called when a request that has waited may be read. A connection that runs the command of an
   * HTTP request uses the holding of that request, which must be given as `borrowed`.
   */
  constructor(account: MemoryAccount, holder: Holder, resume: () => void, borrowed: Holding | undefined) {
    this.holding = borrowed ?? account.open(holder);
    this.#isBorrowed = borrowed !== undefined;
    this.#resume = resume;
    this.holding.set(USE.connections, CONNECTION_BYTES);
  }

  /**
   * Whether the node is short of memory, and the connection must finish some requests before the next. An
   * HTTP request has no other command that could finish.
   */
  get isBusy(): boolean {
    const { account, workBytes } = this.holding;
    return account.isShort && !this.#isBorrowed && workBytes - this.#reservedBytes > account.smallBytes;
  }

  /** Whether the node may read requests that it cannot handle yet. If so, they count as read ahead. */
  readAhead(): boolean {
    const { mayReadAhead } = this.holding.account;
    this.#isAhead ||= mayReadAhead;
    return mayReadAhead;
  }

  /**
   * Whether more of an incomplete request may be read. A large request reserves all that its headers have
   * announced, so that it can finish whatever the other connections do.
   */
  mayReceive(bufferedBytes: number, announcedBytes: number): boolean {
    const reserved = this.#reservedBytes;
    if (bufferedBytes <= this.holding.account.smallBytes) return true;
    if (bufferedBytes < reserved && announcedBytes <= reserved) return true;
    // The reader doubles its buffer for a request whose whole length is unknown.
    const bytes = bufferedBytes < reserved ? announcedBytes : Math.max(announcedBytes, 2 * bufferedBytes);
    if (!this.holding.request(bytes - reserved, this.#resume, "upload")) return false;
    this.holding.add(USE.requests, bytes - reserved);
    this.#reservedBytes = bytes;
    this.chargeInput(bufferedBytes);
    return true;
  }

  /** Ends the reservation, because the request is complete. The protocol charges for it from now on. */
  parsed(): void {
    if (this.#reservedBytes === 0) return;
    this.holding.add(USE.requests, -this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  chargeInput(bufferedBytes: number): void {
    const bytes = Math.max(0, bufferedBytes - this.#reservedBytes);
    const aheadBytes = this.#isAhead ? bytes : 0;
    this.holding.add(USE.readAhead, aheadBytes - this.#aheadBytes);
    this.#aheadBytes = aheadBytes;
    this.holding.set(USE.input, bytes - aheadBytes);
    this.#isAhead &&= bytes > 0;
  }

  /** `takenBytes`: how many bytes the operating system has taken so far. */
  chargeOutput(unreadBytes: number, takenBytes: number): void {
    const { holding } = this;
    if (holding.messageBytes === 0) {
      holding.set(USE.output, unreadBytes);
      return;
    }
    // The client reads the oldest bytes first, so assume that the messages are the newest.
    holding.messageBytes = Math.min(holding.messageBytes, unreadBytes);
    holding.set(USE.output, unreadBytes - holding.messageBytes);
    holding.set(USE.messages, holding.messageBytes - (this.#shared?.advance(takenBytes) ?? 0));
  }

  /** Records that the send queue holds `message` itself, which ends at the position `end`. */
  share(message: Uint8Array, end: number): void {
    this.#shared ??= new SharedMessages(this.holding.account);
    this.#shared.add(message, end);
  }

  close(): void {
    this.#shared?.advance(Number.POSITIVE_INFINITY);
    if (!this.#isBorrowed) this.holding.close();
  }
}
