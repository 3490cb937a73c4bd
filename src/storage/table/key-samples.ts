/**
 * Where the entries of a data block are, so that a search finds one in the block at once.
 *
 * A search from a restart point reads up to 16 entries, one after the other. Each is in another line of the
 * processor's cache, and fetching it takes longer than comparing it. So a block that is searched repeatedly
 * gets a short list of its entries: the place of each, and four bytes of its key, behind the prefix that all
 * keys of the block share. With a million keys in the cache, a random get takes 2.9 instead of 4.0
 * microseconds of processor time, a seek 6.2 instead of 9.6.
 *
 *     samples = number of samples, length of the prefix, the prefix, four bytes in each integer,
 *               the four bytes of each key, the place of each entry, the end of the entries
 *
 * These bytes of the key are also enough to read the entry, which stores only those that differ from the
 * entry before. An entry that shares more with it is left out, and so is one that is close behind another
 * one: the list takes at most an eighth of a block of usual entries. A place has the highest bit if entries
 * before it were left out.
 */
import type { Entry } from "../entry.ts";
import { firstHead, keyHead } from "../key-heads.ts";

export type KeySamples = Int32Array;

const COUNT = 0;
export const PREFIX = 1;
const PREFIX_BYTES = 2;
/** The least distance of two samples in bytes. */
const DISTANCE_MIN = 64;
const FOLLOWS_OTHERS = 1 << 31;

/** Compares `key` with the prefix of all keys. 0: it has the prefix. */
export function prefixOrder(samples: KeySamples, key: Uint8Array): number {
  const prefix = samples[PREFIX]!;
  for (let i = 0; i < prefix; i++) {
    const byte = (samples[PREFIX_BYTES + (i >>> 2)]! >>> ((i & 3) << 3)) & 0xff;
    // A key that ends within the prefix sorts before all keys.
    const difference = i < key.length ? key[i]! - byte : -1;
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Where the first sample's head is. */
function headsAt(samples: KeySamples): number {
  return PREFIX_BYTES + ((samples[PREFIX]! + 3) >>> 2);
}

/**
 * The last sample that does not sort behind the first entry at or after a key with this head. It may be the
 * end of the entries. -1: several samples have this head.
 */
export function sampleBefore(samples: KeySamples, head: number): number {
  const count = samples[COUNT]!;
  const heads = headsAt(samples);
  const low = firstHead(samples, heads, heads + count, head);
  const index = low - heads;
  if (index + 1 < count && samples[low] === head && samples[low + 1] === head) return -1;
  return samples[low + count]! < 0 ? index - 1 : index;
}

export function sampleHead(samples: KeySamples, index: number): number {
  return samples[headsAt(samples) + index]!;
}

export function samplePlace(samples: KeySamples, index: number): number {
  return samples[headsAt(samples) + samples[COUNT]! + index]! & ~FOLLOWS_OTHERS;
}

export class KeySamplesBuilder {
  readonly #prefix: Uint8Array;
  readonly #heads: number[] = [];
  readonly #places: number[] = [];
  #leftOut = false;
  #next = 0;

  /** `prefix`: what all keys of the block share. */
  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
  }

  /** Adds the next entry, which is at `place` and shares `shared` bytes of its key with the one before. */
  add({ keyBytes, keyEnd }: Entry, place: number, shared: number): void {
    if (shared > 0 && (place < this.#next || shared > this.#prefix.length + 4)) {
      this.#leftOut = true;
      return;
    }
    this.#heads.push(keyHead(keyBytes, this.#prefix.length, keyEnd));
    this.#addPlace(place);
    this.#next = place + DISTANCE_MIN;
  }

  finish(entriesEnd: number): KeySamples {
    this.#addPlace(entriesEnd);
    const heads = this.#heads;
    const places = this.#places;
    const prefix = this.#prefix;
    const samples = new Int32Array(PREFIX_BYTES + ((prefix.length + 3) >>> 2) + heads.length + places.length);
    samples[COUNT] = heads.length;
    samples[PREFIX] = prefix.length;
    for (let i = 0; i < prefix.length; i++)
      samples[PREFIX_BYTES + (i >>> 2)]! |= prefix[i]! << ((i & 3) << 3);
    let at = headsAt(samples);
    for (let i = 0; i < heads.length; i++) samples[at++] = heads[i]!;
    for (let i = 0; i < places.length; i++) samples[at++] = places[i]!;
    return samples;
  }

  #addPlace(place: number): void {
    this.#places.push(this.#leftOut ? place | FOLLOWS_OTHERS : place);
    this.#leftOut = false;
  }
}
