/**
 * The value of a collection's key is its metadata: this header, and then the root page of its tree
 * (`tree/page.ts`).
 *
 *     header = u8 type, u8 flags, u8 length of the state, state, usage if the collection has an id
 *     usage  = u56 id, u48 next page number, u40 tree pages, u48 bytes in overflow pages
 */
import { type CollectionType, KEY_TYPES, type KeyType } from "../../protocol/key-types.ts";
import { readUint, writeUint } from "../lib/big-endian.ts";
import { copyBytes } from "../lib/copy-bytes.ts";
import type { KeyEntry } from "./key-entry.ts";
import { lengthOf } from "./value-parts.ts";

export type { CollectionType, KeyType };

export interface CollectionHeader {
  readonly type: CollectionType;
  /** Up to 255 bytes whose meaning depends on the type. */
  readonly state: Uint8Array;
  readonly usage: PageUsage;
}

/** The pages that a collection has besides its root. */
export interface PageUsage {
  /** Names the pages within their shard; 0 until the collection gets its first one. */
  id: number;
  nextPage: number;
  treePages: number;
  overflowBytes: number;
}

/** The byte before the state is its length. */
export const STATE_OFFSET = 3;
const HAS_ID = 1;
const USAGE_BYTES = 24;
/** Tree pages hold between 1 and 2 KiB. */
const PAGE_BYTES = 1536;
const NO_STATE = new Uint8Array(0);

export function emptyHeader(type: CollectionType): CollectionHeader {
  return { type, state: NO_STATE, usage: noPages() };
}

type Stored = Pick<KeyEntry, "isCollection" | "value" | "lacksValue" | "length">;

export function typeOf(entry: Stored): KeyType {
  if (!entry.isCollection) return "string";
  return entry.lacksValue ? "json" : KEY_TYPES[entry.value[0]!]!;
}

/** The offset of the root page. */
export function headerBytesOf(metadata: Uint8Array): number {
  return STATE_OFFSET + metadata[2]! + (metadata[1]! & HAS_ID ? USAGE_BYTES : 0);
}

/** The caller owns the result. */
export function decodeHeader(metadata: Uint8Array): CollectionHeader {
  const type = KEY_TYPES[metadata[0]!] as CollectionType;
  const end = STATE_OFFSET + metadata[2]!;
  const state = end === STATE_OFFSET ? NO_STATE : new Uint8Array(metadata.subarray(STATE_OFFSET, end));
  return { type, state, usage: usageOf(metadata) };
}

export function usageOf(metadata: Uint8Array): PageUsage {
  if (!(metadata[1]! & HAS_ID)) return noPages();
  const at = STATE_OFFSET + metadata[2]!;
  return {
    id: readUint(metadata, at, 7),
    nextPage: readUint(metadata, at + 7, 6),
    treePages: readUint(metadata, at + 13, 5),
    overflowBytes: readUint(metadata, at + 18, 6),
  };
}

/** Encodes the header, followed by the first `rootBytes` of `root`. */
export function encodeMetadata(
  { type, state, usage }: CollectionHeader,
  root: Uint8Array,
  rootBytes = root.length,
): Uint8Array {
  const { id, nextPage, treePages, overflowBytes } = usage;
  let at = STATE_OFFSET + state.length;
  const metadata = new Uint8Array(at + (id === 0 ? 0 : USAGE_BYTES) + rootBytes);
  metadata[0] = KEY_TYPES.indexOf(type);
  metadata[1] = id === 0 ? 0 : HAS_ID;
  metadata[2] = state.length;
  metadata.set(state, STATE_OFFSET);
  if (id !== 0) {
    at = writeUint(metadata, at, 7, id);
    at = writeUint(metadata, at, 6, nextPage);
    at = writeUint(metadata, at, 5, treePages);
    at = writeUint(metadata, at, 6, overflowBytes);
  }
  copyBytes(metadata, at, root, 0, rootBytes);
  return metadata;
}

/** The estimated size of the pages; 0 only if there are none. */
export function pageBytesOf({ treePages, overflowBytes }: PageUsage): number {
  return treePages * PAGE_BYTES + overflowBytes;
}

/** The length of a string, or the estimated size of a collection with its pages. */
export function storedBytesOf(entry: Stored): number {
  return lengthOf(entry) + (entry.isCollection && !entry.lacksValue ? pageBytesOf(usageOf(entry.value)) : 0);
}

function noPages(): PageUsage {
  return { id: 0, nextPage: 0, treePages: 0, overflowBytes: 0 };
}
