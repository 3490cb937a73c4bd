import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import {
  type DropReason,
  decodeReceipt,
  putBack,
  RECEIPT_TIMEOUT_MS,
  type Receipt,
} from "../../data/receipts.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Log } from "../../env/env.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import type { LockTable } from "../locks/lock-table.ts";
import { receiptsOf } from "../state/hidden-keyspaces.ts";
import { ABANDONED, type OpenReceipt, type OpenReceipts } from "../state/open-receipts.ts";
import type { Overlay } from "./overlay.ts";

/** Counts the elements of the receipts that a node has handled as a leader. */
export class ReturnStats {
  readonly returned = { client_left: 0, timeout: 0 };
  readonly dropped: Record<DropReason, number> = { expired: 0, wrong_type: 0 };
}

export interface ReturnsDependencies {
  readonly stats: ReturnStats;
  readonly log: Pick<Log, "warn" | "error">;
  /** See `Pauses.extensionMs`. A node that pauses, or waits for one that does, cannot settle a receipt. */
  readonly extensionMs?: ((timeoutMs: number) => number) | undefined;
}

/** The log entry that takes the returns. */
export interface ReturnsEntry {
  readonly timeMs: number;
  readonly locks: LockTable;
  hasRoom(): boolean;
  /** Runs `work` in a transaction and logs its writes. Returns the reason if that has failed. */
  write(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    work: (transaction: Transaction) => void,
  ): string | undefined;
}

/**
 * A new leader lets no receipt time out for this long. During the outage before its election, the nodes could
 * not confirm the replies that they had delivered.
 */
const GRACE_MS = 5000;
/** Receipts that time out this close together, like those of a dead node, return together and so in order. */
const TOGETHER_MS = 1000;
/** A failed return may be expensive, and would probably fail again, so the next attempt waits this long. */
const RETRY_MS = 10_000;

/** Puts back the elements of the receipts that are due, on a group's leader. */
export class ReceiptReturns {
  readonly #deps: ReturnsDependencies;
  readonly #receipts: OpenReceipts;
  readonly #overlay: Overlay;
  #graceEndMs = 0;

  constructor(deps: ReturnsDependencies, receipts: OpenReceipts, overlay: Overlay) {
    this.#deps = deps;
    this.#receipts = receipts;
    this.#overlay = overlay;
  }

  /** The earliest log time at which `run` may have work. */
  get nextDueMs(): number {
    const { nextDueMs } = this.#receipts;
    return nextDueMs === ABANDONED ? ABANDONED : Math.max(nextDueMs + this.#extensionMs, this.#graceEndMs);
  }

  get #extensionMs(): number {
    return this.#deps.extensionMs?.(RECEIPT_TIMEOUT_MS) ?? 0;
  }

  beginTerm(timeMs: number): void {
    this.#graceEndMs = timeMs + GRACE_MS;
  }

  /**
   * Adds returns to the entry while it has room, except for locked keys. Returns whether it has added any.
   */
  run(entry: ReturnsEntry): boolean {
    let hasWritten = false;
    const untilMs =
      entry.timeMs < this.#graceEndMs ? ABANDONED : entry.timeMs - this.#extensionMs + TOGETHER_MS;
    for (const open of this.#receipts.due(untilMs)) {
      if (!entry.hasRoom()) break;
      const { shard, keyspace, name } = open;
      // A write that is not applied yet may have closed the receipt.
      if (!this.#overlay.hasReceipt(shard, keyspace, name)) continue;
      const receipt = decodeReceipt(
        open.row ?? new Uint8Array(this.#overlay.get(shard, receiptsOf(keyspace), bytesOfName(name))!.value),
      );
      if (entry.locks.hasKey(shard, keyspace, receipt.key)) continue;
      let dropReason: DropReason | undefined;
      const failure = entry.write(shard, keyspace, (transaction) => {
        dropReason = putBack(transaction, receipt);
        transaction.settleReceipt(shard, name, "delivered");
      });
      if (failure === undefined) {
        this.#report(open, receipt, dropReason);
        hasWritten = true;
      } else {
        open.retryMs = entry.timeMs + RETRY_MS;
        const fields = { keyspace: keyspace ?? 0, key: quoteKey(receipt.key), reason: failure };
        this.#deps.log.error("cannot return undelivered elements to their key", fields);
      }
    }
    return hasWritten;
  }

  #report(
    { dueMs, keyspace }: OpenReceipt,
    { key, elements }: Receipt,
    reason: DropReason | undefined,
  ): void {
    const { stats, log } = this.#deps;
    if (reason === undefined)
      stats.returned[dueMs === ABANDONED ? "client_left" : "timeout"] += elements.length;
    else stats.dropped[reason] += elements.length;
    if (reason !== "wrong_type") return;
    log.warn("dropped undelivered elements, because their key now has another type", {
      keyspace: keyspace ?? 0,
      key: quoteKey(key),
      elements: elements.length,
    });
  }
}
