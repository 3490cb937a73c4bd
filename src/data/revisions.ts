/** Optimistic concurrency: a client reads a key's revision, and later writes only if the revision is the same. */

import type { WriteResponse } from "../../protocol/effects.ts";
import type { ClientResponse, CompareRevision, GetWithRevision } from "../../protocol/messages.ts";
import { FALSE, TRUE } from "./responses.ts";
import { getStringEntry, put } from "./string.ts";
import type { Transaction } from "./transaction.ts";

export function getWithRevision(
  transaction: Transaction,
  { key }: GetWithRevision,
  ageMs: number,
): ClientResponse {
  const entry = getStringEntry(transaction, key);
  return { kind: "value", value: entry?.value, ageMs, revision: entry?.revision ?? 0 };
}

export function compareRevision(
  transaction: Transaction,
  { stamp, key, revisions, value, ttlMs }: CompareRevision,
): WriteResponse {
  const revision = transaction.get(key)?.revision ?? 0;
  if (revision === 0 || !revisions.includes(revision)) return FALSE;
  if (value === undefined) {
    transaction.delete(key, "del");
    return TRUE;
  }
  const options = { expiry: ttlMs === 0 ? "clear" : "after", expiryMs: ttlMs, answersOld: false } as const;
  return put(transaction, { kind: "putWith", stamp, key, value, condition: "always", ...options });
}
