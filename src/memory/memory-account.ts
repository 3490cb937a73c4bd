/**
 * The one account for all memory that clients can make a node use
 * (`docs/internals/decisions/time-and-memory.md#the-memory-account`). Each connection has a `Holding` on it.
 * For example, a client announces a value of 8 MB. Its connection requests that much, and stops reading until
 * the request is granted.
 *
 * Charges never fail, because they record memory that is already in use. The account bounds the total in
 * four ways:
 *
 * - Large requests and replies wait in one line until there is room. Small ones never wait, and
 *   those that fit into a `Reserve` pass the line.
 * - Partly served requests may fill the account and then wait for each other. So the first in line may
 *   borrow beyond the limit, one holding at a time, until its request is finished.
 * - State that stays for as long as a client likes, such as a subscription, is refused if it does not fit.
 * - Connections are closed if their clients do not do their part: see `sweep` and `shed`.
 */

import type { Clock } from "../env/env.ts";
import { countGarbage } from "../lib/garbage.ts";
import { RunningTime } from "../lib/running-time.ts";
import { Reserve } from "./reserve.ts";
import { isWork, USE, USE_NAMES, type Use, type UseName } from "./uses.ts";

const KIB = 1024;
/** The range of `smallBytes`. An unauthenticated client may send no more than the minimum. */
const SMALL_BYTES_MAX = 64 * KIB;
const SMALL_BYTES_MIN = 16 * KIB;
/** A client makes progress if it sends or reads `PROGRESS_BYTES` within `STALL_MS_MAX`. */
export const STALL_MS_MAX = 10_000;
const PROGRESS_BYTES = 64 * KIB;
/** A longer time between two sweeps is a stall of this node, for which no client is to blame. */
const SWEEP_GAP_MS_MAX = 1000;
/** Subscribers that fall behind keep this share of the account, even if it is empty. */
const MESSAGES_SHARE = 1 / 4;
/** Subscriptions and the like are refused beyond this share of the account: see `mayKeep`. */
const KEPT_SHARE = 1 / 2;
/** While clients keep less than this share of the account, one more may fill the account. */
const LITTLE_SHARE = 1 / 8;
/** Pipelines that are read ahead may take this share of the account, even if it is empty. */
const READ_AHEAD_SHARE = 1 / 2;
/** Clients that only wait for data are not closed while together they hold less than this share. */
const BLOCKED_SHARE = 1 / 2;
/** Nothing slows down a client that sends and leaves, so the pipelines of such clients have a bound. */
const ABANDONED_SHARE = 1 / 4;
/**
 * Replies have a reserve of their own, so that no slow upload delays them. The largest value fits into it.
 */
const REPLY_RESERVE_SHARE = 1 / 8;
const UPLOAD_RESERVE_SHARE = 1 / 16;

interface Waiter {
  readonly holding: Holding;
  readonly bytes: number;
  readonly need: Need;
}

export interface MemoryAccountOptions {
  readonly maxBytes: number;
  /** By how much the largest request and its reply can exceed `maxBytes`. */
  readonly overdraftBytes: number;
}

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

export class MemoryAccount {
  readonly maxBytes: number;
  readonly reserves: Readonly<Record<Need, Reserve>>;
  usedBytes = 0;
  /** How many requests had to wait for memory, and how many connections were closed to free some. */
  waits = 0;
  disconnects = 0;
  /** The largest amount since the last sweep that `mayKeep` has refused because of open transactions. */
  #refusedBytes = 0;
  readonly #options: MemoryAccountOptions;
  readonly #clock: Pick<Clock, "endOfTurn">;
  readonly #bytes = new Float64Array(USE_NAMES.length);
  readonly #holdings = new Set<Holding>();
  /** The open holdings whose clients are gone. */
  readonly #abandoned = new Set<Holding>();
  /** The waiting requests in the order of their arrival, by the function that resumes each. */
  readonly #line = new Map<() => void, Waiter>();
  #borrower: Holding | undefined;
  /** The holding whose turn it is, while it resumes. */
  #resumed: Holding | undefined;
  #isScheduled = false;
  readonly #gauges: { readonly use: Use; readonly read: () => number; bytes: number }[] = [];
  /** For each message that several connections share, the number of those that have not sent it yet. */
  readonly #shared = new Map<Uint8Array, number>();
  readonly #running = new RunningTime(0, SWEEP_GAP_MS_MAX);

  constructor(clock: Pick<Clock, "endOfTurn">, options: MemoryAccountOptions) {
    this.#clock = clock;
    this.#options = options;
    this.maxBytes = options.maxBytes;
    this.reserves = {
      upload: new Reserve(UPLOAD_RESERVE_SHARE * this.maxBytes),
      reply: new Reserve(REPLY_RESERVE_SHARE * this.maxBytes),
    };
  }

  /** Whether connections should keep as little as they can. */
  get isShort(): boolean {
    return this.usedBytes >= this.maxBytes || this.#line.size > 0;
  }

