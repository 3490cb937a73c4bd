/**
 * In a keyspace with redelivery, a blocking pop stores a copy of what it has taken: a receipt. The client's
 * node settles the receipt once it knows whether the reply has reached the client's socket.
 * `docs/internals/decisions/data-types.md#redelivery` describes the protocol.
 *
 * For example, `BRPOP jobs 0` with the receipt id `a7` takes `x`. The pop stores the row `a7:0`, which holds
 * `jobs`, `right` and `x`. If the reply is delivered, the row is deleted. Otherwise the leader calls
 * `putBack`, which has the effect of `RPUSH jobs x`.
 */
import { ByteWriter, CborReader } from "../../protocol/cbor.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { typeOf } from "./collection-header.ts";
import { hasExpired } from "./deadlines.ts";
import { TransactionAborted } from "./errors.ts";
import { createList, type ListEnd, openList, PUSH_EVENTS, pushElement } from "./list.ts";
import { createSortedSet, openSortedSet, type ScoredMember } from "./sorted-set.ts";
import type { Settlement, Transaction } from "./transaction.ts";

/**
 * The leader returns the elements of a receipt that is neither settled nor renewed for this much log time.
 * The manual promises 45 s, because log time runs at half speed after a clock was set back.
 */
export const RECEIPT_TIMEOUT_MS = 20_000;

export interface Receipt {
  readonly key: Uint8Array;
  /**
   * The key's deadline if the pop has deleted the key, and otherwise 0. A key that outlives the pop may get
   * another deadline, which the return must not undo.
   */
  readonly deadline: number;
  readonly source: ListEnd | "zset";
  /** In the order in which they were taken. The elements of a list have the score 0. */
  readonly elements: readonly ScoredMember[];
}

/** Why the elements of a receipt cannot go back to their key. */
export type DropReason = "expired" | "wrong_type";

/** A receipt is divided into rows of about this size, so that the return of one row is a short write. */
const ROW_ELEMENTS_MAX = 1000;
const ROW_BYTES = 256 * 1024;
/** What an element after the first counts toward the size of a pop, besides its bytes. */
const ELEMENT_BYTES = 16;
/** The order is part of the format. */
const SOURCES = ["left", "right", "zset"] as const;

const scratch = new ByteWriter();
const SCORE = new DataView(new ArrayBuffer(8));
const SCORE_BYTES = new Uint8Array(SCORE.buffer);

/** Stores the receipt `id` for elements that are about to be removed from `key`. They may be borrowed. */
export function storeReceipt(
  transaction: Transaction,
  id: string,
  { key, deadline, source }: Omit<Receipt, "elements">,
  elements: Iterable<ScoredMember>,
): void {
  const shard = transaction.scope.shardOf(key);
  let rows = 0;
  let count = 0;
  let bytes = -ELEMENT_BYTES;
  const endRow = (): void => {
    transaction.putReceipt(shard, rowName(id, rows++), scratch.copy());
    count = 0;
  };
  for (const { member, score } of elements) {
    const isFirst = bytes < 0;
    bytes += ELEMENT_BYTES + member.length;
    // One log entry must hold both the receipt and the reply. A large element must not block its queue.
    if (bytes > VALUE_BYTES_MAX && !isFirst) {
      const message = `with redelivery, a pop may take at most ${VALUE_BYTES_MAX} bytes; nothing was changed. Use a lower COUNT`;
      throw new TransactionAborted("BAD_REQUEST", message);
    }
    if (count++ === 0) {
      scratch.reset();
      scratch.bytes(key);
      scratch.uint(deadline);
      scratch.uint(SOURCES.indexOf(source));
    }
    scratch.bytes(member);
    if (source === "zset") {
      SCORE.setFloat64(0, score);
      scratch.bytes(SCORE_BYTES);
    }
    if (count === ROW_ELEMENTS_MAX || scratch.length >= ROW_BYTES) endRow();
  }
  if (count > 0) endRow();
  scratch.reset();
}

/** Settles all rows of a receipt, if it exists. */
export function settleReceipt(
  transaction: Transaction,
  shard: ShardId,
  id: string,
  settlement: Settlement,
): void {
  for (let row = 0; transaction.settleReceipt(shard, rowName(id, row), settlement); ) row++;
}

/** Decodes one row. The result may hold views of `row`. */
export function decodeReceipt(row: Uint8Array): Receipt {
  const reader = new CborReader(row);
  const key = reader.bytes();
  const deadline = reader.uint();
  const source = SOURCES[reader.uint()] ?? reader.refuse("a receipt of an unknown kind");
  const elements: ScoredMember[] = [];
  while (reader.remaining > 0) {
    const member = reader.bytes();
    if (source === "zset") SCORE_BYTES.set(reader.bytes());
    elements.push({ member, score: source === "zset" ? SCORE.getFloat64(0) : 0 });
  }
  return { key, deadline, source, elements };
}

/**
 * Puts the elements back where they were taken from, or returns the reason why they are dropped. A missing
 * key is created again, because the pop of its last element has deleted it.
 */
export function putBack(
  transaction: Transaction,
  { key, deadline, source, elements }: Receipt,
): DropReason | undefined {
  const entry = transaction.get(key);
  if (entry === undefined && hasExpired(deadline, transaction.nowMs)) return "expired";
  if (entry !== undefined && typeOf(entry) !== (source === "zset" ? "zset" : "list")) return "wrong_type";
  if (source === "zset") {
    const set = openSortedSet(transaction, key) ?? createSortedSet(transaction, key, deadline);
    // A member that was added again keeps its newer score.
    if (set.addAll(elements, (given, before) => before ?? given) > 0) set.collection.save("zadd");
  } else {
    const list = openList(transaction, key) ?? createList(transaction, key, deadline);
    for (const { member } of elements.toReversed()) pushElement(list, source, member);
    list.save(PUSH_EVENTS[source]);
  }
  return undefined;
}

function rowName(id: string, row: number): string {
  return `${id}:${row}`;
}
