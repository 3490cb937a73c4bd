/** Converts between the value of a key and `RdbValue`. */

import { isChunkedType } from "../../../protocol/key-types.ts";
import { Collection } from "../../data/collection.ts";
import { typeOf } from "../../data/collection-header.ts";
import { deadlineOf, deadlineOnWall, hasExpired } from "../../data/deadlines.ts";
import type { EventName } from "../../data/events.ts";
import { FieldMap } from "../../data/field-map.ts";
import { createHash, type FieldDeadline, Hash } from "../../data/hash.ts";
import { openDocument, writeDocument } from "../../data/json/document.ts";
import { createList, pushElements } from "../../data/list.ts";
import { noteRead } from "../../data/note-read.ts";
import { addMembers, createSet } from "../../data/set.ts";
import { createSortedSet, SortedSet } from "../../data/sorted-set.ts";
import { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import type { Item } from "../../data/tree/fields.ts";
import { CommandError } from "../errors.ts";
import { BuildLimit, checked } from "./build-limit.ts";
import { buildChunks, loadChunks } from "./chunk-codecs.ts";
import { fillStream, loadStream } from "./stored-stream.ts";
import { malformed, type RdbField, type RdbHash, type RdbValue, withLeaves } from "./value.ts";

/**
 * The stored size of a collection. Its payload is built in memory, and must fit into a frame between nodes.
 */
const LOADED_BYTES_MAX = 16 * 1024 * 1024;

/** A value that was checked, but not written yet. */
export interface NewValue {
  save(event: EventName): void;
}

/**
 * `undefined`: the key does not exist. A string or a document is borrowed from the transaction. Throws
 * `CommandError` beyond `bytesMax`.
 */
export function loadValue(
  transaction: Transaction,
  key: Uint8Array,
  bytesMax = LOADED_BYTES_MAX,
): RdbValue | undefined {
  const entry = transaction.get(key);
  if (entry === undefined) return undefined;
  const type = typeOf(entry);
  if (type === "string") {
    noteRead(transaction, key);
    return { type, bytes: entry.value };
  }
  if (type === "json") return { type, elements: [openDocument(transaction, key)!.root.text] };
  if (isChunkedType(type)) return loadChunks(transaction, key, type, bytesMax);
  const collection = Collection.open(transaction, key, type)!;
  const { tree } = collection;
  if (collection.bytes > bytesMax) {
    throw new CommandError(
      `ERR the value has about ${collection.bytes} bytes, at most ${bytesMax} can be serialized`,
    );
  }
  const map = new FieldMap(collection);
  switch (type) {
    case "list": {
      const cursor = tree.range(0, tree.size);
      const elements = each(cursor, () => cursor.value());
      return { type, elements: withLeaves(elements, cursor, undefined, true) };
    }
    case "set": {
      const cursor = map.range();
      const members = each(cursor, () => map.fieldOf(cursor));
      return { type, elements: withLeaves(members, cursor, map.keySkip, false) };
    }
    case "hash":
      return loadHash(transaction, new Hash(collection, transaction.expiredMs));
    case "zset": {
      const set = new SortedSet(collection);
      return { type, elements: withLeaves(set.entries(), set.ordered(0, set.size, false), 0, false) };
    }
    case "stream":
      return loadStream(transaction, Stream.open(transaction, key)!);
  }
}

/**
 * Reads all of `value`. Throws `RdbError` if it is malformed, and `CommandError` beyond the limits.
 * `undefined`: all fields of a hash have expired.
 */
export function buildValue(
  transaction: Transaction,
  key: Uint8Array,
  value: RdbValue,
  deadline: number,
): NewValue | undefined {
  const limit = new BuildLimit(transaction.work);
  switch (value.type) {
    case "string": {
      const bytes = new Uint8Array(value.bytes);
      return { save: (event) => transaction.put(key, bytes, deadline, event) };
    }
    case "list": {
      const list = createList(transaction, key, deadline);
      const elements = limit.take(value.elements);
      for (const element of elements) checked(element, transaction.limits);
      pushElements(list, "right", elements);
      return list;
    }
    case "set": {
      const set = createSet(transaction, key, deadline);
      const members = limit.take(value.elements);
      for (const member of members) checked(member);
      if (addMembers(set, members) < members.length) malformed("a member occurs twice");
      return set.collection;
    }
    case "hash":
      return fillHash(transaction, createHash(transaction, key, deadline), limit.take(value.elements));
    case "zset": {
      const set = createSortedSet(transaction, key, deadline);
      const entries = limit.take(value.elements);
      for (const { member } of entries) checked(member);
      if (set.addAll(entries) < entries.length) malformed("a member occurs twice");
      return set.collection;
    }
    case "stream":
      return fillStream(transaction, Stream.create(transaction, key, deadline), value, limit);
    case "json": {
      const [text] = value.elements;
      return { save: (event) => writeDocument(transaction, key, text!, deadline, event) };
    }
    default:
      return buildChunks(transaction, key, value, deadline);
  }
}

function fillHash(transaction: Transaction, hash: Hash, fields: readonly RdbField[]): Hash | undefined {
  const { nowMs, wallMs, expiredMs, limits } = transaction;
  const items: (Item & FieldDeadline)[] = [];
  for (const [field, content, atMs] of fields) {
    const deadline = atMs === undefined ? 0 : deadlineOf("at", atMs, nowMs, wallMs);
    if (!hasExpired(deadline, expiredMs))
      items.push({ key: checked(field), value: checked(content, limits), deadline });
  }
  if (hash.setAll(items) < items.length) malformed("a field occurs twice");
  hash.setDeadlines(items.filter(({ deadline }) => deadline !== 0));
  return items.length === 0 ? undefined : hash;
}

function loadHash({ nowMs, wallMs }: Transaction, hash: Hash): RdbHash {
  const elements = hash
    .entries()
    .map(
      ([field, value, deadline]): RdbField =>
        deadline === 0 ? [field, value] : [field, value, deadlineOnWall(deadline, nowMs, wallMs)],
    );
  const { hasDeadlines } = hash;
  if (hasDeadlines || hash.hasExpiredFields) return { type: "hash", elements, hasDeadlines };
  return { type: "hash", elements: withLeaves(elements, hash.range(), hash.keySkip, true), hasDeadlines };
}

function* each<Element>(cursor: Cursor, read: () => Element): Generator<Element, void> {
  while (cursor.next()) yield read();
}