  /** What each holding may use without waiting. That makes half of the account for all of them together. */
  get smallBytes(): number {
    return Math.max(SMALL_BYTES_MIN, Math.min(SMALL_BYTES_MAX, this.maxBytes / 2 / this.#holdings.size));
  }

  /**
   * Reading ahead does not join the line. Its client reads no reply meanwhile, and so would count as stalled
   * for as long as it waits.
   */
  get mayReadAhead(): boolean {
    return !this.isShort || this.#bytes[USE.readAhead]! < READ_AHEAD_SHARE * this.maxBytes;
  }

  get waiting(): number {
    return this.#line.size;
  }

  get uses(): Record<UseName, number> {
    return Object.fromEntries(USE_NAMES.map((name) => [name, this.#bytes[USE[name]]!])) as Record<
      UseName,
      number
    >;
  }

  /** The memory that no request in flight will release. */
  get keptBytes(): number {
    const bytes = this.#bytes;
    const watching = bytes[USE.subscriptions]! + bytes[USE.watchedKeys]! + bytes[USE.trackedKeys]!;
    return watching + bytes[USE.transactions]! + bytes[USE.pausedReads]! + bytes[USE.clientNames]!;
  }

  open(holder: Holder): Holding {
    const holding = new Holding(this, holder);
    this.#holdings.add(holding);
    return holding;
  }

  /** Charges `bytes`, or releases them if the number is negative. */
  add(use: Use, bytes: number): void {
    this.#bytes[use]! += bytes;
    this.usedBytes += bytes;
    if (bytes >= 0) return;
    countGarbage(-bytes);
    this.#schedule();
  }

  /** Charges what `read` returns, as of the latest sweep. For memory that has a limit of its own. */
  gauge(use: Use, read: () => number): void {
    this.#gauges.push({ use, read, bytes: 0 });
  }

  /** Adds or removes a connection that holds `message`, which is charged once for all of them. */
  share(message: Uint8Array, change: 1 | -1): void {
    const holders = (this.#shared.get(message) ?? 0) + change;
    if (holders === 0) this.#shared.delete(message);
    else this.#shared.set(message, holders);
    if (holders === Math.max(0, change)) this.add(USE.messages, change * message.length);
  }

  /**
   * Closes the subscribers that are furthest behind, while their messages do not fit. A publisher must not
   * wait for them.
   */
  shed(): void {
    while (this.usedBytes > this.maxBytes && this.#bytes[USE.messages]! > MESSAGES_SHARE * this.maxBytes)
      if (!this.#closeFurthestBehind((holding) => holding.backlogBytes)) return;
  }

  /** Closes the connections whose clients keep others waiting. Call it several times a second. */
  sweep(nowMs: number): void {
    for (const gauge of this.#gauges) {
      const bytes = gauge.read();
      this.add(gauge.use, bytes - gauge.bytes);
      gauge.bytes = bytes;
    }
    this.#running.tick(nowMs);
    const runningMs = this.#running.at(nowMs);
    const { smallBytes } = this;
    const stalled: Holding[] = [];
    for (const holding of this.#holdings)
      if (holding.stalledMs(runningMs, smallBytes) >= STALL_MS_MAX) stalled.push(holding);
    // The refused client may have wanted more in its following commands, so it gets some room to spare.
    const roomBytes = Math.max(2 * this.#refusedBytes, LITTLE_SHARE * this.maxBytes);
    const keptBytesMax =
      this.#refusedBytes > 0 ? KEPT_SHARE * this.maxBytes - roomBytes : Number.POSITIVE_INFINITY;
    this.#refusedBytes = 0;
    let wantedBytes = 0;
    for (const { bytes } of this.#line.values()) wantedBytes += bytes;
    let blockedBytes = 0;
    for (const { holder, heldBytes } of stalled) if (!holder.awaitsClient) blockedBytes += heldBytes;
    for (const holding of stalled.sort((a, b) => b.heldBytes - a.heldBytes)) {
      const causesRefusals = holding.transactionBytes > smallBytes && this.keptBytes > keptBytesMax;
      if (!causesRefusals && this.usedBytes + wantedBytes <= this.maxBytes) continue;
      if (!holding.holder.awaitsClient) {
        if (blockedBytes <= BLOCKED_SHARE * this.maxBytes) continue;
        blockedBytes -= holding.heldBytes;
      }
      const fault = `holds ${holding.heldBytes} bytes, and has made no progress for ${STALL_MS_MAX / 1000} s`;
      this.#disconnect(holding, fault);
    }
    // The reply of a write cannot wait for room, because its size is unknown until the write has happened.
    const outputBytesMax = this.maxBytes + this.reserves.reply.usedBytes + this.#options.overdraftBytes;
    while (this.#bytes[USE.output]! > outputBytesMax)
      if (!this.#closeFurthestBehind(({ isIdle, holder }) => (isIdle ? holder.queuedBytes : 0))) return;
  }

  /** See `Holding.fits`. */
  hasRoom(holding: Holding, bytes: number): boolean {
    if (holding === this.#borrower) return true;
    return (this.#line.size === 0 || holding === this.#resumed) && this.usedBytes + bytes <= this.maxBytes;
  }

  /**
   * Whether a client's lasting state may grow from `ownBytes` to `bytes`; see `Holding.keep`. If open
   * transactions are in the way, the next sweep closes those that have stalled.
   */
  mayKeep(use: Use, ownBytes: number, bytes: number): boolean {
    if (bytes <= this.smallBytes) return true;
    const { maxBytes } = this;
    const fitsWith = (keptBytes: number): boolean => {
      const isAlone = keptBytes - ownBytes < LITTLE_SHARE * maxBytes;
      // A stalled transaction is ended by closing its connection, so transactions may fill the whole account.
      if (use === USE.transactions) return keptBytes < maxBytes || isAlone;
      const bytesMax = isAlone ? maxBytes : KEPT_SHARE * maxBytes;
      return keptBytes - ownBytes + bytes <= bytesMax || keptBytes < LITTLE_SHARE * maxBytes;
    };
    if (fitsWith(this.keptBytes)) return true;
    if (fitsWith(this.keptBytes - this.#bytes[USE.transactions]!))
      this.#refusedBytes = Math.max(this.#refusedBytes, bytes);
    return false;
  }

  /** See `Holding.request`. */
  enqueue(waiter: Waiter, resume: () => void): void {
    const { holding } = waiter;
    const isNew = !this.#line.has(resume);
    this.#line.set(resume, waiter);
    this.#schedule();
    if (!isNew) return;
    this.waits++;
    holding.waiting++;
    holding.holder.onWait?.();
  }

  /** Lets the next in line borrow, if `holding` is the borrower and has had its turn. */
  repay(holding: Holding): void {
    if (holding !== this.#borrower || holding === this.#resumed) return;
    this.#borrower = undefined;
    this.#schedule();
  }

  /** See `Holding.close`. */
  remove(holding: Holding): void {
    this.#holdings.delete(holding);
    this.#abandoned.delete(holding);
    this.#leaveLine(holding);
  }

  /**
   * Keeps the holding of a client that is gone. If such clients hold too much, the largest is disconnected.
   */
  abandon(holding: Holding): void {
    holding.isAbandoned = true;
    this.#abandoned.add(holding);
    this.#leaveLine(holding);
    if (holding.heldBytes <= this.smallBytes) return;
    let [largest, bytes] = [holding, 0];
    for (const each of this.#abandoned) {
      bytes += each.bytes;
      if (each.bytes > largest.bytes) largest = each;
    }
    // The largest does not count, so that one pipeline of any size runs.
    if (bytes - largest.bytes > ABANDONED_SHARE * this.maxBytes)
      this.#disconnect(largest, "has left, so its unsent commands will not run");
  }

  #leaveLine(holding: Holding): void {
    for (const [resume, waiter] of holding.waiting > 0 ? this.#line : []) {
      if (waiter.holding !== holding) continue;
      this.#line.delete(resume);
      holding.waiting--;
      this.#clock.endOfTurn(resume);
    }
    if (holding === this.#borrower) this.#borrower = undefined;
    this.#schedule();
  }

  #closeFurthestBehind(behindBy: (holding: Holding) => number): boolean {
    let worst: Holding | undefined;
    for (const holding of this.#holdings)
      if (behindBy(holding) > (worst ? behindBy(worst) : 0)) worst = holding;
    if (worst !== undefined) this.#disconnect(worst, `has not read ${worst.holder.queuedBytes} bytes`);
    return worst !== undefined;
  }

  #disconnect(holding: Holding, fault: string): void {
    this.disconnects++;
    holding.holder.disconnect(`the node is short of memory (--memory-mib), and this client ${fault}`);
  }

  #schedule(): void {
    if (this.#line.size === 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.endOfTurn(this.#serveLine);
  }

  readonly #serveLine = (): void => {
    this.#isScheduled = false;
    // A request that joins the line meanwhile waits for the next turn, so that other work can run.
    let left = this.#line.size;
    let isBlocked = false;
    for (const [resume, { holding, bytes, need }] of this.#line) {
      if (left-- === 0) return;
      // The borrower passes the others, because they wait for it.
      if (holding !== this.#borrower) {
        const lacksRoom = this.usedBytes + bytes > this.maxBytes;
        isBlocked ||= lacksRoom && this.#borrower !== undefined;
        if (isBlocked && !holding.fits(bytes, need)) continue;
        if (!isBlocked && lacksRoom) this.#borrower = holding;
      }
      this.#line.delete(resume);
      holding.waiting--;
      this.#resumed = holding;
      resume();
      this.#resumed = undefined;
      holding.settle();
    }
  };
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
   * and charge the bytes before it returns. Once the client is gone, it is called at the end of the turn, and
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

  /** Releases everything, and leaves the line. */
  close(): void {
    for (const name of USE_NAMES) this.set(USE[name], 0);
    this.isClosed = true;
    this.isAbandoned = true;
    this.account.remove(this);
  }

  #useReserve(reserve: Reserve | undefined): void {
    if (this.#reserve !== undefined) this.#reserve.usedBytes -= this.workBytes;
    if (reserve !== undefined) reserve.usedBytes += this.workBytes;
    this.#reserve = reserve;
  }
}
