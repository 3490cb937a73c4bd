import { type Elements, inBatches, lengthOf } from "./batches.ts";
import { Collection } from "./collection.ts";
import type { Transaction } from "./transaction.ts";
import type { Item } from "./tree/fields.ts";
import { NO_BYTES } from "./tree/page.ts";

export type ListEnd = "left" | "right";

export const PUSH_EVENTS = { left: "lpush", right: "rpush" } as const;

/** A list is a positional tree whose values are the elements. See `Collection.open`. */
export function openList(transaction: Transaction, key: Uint8Array): Collection | undefined {
  return Collection.open(transaction, key, "list");
}

/** See `Collection.create`. */
export function createList(transaction: Transaction, key: Uint8Array, deadline = 0): Collection {
  return Collection.create(transaction, key, "list", deadline);
}

export function insertElement({ tree }: Collection, rank: number, element: Uint8Array): void {
  tree.insertAt(rank, [itemOf(element)]);
}

export function pushElement(list: Collection, end: ListEnd, element: Uint8Array): void {
  insertElement(list, end === "left" ? 0 : list.tree.size, element);
}

/** Has the effect of `pushElement` for each element in turn. */
export function pushElements({ tree, work }: Collection, end: ListEnd, elements: Elements<Uint8Array>): void {
  for (const batch of inBatches(elements, lengthOf, work)) {
    const items = batch.map(itemOf);
    if (end === "left") tree.insertAt(0, items.reverse());
    else tree.insertAt(tree.size, items);
  }
}

/** Removes `count` elements, at most as many as the list has. */
export function removeElements({ tree }: Collection, end: ListEnd, count: number): void {
  const from = end === "left" ? 0 : tree.size - count;
  tree.removeRange(from, from + count);
}

/** The list must not be empty. */
export function popElement(list: Collection, end: ListEnd): Uint8Array {
  const element = list.tree.valueAt(end === "left" ? 0 : list.tree.size - 1);
  removeElements(list, end, 1);
  return element;
}

function itemOf(value: Uint8Array): Item {
  return { key: NO_BYTES, value };
}
