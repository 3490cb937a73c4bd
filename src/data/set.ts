import { compareBytes, nameOfBytes } from "../lib/bytes.ts";
import { type Elements, inBatches, lengthOf } from "./batches.ts";
import { Collection } from "./collection.ts";
import { COMPACT_FIELDS_MAX, FieldMap } from "./field-map.ts";
import { HASH_BYTES } from "./hashed-keys.ts";
import { parseInt64 } from "./integer.ts";
import type { Transaction } from "./transaction.ts";
import type { Item } from "./tree/fields.ts";
import { NO_BYTES } from "./tree/page.ts";
import type { Work } from "./work-meter.ts";

/** The state of a compact set that has only held integers. As in Redis, they are in numeric order. */
const INTEGERS = Uint8Array.of(2);
const MINUS = 0x2d;
/** Collecting a member in memory costs about as much as this many of `OrderedLookups`. */
const SEARCHES_PER_COPY = 8;

type KeyTest = (key: Uint8Array) => boolean;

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

/** Adds the members in turn. Returns how many are new. */
export function addMembers(set: FieldMap, members: Elements<Uint8Array>): number {
  const { size, collection } = set;
  for (const batch of inBatches(members, lengthOf, collection.work)) {
    const rest = isIntegerSet(collection) ? batch.slice(addIntegers(set, batch)) : batch;
    set.setAll(rest.map(itemOf));
  }
  return set.size - size;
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
  const tests = others.map((other) => testOf(smallest!, other));
  for (const cursor = smallest!.range(); cursor.next(); ) {
    const key = cursor.key();
    yield tests.every((has) => has(key)) ? memberOf(smallest!, key) : undefined;
  }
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
  const tests: KeyTest[] = [];
  for (const set of others) {
    const searchesPerCopy = first.isCompact || set?.isCompact ? 1 : SEARCHES_PER_COPY;
    if (set !== undefined && set.size * searchesPerCopy > first.size) tests.push(testOf(first, set));
    else for (const member of membersOf(set)) yield void removed.add(nameOfBytes(member));
  }
  if (removed.size > 0) tests.unshift((key) => removed.has(nameOfBytes(memberOf(first, key))));
  for (const cursor = first.range(); cursor.next(); ) {
    const key = cursor.key();
    yield tests.some((has) => has(key)) ? undefined : memberOf(first, key);
  }
};

/** Tests whether `other` has the members of `source`. It takes the keys of the source's tree, in order. */
function testOf(source: FieldMap, other: FieldMap): KeyTest {
  if (source.isCompact || other.isCompact) return (key) => other.has(memberOf(source, key));
  const lookups = other.collection.tree.lookups(other.size / source.size);
  return (key) => lookups.find(key) !== undefined;
}

function memberOf(set: FieldMap, key: Uint8Array): Uint8Array {
  return set.isCompact ? key : key.slice(HASH_BYTES);
}

function* membersOf(set: FieldMap | undefined): Generator<Uint8Array, void> {
  if (set === undefined) return;
  for (const cursor = set.range(); cursor.next(); ) yield set.fieldOf(cursor);
}

/** Adds members for as long as the set remains one of integers. Returns how many it has taken. */
function addIntegers(set: FieldMap, members: readonly Uint8Array[]): number {
  const { collection } = set;
  let taken = 0;
  if (set.size === 0) {
    const takenMax = Math.min(members.length, COMPACT_FIELDS_MAX);
    while (taken < takenMax && parseInt64(members[taken]!) !== undefined) taken++;
    set.setAll(members.slice(0, taken).sort(compareIntegers).map(itemOf));
  }
  while (taken < members.length && isIntegerSet(collection)) {
    if (parseInt64(members[taken]!) === undefined) collection.state = NO_BYTES;
    else addInteger(set, members[taken++]!);
  }
  return taken;
}

function addInteger(set: FieldMap, member: Uint8Array): void {
  let low = 0;
  for (let high = set.size; low < high; ) {
    const middle = (low + high) >>> 1;
    const order = compareIntegers(set.fieldAt(middle), member);
    if (order === 0) return;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  set.insertAt(low, member, NO_BYTES);
}

function itemOf(key: Uint8Array): Item {
  return { key, value: NO_BYTES };
}

/** Compares the canonical decimal forms. */
function compareIntegers(a: Uint8Array, b: Uint8Array): number {
  const sign = a[0] === MINUS ? -1 : 1;
  if ((a[0] === MINUS) !== (b[0] === MINUS)) return sign;
  return sign * (a.length - b.length || compareBytes(a, b));
}
