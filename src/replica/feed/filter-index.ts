import type { KeyFilter } from "../../../protocol/client/feed-messages.ts";
import { filterMatches } from "../../../protocol/client/key-filter.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";

export interface IndexedFilter<Owner> {
  readonly keyspace: KeyspaceId | undefined;
  readonly filter: KeyFilter;
  readonly owner: Owner;
  readonly hash: number;
}

/** Longer filters are hashed by their beginning. */
const HASHED_BYTES_MAX = 256;
/** Follows the bytes of a filter for one key, so that it does not share the hash of the same prefix. */
const END_OF_KEY = 256;
const FNV_PRIME = 16_777_619;
/** Small integers are cheaper keys of a map. */
const HASH_MASK = 0x3fff_ffff;

/**
 * Finds the filters that match a key, with one pass over the key and one lookup for each length that a filter
 * has.
 */
export class FilterIndex<Owner> {
  readonly #buckets = new Map<number, Set<IndexedFilter<Owner>>>();
  /** By length: whether a filter has had it. */
  readonly #hasLength: boolean[] = [];

  add(keyspace: KeyspaceId | undefined, filter: KeyFilter, owner: Owner): IndexedFilter<Owner> {
    const { key, isPrefix } = filter;
    const length = Math.min(key.length, HASHED_BYTES_MAX);
    let hash = nextHash(0, keyspace ?? 0);
    for (let at = 0; at < length; at++) hash = nextHash(hash, key[at]!);
    if (!isPrefix && length === key.length) hash = nextHash(hash, END_OF_KEY);
    while (this.#hasLength.length <= length) this.#hasLength.push(false);
    this.#hasLength[length] = true;
    const indexed = { keyspace, filter, owner, hash };
    const bucket = this.#buckets.get(hash);
    if (bucket === undefined) this.#buckets.set(hash, new Set<IndexedFilter<Owner>>().add(indexed));
    else bucket.add(indexed);
    return indexed;
  }

  delete(indexed: IndexedFilter<Owner>): void {
    const bucket = this.#buckets.get(indexed.hash)!;
    bucket.delete(indexed);
    if (bucket.size === 0) this.#buckets.delete(indexed.hash);
  }

  /** Whether a filter matches. Calls `visit` with the owner of each one; it may delete filters. */
  match(keyspace: KeyspaceId | undefined, key: Uint8Array, visit?: (owner: Owner) => void): boolean {
    const hasLength = this.#hasLength;
    const last = Math.min(key.length, hasLength.length - 1);
    let isMatch = false;
    let hash = nextHash(0, keyspace ?? 0);
    for (let length = 0; length <= last; length++) {
      if (length > 0) hash = nextHash(hash, key[length - 1]!);
      if (hasLength[length] && this.#matchBucket(hash, keyspace, key, visit)) isMatch = true;
    }
    const mayBeExact = last === key.length && hasLength[last] === true;
    return (mayBeExact && this.#matchBucket(nextHash(hash, END_OF_KEY), keyspace, key, visit)) || isMatch;
  }

  #matchBucket(
    hash: number,
    keyspace: KeyspaceId | undefined,
    key: Uint8Array,
    visit: ((owner: Owner) => void) | undefined,
  ): boolean {
    const bucket = this.#buckets.get(hash);
    if (bucket === undefined) return false;
    let isMatch = false;
    for (const indexed of bucket) {
      if (indexed.keyspace !== keyspace || !filterMatches(indexed.filter, key)) continue;
      if (visit === undefined) return true;
      isMatch = true;
      visit(indexed.owner);
    }
    return isMatch;
  }
}

function nextHash(hash: number, byte: number): number {
  return Math.imul(hash ^ (byte + 1), FNV_PRIME) & HASH_MASK;
}
