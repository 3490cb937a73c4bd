/**
 * HyperLogLogs, which are strings with the same bytes as in Redis. The one difference: counting is a read, so
 * it uses a cached cardinality but stores one only during an import.
 *
 * The functions throw `NotASketch` or `CorruptSketch` before they write.
 */
import { getStringEntry } from "../string.ts";
import { NO_EVENT, type Transaction } from "../transaction.ts";
import { estimate } from "./estimate.ts";
import {
  CACHE_OFFSET,
  emptySketch,
  isDense,
  isSketch,
  mergeRanks,
  RANK_BITS,
  RANKS,
  REGISTERS,
  STALE,
  STALE_OFFSET,
} from "./format.ts";
import { estimateOf } from "./recent-estimates.ts";
import { SketchEditor } from "./sketch-editor.ts";

/** A key holds a string that is not a HyperLogLog. */
export class NotASketch extends Error {
  override readonly name = "NotASketch";
}

const HASH_SEED = 0xadc83b19n;
const EVENT = "pfadd";
/** From this many elements on, remembering their ranks costs less than searching the sparse runs for each. */
const MANY_ELEMENTS = 64;

/** Adds elements, and returns whether the key was created or changed. */
export function addElements(
  transaction: Transaction,
  key: Uint8Array,
  elements: readonly Uint8Array[],
): boolean {
  const sketch = getSketch(transaction, key);
  const editor = new SketchEditor(sketch ?? emptySketch());
  const seen = elements.length < MANY_ELEMENTS ? undefined : new Uint8Array(REGISTERS);
  let isChanged = sketch === undefined;
  for (const element of elements) {
    const hash = Bun.hash.murmur64v2(element, HASH_SEED);
    const register = Number(BigInt.asUintN(64 - RANK_BITS, hash));
    const rank = rankOf(Number(hash >> BigInt(64 - RANK_BITS)));
    if (seen !== undefined) {
      if (seen[register]! >= rank) continue;
      seen[register] = rank;
    }
    if (editor.raise(register, rank)) isChanged = true;
  }
  if (isChanged) save(transaction, key, editor, sketch === undefined);
  return isChanged;
}

/** Estimates the number of distinct elements in the union of the keys. */
export function countElements(transaction: Transaction, keys: readonly Uint8Array[]): bigint {
  if (keys.length === 1) return countOf(keys[0]!, getSketch(transaction, keys[0]!));
  const ranks = new Uint8Array(REGISTERS);
  for (const key of keys) {
    const sketch = getSketch(transaction, key);
    if (sketch !== undefined) mergeRanks(ranks, sketch);
  }
  const histogram = new Int32Array(RANKS);
  for (let register = 0; register < REGISTERS; register++) histogram[ranks[register]!]!++;
  return estimate(histogram);
}

function countOf(key: Uint8Array, sketch: Uint8Array | undefined): bigint {
  if (sketch === undefined) return 0n;
  if (sketch[STALE_OFFSET]! >= STALE) return estimateOf(key, sketch);
  return new DataView(sketch.buffer, sketch.byteOffset).getBigInt64(CACHE_OFFSET, true);
}

/** Stores the result of `countElements` for one key, as PFCOUNT does in Redis. */
export function cacheCount(transaction: Transaction, key: Uint8Array, count: bigint): void {
  if (getSketch(transaction, key) === undefined) return;
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigInt64(0, count, true);
  // The event tells watchers that the key is a string.
  transaction.splice(key, CACHE_OFFSET, bytes.length, bytes, EVENT);
}

/** Stores the union of the keys in the first. The result is dense if any of them is. */
export function mergeSketches(transaction: Transaction, keys: readonly Uint8Array[]): void {
  const ranks = new Uint8Array(REGISTERS);
  let hasDense = false;
  for (const key of keys) {
    const sketch = getSketch(transaction, key);
    if (sketch === undefined) continue;
    hasDense ||= isDense(sketch);
    mergeRanks(ranks, sketch);
  }
  const target = getSketch(transaction, keys[0]!);
  const editor = new SketchEditor(target ?? emptySketch());
  editor.raiseAll(ranks, hasDense);
  save(transaction, keys[0]!, editor, target === undefined);
}

function getSketch(transaction: Transaction, key: Uint8Array): Uint8Array | undefined {
  const value = getStringEntry(transaction, key)?.value;
  if (value !== undefined && !isSketch(value)) throw new NotASketch();
  return value;
}

/** The position of the lowest set bit, counted from 1. */
function rankOf(bits: number): number {
  let rank = 1;
  for (let rest = bits; rank <= RANK_BITS && rest % 2 === 0; rest /= 2) rank++;
  return rank;
}

function save(transaction: Transaction, key: Uint8Array, editor: SketchEditor, isNew: boolean): void {
  editor.markStale();
  const { splices } = editor;
  if (isNew || splices === undefined)
    transaction.put(key, editor.bytes, transaction.get(key)?.expiresAt ?? 0, EVENT);
  // A merge that changes nothing still counts as a write, for WATCH and notifications.
  else if (splices.length === 0) transaction.splice(key, 0, 0, new Uint8Array(0), EVENT);
  else {
    for (const [i, splice] of splices.entries()) {
      transaction.splice(key, splice.offset, splice.length, splice.bytes, i === 0 ? EVENT : NO_EVENT);
    }
  }
}
