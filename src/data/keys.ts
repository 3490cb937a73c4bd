/** Operations on keys of any type. */

import type { WriteResponse } from "../../protocol/effects.ts";
import type { ClientResponse, Delete, Expire, Ttl } from "../../protocol/messages.ts";
import { deadlineAllows, deadlineOf, deadlineOnWall, hasExpired } from "./deadlines.ts";
import { copiedValue, FALSE, TRUE } from "./responses.ts";
import type { Transaction } from "./transaction.ts";

const NO_DEADLINE: ClientResponse = { kind: "integer", value: -1n };
const NO_KEY: ClientResponse = { kind: "integer", value: -2n };

export function deleteKey(transaction: Transaction, { key }: Delete): WriteResponse {
  if (transaction.get(key) === undefined) return FALSE;
  transaction.delete(key, "del");
  return TRUE;
}

/** Sets or removes the deadline of a key. A deadline in the past deletes the key. */
export function expire(transaction: Transaction, request: Expire): WriteResponse {
  const { key, expiry, expiryMs, condition, answersOld } = request;
  const { nowMs, wallMs } = transaction;
  const entry = transaction.get(key);
  const old = answersOld ? copiedValue(entry?.value) : undefined;
  const deadline = deadlineOf(expiry, expiryMs, nowMs, wallMs);
  if (entry === undefined || !deadlineAllows(condition, entry.expiresAt, deadline)) return old ?? FALSE;
  if (hasExpired(deadline, nowMs)) transaction.delete(key, "del");
  else transaction.setDeadline(key, deadline, deadline === 0 ? "persist" : "expire");
  return old ?? TRUE;
}

export function timeToLive(transaction: Transaction, { key, form }: Ttl): ClientResponse {
  const entry = transaction.get(key);
  if (entry === undefined) return NO_KEY;
  if (entry.expiresAt === 0) return NO_DEADLINE;
  const { nowMs, wallMs } = transaction;
  const atMs = deadlineOnWall(entry.expiresAt, nowMs, wallMs);
  return { kind: "integer", value: BigInt(form === "at" ? atMs : Math.max(0, atMs - wallMs)) };
}
