/** Executes the data requests of the binary protocol on a transaction, in the transaction's keyspace. */

import { isLockKey } from "../../protocol/lock-keys.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import type {
  Call,
  ClientResponse,
  Exists,
  Get,
  GetWithRevision,
  OpenSession,
  RestoreData,
  Scan,
  Ttl,
  WriteRequest,
} from "../../protocol/messages.ts";
import { unreachable } from "../lib/assert.ts";
import { deleteKey, expire, timeToLive } from "./keys.ts";
import { FALSE, TRUE } from "./responses.ts";
import { compareAndRun, getWithRevision } from "./revisions.ts";
import { compareAndSet, getStringEntry, increment, put } from "./string.ts";
import type { Transaction } from "./transaction.ts";

export type DataWrite = Exclude<WriteRequest, Call | OpenSession | RestoreData>;
export type DataRead = Get | GetWithRevision | Exists | Ttl | Scan;

/** Executes a write request. The caller owns the response. */
export function executeWrite(transaction: Transaction, request: DataWrite): WriteResponse {
  switch (request.kind) {
    case "put":
    case "putWith":
      return put(transaction, request);
    case "increment":
      return increment(transaction, request);
    case "compareAndSet":
      return compareAndSet(transaction, request);
    case "transaction":
      return compareAndRun(transaction, request);
    case "delete":
      return deleteKey(transaction, request);
    case "expire":
      return expire(transaction, request);
    case "batch":
      for (const { key, value } of request.entries) transaction.put(key, value, 0, "set");
      return TRUE;
    case "clear":
      transaction.clear(request.shard);
      return TRUE;
    default:
      return unreachable(request, "a write");
  }
}

/**
 * Whether the write may add data, and so must be refused in a full keyspace. The client library stores its
 * locks as keys. A transaction that puts only such keys is let through, so that clients can still take locks.
 */
export function mayAddData(request: DataWrite): boolean {
  if (request.kind === "batch") return true;
  if (request.kind === "transaction")
    return [...request.success, ...request.failure].some(
      ({ kind, key }) => kind === "put" && !isLockKey(key),
    );
  return request.kind === "increment" || ("value" in request && request.value !== undefined);
}

/**
 * Executes a read request. The response is borrowed until the transaction is used again. `ageMs` tells the
 * client how stale the replica's data is.
 */
export function executeRead(transaction: Transaction, request: DataRead, ageMs = 0): ClientResponse {
  switch (request.kind) {
    case "get":
      return { kind: "value", value: getStringEntry(transaction, request.key)?.value, ageMs };
    case "getWithRevision":
      return getWithRevision(transaction, request, ageMs);
    case "exists":
      return transaction.get(request.key, false) === undefined ? FALSE : TRUE;
    case "ttl":
      return timeToLive(transaction, request);
    case "scan":
      return transaction.scan(request.shard ?? transaction.scope.home, request);
    default:
      return unreachable(request, "a read");
  }
}
