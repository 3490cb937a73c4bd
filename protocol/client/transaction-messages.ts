/**
 * A request that compares keys, and then runs one of two lists of operations. `transaction-codec.ts` has its
 * bytes.
 */

import { ProtocolError } from "../errors.ts";
import { TRANSACTION_ITEMS_MAX } from "../limits.ts";
import type { Expiry, InKeyspace, SessionStamp } from "./data-messages.ts";

export interface TransactionRequest extends TransactionLists, InKeyspace {
  readonly kind: "transaction";
  readonly stamp: SessionStamp;
  /** The first key of the lists, which determines the leader and the session. It is not sent separately. */
  readonly key: Uint8Array;
}

export interface TransactionLists {
  readonly compare: readonly KeyComparison[];
  /** Runs if all comparisons hold. */
  readonly success: readonly KeyOperation[];
  /** Runs otherwise. */
  readonly failure: readonly KeyOperation[];
}

export type KeyComparison =
  /** The key is a string with this value. */
  | { readonly kind: "value"; readonly key: Uint8Array; readonly value: Uint8Array }
  /** The key has one of these revisions. A missing key has the revision 0. */
  | { readonly kind: "revision"; readonly key: Uint8Array; readonly revisions: readonly number[] }
  | { readonly kind: "exists"; readonly key: Uint8Array; readonly exists: boolean };

export type KeyOperation =
  | { readonly kind: "get"; readonly key: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array }
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly expiry: Expiry;
      readonly expiryMs: number;
    };

export interface TransactionResult {
  /** Whether all comparisons held, so that `success` ran instead of `failure`. */
  readonly succeeded: boolean;
  /**
   * The revision of the transaction's writes; 0 if it changed nothing, or if its keys belong to several
   * groups.
   */
  readonly revision: number;
  /** One for each operation of the list that ran. */
  readonly results: readonly OperationResult[];
}

export type OperationResult =
  /** A missing key has no value, and the revision 0. */
  | { readonly kind: "get"; readonly value: Uint8Array | undefined; readonly revision: number }
  | { readonly kind: "put" }
  | { readonly kind: "delete"; readonly existed: boolean };

/** Throws `ProtocolError` if all lists are empty or one is too long. */
export function transactionRequest(
  { compare, success, failure }: TransactionLists,
  stamp: SessionStamp,
  { keyspace, quorum }: InKeyspace = {},
): TransactionRequest {
  checkItemCount(Math.max(compare.length, success.length, failure.length));
  const key = (compare[0] ?? success[0] ?? failure[0])?.key;
  if (key === undefined)
    throw new ProtocolError("BAD_REQUEST", "a transaction needs a comparison or an operation");
  return { kind: "transaction", stamp, key, compare, success, failure, keyspace, quorum };
}

/** All comparisons and operations. */
export function itemsOf({ compare, success, failure }: TransactionLists): (KeyComparison | KeyOperation)[] {
  return [...compare, ...success, ...failure];
}

/** The puts and deletions of both lists. */
export function writesOf({ success, failure }: TransactionLists): KeyOperation[] {
  return [...success, ...failure].filter(({ kind }) => kind !== "get");
}

export function checkItemCount(count: number): void {
  if (count <= TRANSACTION_ITEMS_MAX) return;
  throw new ProtocolError(
    "TOO_LARGE",
    `a list of a transaction has ${count} items, at most ${TRANSACTION_ITEMS_MAX} are allowed`,
  );
}
