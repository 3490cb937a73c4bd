/** Operations on keys of any type. */

import type { ShardId } from "../../protocol/ids.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import type { ClientResponse, Delete, Expire, Ttl } from "../../protocol/messages.ts";
import { decodeHeader, encodeMetadata, headerBytesOf, pageBytesOf, usageOf } from "./collection-header.ts";
import { deadlineAllows, deadlineOf, deadlineOnWall, hasExpired } from "./deadlines.ts";
import { TransactionAborted } from "./errors.ts";
import type { EventName } from "./events.ts";
import { copiedValue, FALSE, TRUE } from "./responses.ts";
import { getStringEntry } from "./string.ts";
import type { KeyEntry, Transaction } from "./transaction.ts";
import { referencesIn } from "./tree/references.ts";

const NO_DEADLINE: ClientResponse = { kind: "integer", value: -1n };
const NO_KEY: ClientResponse = { kind: "integer", value: -2n };

export function deleteKey(transaction: Transaction, { key }: Delete): WriteResponse {
  if (transaction.get(key, false) === undefined) return FALSE;
  transaction.delete(key, "del");
  return TRUE;
}

/** Sets or removes the deadline of a key. A deadline in the past deletes the key. */
export function expire(transaction: Transaction, request: Expire): WriteResponse {
  const { key, expiry, expiryMs, condition, answersOld } = request;
  const { nowMs, wallMs } = transaction;
  const entry = answersOld ? getStringEntry(transaction, key) : transaction.get(key, false);
  const old = answersOld ? copiedValue(entry?.value) : undefined;
  const deadline = deadlineOf(expiry, expiryMs, nowMs, wallMs);
  if (entry === undefined || !deadlineAllows(condition, entry.expiresAt, deadline)) return old ?? FALSE;
  if (hasExpired(deadline, nowMs)) transaction.delete(key, "del");
  else transaction.setDeadline(key, deadline, deadline === 0 ? "persist" : "expire");
  return old ?? TRUE;
}

export function timeToLive(transaction: Transaction, { key, form }: Ttl): ClientResponse {
  const entry = transaction.get(key, false);
  if (entry === undefined) return NO_KEY;
  if (entry.expiresAt === 0) return NO_DEADLINE;
  const { nowMs, wallMs } = transaction;
  const atMs = deadlineOnWall(entry.expiresAt, nowMs, wallMs);
  return { kind: "integer", value: BigInt(form === "left" ? Math.max(0, atMs - wallMs) : atMs) };
}

/** Copies an existing key with its deadline, and replaces `to`. */
export function copyKey(transaction: Transaction, from: Uint8Array, to: Uint8Array): void {
  store(transaction, to, duplicate(transaction, from, to, false), "copy_to");
}

/**
 * Renames an existing key, and replaces `to`. Pages belong to the shard of their key, so only a rename within
 * a shard keeps them.
 */
export function renameKey(transaction: Transaction, from: Uint8Array, to: Uint8Array): void {
  const keepsPages = transaction.scope.shardOf(from) === transaction.scope.shardOf(to);
  const entry = duplicate(transaction, from, to, keepsPages);
  transaction.delete(from, "rename_from", keepsPages);
  store(transaction, to, entry, "rename_to");
}

/** The entry that `to` needs to hold the same as `from`. */
function duplicate(
  transaction: Transaction,
  from: Uint8Array,
  to: Uint8Array,
  keepsPages: boolean,
): KeyEntry {
  const { value: borrowed, expiresAt, revision, isCollection } = transaction.get(from)!;
  let value: Uint8Array = new Uint8Array(borrowed);
  if (isCollection && !keepsPages) {
    const { scope } = transaction;
    const header = decodeHeader(value);
    const { usage } = header;
    const bytes = pageBytesOf(usage);
    const [source, target] = [scope.shardOf(from), scope.shardOf(to)];
    if (bytes === 0) usage.id = 0;
    else if (scope.isOneGroup || source === target)
      usage.id = transaction.copyPages(source, usage.id, target, bytes);
    else usage.id = rewritePages(transaction, value, source, target);
    value = encodeMetadata(header, value.subarray(headerBytesOf(value)));
  }
  return { value, expiresAt, revision, isCollection };
}

/**
 * Like `copyPages`, for shards that may belong to different groups. The log of the target holds all pages.
 */
function rewritePages(
  transaction: Transaction,
  metadata: Uint8Array,
  source: ShardId,
  target: ShardId,
): number {
  const usage = usageOf(metadata);
  const { stepBytesMax, remedy } = transaction.limits;
  if (pageBytesOf(usage) > stepBytesMax) {
    throw new TransactionAborted(
      "TOO_LARGE",
      `a key that is renamed or copied to another Raft group may have at most ${stepBytesMax} bytes, unless both names have the same {hash tag}; nothing was changed${remedy}`,
    );
  }
  const id = transaction.newCollectionId();
  const references = referencesIn(metadata, headerBytesOf(metadata));
  for (const { page, overflowBytes } of references) {
    const value = new Uint8Array(transaction.getPage(source, usage.id, page, Number.POSITIVE_INFINITY));
    transaction.putPage(target, id, page, value);
    if (overflowBytes === undefined) references.push(...referencesIn(value));
  }
  return id;
}

function store(transaction: Transaction, key: Uint8Array, entry: KeyEntry, event: EventName): void {
  if (entry.isCollection) transaction.putCollection(key, entry.value, entry.expiresAt, event);
  else transaction.put(key, entry.value, entry.expiresAt, event);
}
