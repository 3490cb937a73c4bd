/** Converts between the value of a key and `RdbValue`. */
import { Collection } from "../../data/collection.ts";
import { typeOf } from "../../data/collection-header.ts";
import { FieldMap } from "../../data/field-map.ts";
import { createHash } from "../../data/hash.ts";
import { createList, pushElement } from "../../data/list.ts";
import { addMember, createSet } from "../../data/set.ts";
import { createSortedSet, SortedSet } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import { checkLength } from "../commands/string-value.ts";
import { CommandError } from "../errors.ts";
import { malformed, type RdbValue } from "./value.ts";

/** The stored size of a collection. Its payload is built in memory, and must fit into a frame between nodes. */
export const LOADED_BYTES_MAX = 16 * 1024 * 1024;
/** A node serves no other request while it builds a value. */
export const BUILT_ELEMENTS_MAX = 250_000;
const ELEMENTS_PER_HEARTBEAT = 1024;

/** A value that was checked, but not written yet. */
export interface NewValue {
  save(event: string): void;
}

/** `undefined`: the key does not exist. A string is borrowed from the transaction. Throws `CommandError` beyond the limit. */
export function loadValue(transaction: Transaction, key: Uint8Array): RdbValue | undefined {
  const entry = transaction.get(key);
  if (entry === undefined) return undefined;
  const type = typeOf(entry);
  if (type === "string") return { type, bytes: entry.value };
  const collection = Collection.open(transaction, key, type)!;
  const { tree } = collection;
  if (collection.bytes > LOADED_BYTES_MAX) {
    throw new CommandError(
      `ERR the value has about ${collection.bytes} bytes, at most ${LOADED_BYTES_MAX} can be serialized`,
    );
  }
  const map = new FieldMap(collection);
  switch (type) {
    case "list":
      return { type, elements: each(tree.range(0, tree.size), (cursor) => cursor.value()) };
    case "set":
      return { type, elements: each(map.range(), (cursor) => map.fieldOf(cursor)) };
    case "hash":
      return { type, elements: each(map.range(), (cursor) => [map.fieldOf(cursor), cursor.value()]) };
    case "zset":
      return { type, elements: new SortedSet(collection).entries() };
    default:
      throw new CommandError(`ERR DUMP of a ${type} is not supported`);
  }
}

/** Reads all of `value`. Throws `RdbError` if it is malformed, and `CommandError` beyond the limits. */
export function buildValue(
  transaction: Transaction,
  key: Uint8Array,
  value: RdbValue,
  deadline: number,
  keepAlive: () => void,
): NewValue {
  switch (value.type) {
    case "string": {
      const bytes = new Uint8Array(value.bytes);
      return { save: (event) => transaction.put(key, bytes, deadline, event) };
    }
    case "list": {
      const list = createList(transaction, key, deadline);
      for (const element of limited(value.elements, keepAlive)) pushElement(list, "right", checked(element));
      return list;
    }
    case "set": {
      const set = createSet(transaction, key, deadline);
      for (const member of limited(value.elements, keepAlive))
        if (!addMember(set, checked(member))) malformed("a member occurs twice");
      return set.collection;
    }
    case "hash": {
      const hash = createHash(transaction, key, deadline);
      for (const [field, content] of limited(value.elements, keepAlive))
        if (!hash.set(checked(field), checked(content))) malformed("a field occurs twice");
      return hash.collection;
    }
    case "zset": {
      const set = createSortedSet(transaction, key, deadline);
      for (const { member, score } of limited(value.elements, keepAlive)) {
        if (!set.add(checked(member), score)) malformed("a member occurs twice");
      }
      return set.collection;
    }
    default:
      throw new CommandError(`ERR RESTORE of a ${value.type} is not supported`);
  }
}

function* each<Element>(cursor: Cursor, read: (cursor: Cursor) => Element): Generator<Element, void> {
  while (cursor.next()) yield read(cursor);
}

/** Reads all elements before it passes the first one on. Reading is cheap, so a refusal comes before the expensive work. */
function* limited<Element>(elements: Iterable<Element>, keepAlive: () => void): Generator<Element, void> {
  const all: Element[] = [];
  for (const element of elements) {
    if (all.push(element) > BUILT_ELEMENTS_MAX)
      throw new CommandError(
        `ERR the value has more than ${BUILT_ELEMENTS_MAX} elements; nothing was changed`,
      );
  }
  for (let i = 0; i < all.length; i++) {
    if (i % ELEMENTS_PER_HEARTBEAT === 0) keepAlive();
    yield all[i]!;
  }
}

/** A compressed element can be longer than the arguments that other commands take. */
function checked(element: Uint8Array): Uint8Array {
  checkLength(element.length);
  return element;
}
