/**
 * How a command waits for a key. `docs/internals/decisions/data-types.md#blocking-commands` describes the
 * protocol.
 */
import { type CollectionType, typeOf } from "../data/collection-header.ts";
import { wrongType } from "../data/errors.ts";
import { openList } from "../data/list.ts";
import { openSortedSet } from "../data/sorted-set.ts";
import type { StreamId } from "../data/stream/id.ts";
import type { Transaction } from "../data/transaction.ts";
import { type Arguments, parseDouble } from "./arguments.ts";
import { CommandError } from "./errors.ts";

/**
 * What a command that has found nothing waits for. The client's node repeats the command when one of the keys
 * may be ready.
 */
export interface Wait {
  readonly keys: readonly Uint8Array[];
  /** 0: no limit. */
  readonly timeoutMs: number;
  /** The command may find something after this time, even if no key is written. */
  readonly retryMs?: number | undefined;
  /** The command to repeat, if it differs from the original. XREAD replaces `$` with an id. */
  readonly args?: Arguments;
  /** For a command that takes what it finds. */
  readonly consumer?: Consumer;
  /** The most elements that the consumer takes from one key. The default is 1. */
  readonly count?: number;
  /** For a command without a `consumer`. */
  readonly supply?: Supply;
  /** For the same: the ids after which it reads, by the `nameOfBytes` of the keys. The default is 0-0. */
  readonly starts?: ReadonlyMap<string, StreamId>;
}

/**
 * Returns a number that grows with the elements that a key has for a blocked command, or 0 if there are none.
 * Must not write.
 */
export type Supply = (transaction: Transaction, key: Uint8Array) => number;

export interface Consumer {
  /**
   * The waiters of a key with the same queue compete for its elements, and are served in the order of their
   * arrival.
   */
  readonly queue: string;
  /**
   * The number of elements that the key has for this queue, or infinity if all its commands would now fail.
   * Must not write or throw.
   */
  available(transaction: Transaction, key: Uint8Array): number;
  readonly supply: Supply;
}

export interface Blocking {
  /** `false` in MULTI and in scripts. */
  readonly mayBlock: boolean;
  /** Whether the command has blocked before. It then keeps waiting for a key of another type. */
  readonly isRetry: boolean;
  /** Set if a pop must store a receipt with this id (`src/data/receipts.ts`). */
  readonly receipt: string | undefined;
  /** Makes the client wait, if `mayBlock`. The command must then write its reply for a timeout. */
  block(wait: Wait): void;
}

/** A blocked command is repeated after this time, so that the leader can forget the waiters of lost nodes. */
export const WAIT_RENEWAL_MS = 30_000;
const TIMEOUT_MS_MAX = 2 ** 63;

/** Parses seconds. Returns milliseconds. */
export function parseTimeout(argument: Uint8Array): number {
  const seconds = parseDouble(argument);
  if (seconds === undefined) throw new CommandError("ERR timeout is not a float or out of range");
  const timeoutMs = Math.ceil(seconds * 1000);
  if (timeoutMs < 0) throw new CommandError("ERR timeout is negative");
  if (timeoutMs >= TIMEOUT_MS_MAX - 2 ** 41) throw new CommandError("ERR timeout is out of range");
  return Math.abs(timeoutMs);
}

/**
 * The first key that holds a list or sorted set. If there is none, the client waits for one, unless
 * `timeoutMs` is `undefined`.
 */
export function firstReadyKey(
  transaction: Transaction,
  keys: readonly Uint8Array[],
  type: CollectionType,
  blocking: Blocking,
  timeoutMs: number | undefined,
  count = 1,
): Uint8Array | undefined {
  for (const key of keys) {
    const entry = transaction.get(key, false);
    if (entry === undefined) continue;
    if (typeOf(entry) === type) return key;
    if (!blocking.isRetry) throw wrongType();
  }
  if (timeoutMs === undefined) return undefined;
  blocking.block({ keys, timeoutMs, count, consumer: popConsumer(type) });
  return undefined;
}

export function popConsumer(type: CollectionType): Consumer {
  const supply: Supply = (transaction, key) => {
    const entry = transaction.get(key, false);
    if (entry === undefined || typeOf(entry) !== type) return 0;
    return type === "zset" ? openSortedSet(transaction, key)!.size : openList(transaction, key)!.tree.size;
  };
  return { queue: type, available: supply, supply };
}
