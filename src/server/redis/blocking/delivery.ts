import { RECEIPT_TIMEOUT_MS } from "../../../data/receipts.ts";
import type { Settlement } from "../../../data/transaction.ts";
import type { Clock, Timer } from "../../../env/env.ts";
import type { BufferedConnection } from "../../../net/buffered-connection.ts";
import type { ReceiptName, Settlements } from "./settlements.ts";

export interface DeliveryDependencies {
  readonly clock: Pick<Clock, "timer">;
  readonly settlements: Pick<Settlements, "settle">;
  hasJustStalled(): boolean;
}

const RENEWAL_MS = RECEIPT_TIMEOUT_MS / 4;
/** After a stall, the event loop has reported all closed connections within this time. */
const CATCH_UP_MS = 50;
/** No event reports that the TLS layer has passed on the end of a reply, so the node checks this often. */
const RECHECK_MS = 20;
const DOLLAR = 0x24;
const STAR = 0x2a;
const CR = 0x0d;
/** The length of `*2\r\n`. */
const ARRAY_HEADER_BYTES = 4;

/**
 * Follows the replies of pops with receipts on their way to the client's socket, and then settles the
 * receipts. A connection admits no further blocking pop until all are settled.
 */
export class Delivery {
  readonly #deps: DeliveryDependencies;
  readonly #connection: BufferedConnection;
  /** Oldest first. `endByte` is the number of bytes that the connection has written up to the reply's end. */
  readonly #replies: { readonly receipt: ReceiptName; readonly endByte: number }[] = [];
  /** Set if the oldest reply was taken right after a stall, so that the client's state is still unknown. */
  #isCatchingUp = false;
  #timer: Timer | undefined;
  #recheck: Timer | undefined;

  constructor(deps: DeliveryDependencies, connection: BufferedConnection) {
    this.#deps = deps;
    this.#connection = connection;
  }

  get isPending(): boolean {
    return this.#replies.length > 0;
  }

  /** Call it when the reply is the last thing in the connection's output. */
  begin(receipt: ReceiptName): void {
    this.#replies.push({ receipt, endByte: this.#connection.sentBytes + this.#connection.output.length });
  }

  /** Call it after the connection has sent bytes, and when its client may have left. */
  review(): void {
    for (let oldest = this.#replies[0]; oldest !== undefined; oldest = this.#replies[0]) {
      this.#reviewOldest(oldest.endByte);
      if (oldest === this.#replies[0]) return;
    }
  }

  #reviewOldest(endByte: number): void {
    const connection = this.#connection;
    const isTaken = !connection.isClosed && connection.hasHandedOver(endByte);
    if (connection.hasLeft && (!isTaken || this.#isCatchingUp)) {
      while (this.isPending) this.#settle("abandoned");
      // The client must not get the rest of the reply, or another client would get the element too.
      if (!connection.isClosed)
        connection.disconnect("it has left before it got the reply of a blocking pop");
    } else if (!isTaken) {
      if (connection.sentBytes < endByte) return;
      const { clock } = this.#deps;
      this.#timer ??= clock.timer(RENEWAL_MS, this.#renew);
      if (connection.queuedBytes === 0) this.#recheck ??= clock.timer(RECHECK_MS, this.#checkAgain);
    } else if (!this.#isCatchingUp) this.#confirm();
  }

  /**
   * The operating system also takes bytes for a client that has just closed its connection. Normally that
   * window is a fraction of a turn. But a paused process can miss a close that happened seconds ago, for
   * example because the client's own timeout has passed. So after a stall, wait for the news first.
   */
  #confirm(): void {
    if (!this.#deps.hasJustStalled()) {
      this.#settle("delivered");
      return;
    }
    this.#isCatchingUp = true;
    this.#timer?.cancel();
    this.#timer = this.#deps.clock.timer(CATCH_UP_MS, () => {
      this.#settle("delivered");
      this.#connection.queueFlush();
    });
  }

  readonly #renew = (): void => {
    this.#timer = undefined;
    for (const { receipt } of this.#replies) this.#deps.settlements.settle(receipt, "renewed");
    this.#connection.queueFlush();
  };

  readonly #checkAgain = (): void => {
    this.#recheck = undefined;
    this.#connection.queueFlush();
  };

  #settle(settlement: Settlement): void {
    this.#deps.settlements.settle(this.#replies.shift()!.receipt, settlement);
    this.#isCatchingUp = false;
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}

/** A copy of the key in the reply of a blocking pop, or `undefined` if the pop has taken nothing. */
export function poppedKeyIn(reply: Uint8Array): Uint8Array | undefined {
  if (reply[0] !== STAR || reply[ARRAY_HEADER_BYTES] !== DOLLAR) return undefined;
  let length = 0;
  let at = ARRAY_HEADER_BYTES + 1;
  for (; reply[at] !== CR; at++) length = 10 * length + reply[at]! - 0x30;
  // For a short key, a view costs more than this loop.
  const key = new Uint8Array(length);
  for (let i = 0; i < length; i++) key[i] = reply[at + 2 + i]!;
  return key;
}
