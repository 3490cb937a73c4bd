import type { MemoryAccount } from "./memory-account.ts";
import type { Reserve } from "./reserve.ts";
import { isWork, USE, USE_NAMES, type Use } from "./uses.ts";

/** A client makes progress each time that it has sent or read this much. */
const PROGRESS_BYTES = 64 * 1024;

/** What a holding needs memory for: a request that is still arriving, or a reply. */
export type Need = "upload" | "reply";

/** The connection that owns a holding. */
export interface Holder {
  /** All bytes that the client has sent and read so far. */
  readonly movedBytes: number;
  /** The replies and messages that the operating system has refused, because the client has not read. */
  readonly queuedBytes: number;
  /** Whether the next step is the client's: to send more, or to read. */
  readonly awaitsClient: boolean;
  /** Whether a blocking command such as BLPOP waits for data. */
  readonly awaitsData?: boolean;
  /** Called when a request of the holding has joined the line. */
  onWait?(): void;
  /** Logs the reason, and closes the connection and its holding at once. */
  disconnect(reason: string): void;
}

/** What one connection, or one HTTP request, has charged to the account. */
export class Holding {
  readonly account: MemoryAccount;
  readonly holder: Holder;
  bytes = 0;
  /** The part of `bytes` for which `isWork` holds. */
  workBytes = 0;
  /** How many of the client's unread bytes are published messages, the shared ones included. */
  messageBytes = 0;
  /** The number of its requests in the line. */
  waiting = 0;
  /** Whether the client has sent and read nothing between the last two sweeps. */
  isIdle = false;
  /** Whether the client is gone. Its replies are dropped, so its requests do not wait for memory. */
  isAbandoned = false;
  isClosed = false;
  readonly #bytes = new Float64Array(USE_NAMES.length);
  /** The reserve that pays for `workBytes`, if the account had no room. */
  #reserve: Reserve | undefined;
  /** The running time of the last sweep at which the client was not stalled, or else of its first sweep. */
  #progressMs: number | undefined;
  /** `Holder.movedBytes` at the last sweep, and at the last progress. */
  #sweptBytes = 0;
  #progressBytes = 0;

  constructor(account: MemoryAccount, holder: Holder) {
    this.account = account;
    this.holder = holder;
  }

  get transactionBytes(): number {
    return this.#bytes[USE.transactions]!;
  }

  /** The messages that the client has fallen behind by, or 0 if they are few. */
  get backlogBytes(): number {
    const bytes = Math.min(this.messageBytes, this.holder.queuedBytes);
    return bytes > this.account.smallBytes ? bytes : 0;
  }

  /** What closing the connection would free, with shared messages but without subscriptions and the like. */
  get heldBytes(): number {
    const bytes = this.#bytes;
    const unreadBytes = Math.max(this.holder.queuedBytes, bytes[USE.output]! + bytes[USE.messages]!);
    return (
      unreadBytes +
      bytes[USE.input]! +
      bytes[USE.readAhead]! +
      bytes[USE.requests]! +
      bytes[USE.replies]! +
      bytes[USE.transactions]!
    );
  }

  /** Charges `bytes`, or releases them if the number is negative. Does nothing after `close`. */
  add(use: Use, bytes: number): void {
    if (bytes === 0 || this.isClosed) return;
    this.#bytes[use]! += bytes;
    this.bytes += bytes;
    if (isWork(use)) {
      this.workBytes += bytes;
      if (this.#reserve !== undefined) this.#reserve.usedBytes += bytes;
    }
    this.account.add(use, bytes);
  }

  set(use: Use, bytes: number): void {
    this.add(use, bytes - this.#bytes[use]!);
  }

  /** Whether `bytes` more may be charged now. If only a reserve has room, the holding begins to use it. */
  fits(bytes: number, need: Need = "reply"): boolean {
    const { account } = this;
    if (account.hasRoom(this, bytes) || this.isAbandoned) {
      this.#useReserve(undefined);
      return true;
    }
    if (Math.max(bytes, this.#bytes[USE.replies]!) <= account.smallBytes) return true;
    const reserve = account.reserves[need];
    const hasRoom = reserve.hasRoom(this.workBytes + bytes, reserve === this.#reserve ? this.workBytes : 0);
    if (hasRoom) this.#useReserve(reserve);
    return hasRoom;
  }

  /**
   * Like `fits`, but joins the line if the answer is no. When its turn has come, `resume` must request again
   * and charge the bytes before it returns. After `abandon`, it is called at the end of the turn, and
   * everything fits.
   */
  request(bytes: number, resume: () => void, need: Need = "reply"): boolean {
    if (this.fits(bytes, need)) return true;
    this.account.enqueue({ holding: this, bytes, need }, resume);
    return false;
  }

  /** Calls `repay` once the request is finished. Call it between requests. */
  settle(): void {
    if (this.workBytes <= this.account.smallBytes) this.repay();
  }

  /** Gives up the right to borrow, and the place in a reserve. */
  repay(): void {
    this.#useReserve(undefined);
    this.account.repay(this);
  }

  /**
   * Sets `use` to `bytes` of state that the client may keep for any time, or returns `false` if that does not
   * fit. While the others keep little, a single request or transaction fits whatever its size.
   */
  keep(use: Use, bytes: number): boolean {
    if (!this.account.mayKeep(use, this.#bytes[use]!, bytes)) return false;
    this.set(use, bytes);
    return true;
  }

  /** For how long the client has held more than `smallBytes` without progress, as of this sweep. */
  stalledMs(runningMs: number, smallBytes: number): number {
    const { movedBytes, awaitsClient, awaitsData } = this.holder;
    this.isIdle = movedBytes === this.#sweptBytes;
    this.#sweptBytes = movedBytes;
    const isStalled =
      (awaitsClient || awaitsData) &&
      this.heldBytes > smallBytes &&
      movedBytes < this.#progressBytes + PROGRESS_BYTES;
    if (!isStalled || this.#progressMs === undefined) {
      this.#progressMs = runningMs;
      this.#progressBytes = movedBytes;
    }
    return runningMs - this.#progressMs;
  }

  /** Leaves the line for good, but keeps the charges. */
  abandon(): void {
    this.isAbandoned = true;
    this.account.leaveLine(this);
  }

  /** Releases everything, and leaves the line. */
  close(): void {
    for (const name of USE_NAMES) this.set(USE[name], 0);
    this.isClosed = true;
    this.abandon();
    this.account.remove(this);
  }

  #useReserve(reserve: Reserve | undefined): void {
    if (this.#reserve !== undefined) this.#reserve.usedBytes -= this.workBytes;
    if (reserve !== undefined) reserve.usedBytes += this.workBytes;
    this.#reserve = reserve;
  }
}
