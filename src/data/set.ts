import { compareBytes, nameOfBytes } from "../lib/bytes.ts";
import { Collection } from "./collection.ts";
import { FieldMap } from "./field-map.ts";
import { parseInt64 } from "./integer.ts";
import type { Transaction } from "./transaction.ts";
import { NO_BYTES } from "./tree/page.ts";
import type { Work } from "./work-meter.ts";

/** The state of a compact set that has only held integers. As in Redis, they are in numeric order. */
const INTEGERS = Uint8Array.of(2);
const MINUS = 0x2d;

/** A set is a map with empty values. See `Collection.open`. */
export function openSet(transaction: Transaction, key: Uint8Array): FieldMap | undefined {
  const collection = Collection.open(transaction, key, "set");
  return collection && new FieldMap(collection);
}

/** See `Collection.create`. */
export function createSet(transaction: Transaction, key: Uint8Array, deadline = 0): FieldMap {
  const collection = Collection.create(transaction, key, "set", deadline);
  collection.state = INTEGERS;
  return new FieldMap(collection);
}

export function isIntegerSet({ state }: Collection): boolean {
  return state[0] === INTEGERS[0];
}

/** Returns whether the member is new. */
export function addMember(set: FieldMap, member: Uint8Array): boolean {
  if (isIntegerSet(set.collection)) {
    if (parseInt64(member) !== undefined) return addInteger(set, member);
    set.collection.state = NO_BYTES;
  }
  return set.set(member, NO_BYTES);
}

/**
 * These generators yield `undefined` for each member that they skip, so that the caller can pause.
 * `undefined` is an empty set.
 */
export type SetOperation = (
  sets: readonly (FieldMap | undefined)[],
  work: Work,
) => Generator<Uint8Array | undefined, void>;

export const intersect: SetOperation = function* (sets) {
  if (sets.includes(undefined)) return;
  const [smallest, ...others] = (sets as FieldMap[]).toSorted((a, b) => a.size - b.size);
  for (const member of membersOf(smallest)) yield others.every((set) => set.has(member)) ? member : undefined;
};

export const unite: SetOperation = function* (sets) {
  const seen = new Set<string>();
  for (const set of sets) {
    for (const member of membersOf(set))
      yield seen.size < seen.add(nameOfBytes(member)).size ? member : undefined;
  }
};

/** Looks each member of the first set up in the others, or collects the others if that is less work. */
export const subtract: SetOperation = function* ([first, ...others]) {
  if (first === undefined) return;
  const removed = new Set<string>();
  const searched: FieldMap[] = [];
  for (const set of others) {
    if (set !== undefined && set.size > first.size) searched.push(set);
    else for (const member of membersOf(set)) yield void removed.add(nameOfBytes(member));
  }
  for (const member of membersOf(first))
    yield removed.has(nameOfBytes(member)) || searched.some((set) => set.has(member)) ? undefined : member;
};

function* membersOf(set: FieldMap | undefined): Generator<Uint8Array, void> {
  if (set === undefined) return;
  for (const cursor = set.range(); cursor.next(); ) yield set.fieldOf(cursor);
}

function addInteger(set: FieldMap, member: Uint8Array): boolean {
  let low = 0;
  for (let high = set.size; low < high; ) {
    const middle = (low + high) >>> 1;
    const order = compareIntegers(set.fieldAt(middle), member);
    if (order === 0) return false;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  set.insertAt(low, member, NO_BYTES);
  return true;
}

/** Compares the canonical decimal forms. */
function compareIntegers(a: Uint8Array, b: Uint8Array): number {
  const sign = a[0] === MINUS ? -1 : 1;
  if ((a[0] === MINUS) !== (b[0] === MINUS)) return sign;
  return sign * (a.length - b.length || compareBytes(a, b));
}
