import { Collection } from "./collection.ts";
import { FieldMap } from "./field-map.ts";
import type { Transaction } from "./transaction.ts";

/** See `Collection.open`. */
export function openHash(transaction: Transaction, key: Uint8Array): FieldMap | undefined {
  const collection = Collection.open(transaction, key, "hash");
  return collection && new FieldMap(collection);
}

/** See `Collection.create`. */
export function createHash(transaction: Transaction, key: Uint8Array, deadline = 0): FieldMap {
  return new FieldMap(Collection.create(transaction, key, "hash", deadline));
}
