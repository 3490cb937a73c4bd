/**
 * A hash whose fields are all in its root page, without deadlines. This file reads and writes the format of
 * `collection-header.ts` and `tree/page.ts` for that one case, directly from and to strings.
 */
import { KEY_TYPES } from "../../../protocol/key-types.ts";
import type { Splice } from "../../../protocol/log/mutations.ts";
import { nameOfSlice, writeName } from "../../lib/bytes.ts";
import { isLoggedWhole } from "../collection.ts";
import { STATE_OFFSET } from "../collection-header.ts";
import { PAGE_LIMITS } from "../tree/balance.ts";
import { INLINE_KEY_BYTES_MAX, INLINE_VALUE_BYTES_MAX } from "../tree/fields.ts";
import { FIELD_HEADER_BYTES, SPLICE_BYTES } from "../tree/page.ts";

const HASH = KEY_TYPES.indexOf("hash");
/** The items follow a header without state or pages, and the height of the root page. */
const ITEMS_OFFSET = STATE_OFFSET + 1;

export class SmallHash {
  /** Fields and values in turn, in their stored order. */
  readonly items: string[] = [];
  /** The length of the key's stored value. */
  bytes = ITEMS_OFFSET;

  get(field: string): string | undefined {
    const { items } = this;
    for (let i = 0; i < items.length; i += 2) if (items[i] === field) return items[i + 1];
    return undefined;
  }

  /** Whether the hash stays small with these fields and values, even if all the fields are new. */
  hasRoomFor(pairs: readonly string[]): boolean {
    if (this.items.length + pairs.length > 2 * PAGE_LIMITS.items) return false;
    let rootBytes = this.bytes - STATE_OFFSET;
    for (let i = 0; i < pairs.length; i++) {
      const { length } = pairs[i]!;
      if (length > (i % 2 === 0 ? INLINE_KEY_BYTES_MAX : INLINE_VALUE_BYTES_MAX)) return false;
      rootBytes += FIELD_HEADER_BYTES + length;
    }
    return rootBytes <= PAGE_LIMITS.leafBytes;
  }

  /**
   * Sets fields, for which the hash must have room. Returns the edits of the stored value, or `undefined` if
   * `Collection.save` would log the whole value.
   */
  set(pairs: readonly string[]): readonly Splice[] | undefined {
    const { items } = this;
    let splices: Splice[] | undefined = items.length === 0 ? undefined : [];
    let editedBytes = 0;
    for (let i = 0; i < pairs.length; i += 2) {
      const [field, value] = [pairs[i]!, pairs[i + 1]!];
      let at = 0;
      let offset = ITEMS_OFFSET;
      for (; at < items.length && items[at] !== field; at += 2) offset += bytesOf(items, at, at + 2);
      const isNew = at === items.length;
      const removed = isNew ? 0 : bytesOf(items, at + 1, at + 2);
      if (isNew) items.push(field, value);
      else items[at + 1] = value;
      const first = isNew ? at : at + 1;
      const inserted = bytesOf(items, first, at + 2);
      this.bytes += inserted - removed;
      editedBytes += SPLICE_BYTES + inserted;
      if (editedBytes >= this.bytes - STATE_OFFSET) splices = undefined;
      splices?.push({
        offset: offset + bytesOf(items, at, first),
        length: removed,
        value: writeFields(new Uint8Array(inserted), 0, items, first, at + 2),
      });
    }
    return isLoggedWhole(splices, this.bytes - STATE_OFFSET) ? undefined : splices;
  }

  encode(): Uint8Array {
    const metadata = new Uint8Array(this.bytes);
    metadata[0] = HASH;
    return writeFields(metadata, ITEMS_OFFSET, this.items, 0, this.items.length);
  }
}

/** Whether the value of a collection's key is that of a small hash. */
export function isSmallHash(metadata: Uint8Array): boolean {
  // Without an id, a collection has neither child pages nor overflow pages.
  return metadata[0] === HASH && metadata[1] === 0 && metadata[2] === 0;
}

export function decodeSmallHash(metadata: Uint8Array): SmallHash | undefined {
  if (!isSmallHash(metadata)) return undefined;
  const hash = new SmallHash();
  hash.bytes = metadata.length;
  for (let at = ITEMS_OFFSET; at < metadata.length; ) {
    const start = at + FIELD_HEADER_BYTES;
    at = start + ((metadata[at]! << 8) | metadata[at + 1]!);
    hash.items.push(nameOfSlice(metadata, start, at));
  }
  return hash;
}

/** The encoded size of the items from `from` up to `to`. */
function bytesOf(items: readonly string[], from: number, to: number): number {
  let bytes = 0;
  for (let i = from; i < to; i++) bytes += FIELD_HEADER_BYTES + items[i]!.length;
  return bytes;
}

function writeFields(
  out: Uint8Array,
  start: number,
  items: readonly string[],
  from: number,
  to: number,
): Uint8Array {
  for (let i = from, at = start; i < to; i++) {
    const item = items[i]!;
    out[at] = item.length >> 8;
    out[at + 1] = item.length;
    at = writeName(out, at + FIELD_HEADER_BYTES, item);
  }
  return out;
}
