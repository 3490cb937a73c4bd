/** Operations on strings. The engine stores a string's bytes unchanged, without a type tag. */

import { decodedError, errorResponse } from "../../protocol/errors.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import type { CompareAndSet, Increment, Put, PutWith } from "../../protocol/messages.ts";
import { equalBytes } from "../lib/bytes.ts";
import { deadlineOf, hasExpired } from "./deadlines.ts";
import { wrongType } from "./errors.ts";
import { formatInt64, isInt64, parseInt64 } from "./integer.ts";
import { noteRead } from "./note-read.ts";
import { copiedValue, FALSE, TRUE } from "./responses.ts";
import type { KeyEntry, Transaction } from "./transaction.ts";

type PutOptions = Pick<PutWith, "expiry" | "expiryMs" | "answersOld">;

const PLAIN_PUT: PutOptions = { expiry: "clear", expiryMs: 0, answersOld: false };
const NOT_AN_INTEGER = errorResponse("NOT_AN_INTEGER", "value is not an integer or out of range");
const OVERFLOW = decodedError("NOT_AN_INTEGER", "the sum would overflow 64 bits");

/**
 * Returns the entry of a string key, or `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if
 * the key holds a collection. `needsValue` is as `needsRoot` in `Transaction.get`.
 */
export function getStringEntry(
  transaction: Transaction,
  key: Uint8Array,
  needsValue = true,
): KeyEntry | undefined {
  const entry = transaction.get(key, needsValue);
  if (entry?.isCollection) throw wrongType();
  if (entry !== undefined) noteRead(transaction, key);
  return entry;
}

/** Sets a key. A deadline in the past deletes the key instead. */
export function put(transaction: Transaction, request: Put | PutWith): WriteResponse {
  const { key, value, condition } = request;
  const { expiry, expiryMs, answersOld } = request.kind === "put" ? PLAIN_PUT : request;
  const isBlind = condition === "always" && expiry !== "keep" && !answersOld;
  const entry = isBlind
    ? undefined
    : answersOld
      ? getStringEntry(transaction, key)
      : transaction.get(key, false);
  const old = answersOld ? copiedValue(entry?.value) : undefined;
  if (condition === (entry === undefined ? "ifPresent" : "ifAbsent")) return old ?? FALSE;
  const { nowMs, wallMs } = transaction;
  const deadline = expiry === "keep" ? (entry?.expiresAt ?? 0) : deadlineOf(expiry, expiryMs, nowMs, wallMs);
  const isOver = hasExpired(deadline, nowMs);
  transaction.put(key, value, isOver ? 0 : deadline, "set");
  if (deadline !== 0 && expiry !== "keep") transaction.notify(key, "expire");
  if (isOver) transaction.delete(key, "expired");
  return old ?? TRUE;
}

export function increment(transaction: Transaction, { key, delta }: Increment): WriteResponse {
  const entry = getStringEntry(transaction, key);
  const before = entry === undefined ? 0n : parseInt64(entry.value);
  if (before === undefined) return NOT_AN_INTEGER;
  const value = before + delta;
  if (!isInt64(value)) return OVERFLOW;
  transaction.put(key, formatInt64(value), entry?.expiresAt ?? 0, "incrby");
  return { kind: "integer", value };
}

/** Sets or deletes a key if its value, or its absence, is what the client expects. */
export function compareAndSet(
  transaction: Transaction,
  { key, expected, value }: CompareAndSet,
): WriteResponse {
  const current = getStringEntry(transaction, key)?.value;
  const matches =
    current === undefined || expected === undefined ? current === expected : equalBytes(current, expected);
  if (!matches) return FALSE;
  if (value !== undefined) transaction.put(key, value, 0, "set");
  else if (current !== undefined) transaction.delete(key, "del");
  return TRUE;
}
