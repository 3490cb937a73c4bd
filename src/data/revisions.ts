/**
 * Optimistic concurrency: a client reads keys with their revisions, and later writes only if they are
 * unchanged.
 */

import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeTransactionResult } from "../../protocol/client/transaction-codec.ts";
import type {
  KeyComparison,
  KeyOperation,
  OperationResult,
  TransactionLists,
} from "../../protocol/client/transaction-messages.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { type ClientResponse, type GetWithRevision, NO_SESSION } from "../../protocol/messages.ts";
import { equalBytes } from "../lib/bytes.ts";
import { getStringEntry, put } from "./string.ts";
import type { KeyEntry, Transaction } from "./transaction.ts";

const PUT: OperationResult = { kind: "put" };
/** An upper bound for the encoding of one result, without its value. */
const RESULT_BYTES = 16;
const scratch = new ByteWriter();

export function getWithRevision(
  transaction: Transaction,
  { key }: GetWithRevision,
  ageMs: number,
): ClientResponse {
  const entry = getStringEntry(transaction, key);
  return { kind: "value", value: entry?.value, ageMs, revision: entry?.revision ?? 0 };
}

/** Throws as the methods of `Transaction` do. The caller must then undo the writes. */
export function compareAndRun(
  transaction: Transaction,
  { compare, success, failure }: TransactionLists,
): WriteResponse {
  const { scope } = transaction;
  // Whether the keys can be used together must not depend on the data.
  for (const list of [compare, success, failure]) for (const { key } of list) scope.use(scope.shardOf(key));
  const succeeded = compare.every((comparison) => holds(transaction, comparison));
  const results: OperationResult[] = [];
  let revision = 0;
  for (const operation of succeeded ? success : failure) {
    const result = run(transaction, operation);
    transaction.reserve(RESULT_BYTES + (result.kind === "get" ? (result.value?.length ?? 0) : 0));
    if (result.kind === "put" || (result.kind === "delete" && result.existed))
      revision = transaction.revision;
    results.push(result);
  }
  encodeTransactionResult(scratch, { succeeded, revision, results });
  const value = scratch.copy();
  scratch.reset();
  return { kind: "value", value, ageMs: 0 };
}

function holds(transaction: Transaction, comparison: KeyComparison): boolean {
  if (comparison.kind === "value") {
    const entry = getStringEntry(transaction, comparison.key);
    return entry !== undefined && equalBytes(entry.value, comparison.value);
  }
  const revision = revisionOf(transaction.get(comparison.key));
  return comparison.kind === "exists"
    ? comparison.exists === (revision !== 0)
    : comparison.revisions.includes(revision);
}

function run(transaction: Transaction, operation: KeyOperation): OperationResult {
  const { key } = operation;
  if (operation.kind === "get") {
    const entry = getStringEntry(transaction, key);
    return { kind: "get", value: entry && new Uint8Array(entry.value), revision: revisionOf(entry) };
  }
  if (operation.kind === "delete") {
    const existed = transaction.get(key) !== undefined;
    if (existed) transaction.delete(key, "del");
    return { kind: "delete", existed };
  }
  const { value, expiry, expiryMs } = operation;
  put(transaction, {
    kind: "putWith",
    stamp: NO_SESSION,
    key,
    value,
    condition: "always",
    expiry,
    expiryMs,
    answersOld: false,
  });
  return PUT;
}

/**
 * Only a missing key has the revision 0, even before the group has applied its first record of effects.
 */
function revisionOf(entry: KeyEntry | undefined): number {
  return entry === undefined ? 0 : Math.max(1, entry.revision);
}
