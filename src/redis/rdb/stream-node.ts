/**
 * A node of a stream: a base id, and a listpack of consecutive entries.
 *
 * | part of the listpack | items |
 * |---|---|
 * | header | the numbers of live entries, of deleted entries and of shared fields; those fields; 0 |
 * | each entry | flags; the two halves of its id, less those of the base; its content; the number of these items |
 * | content | values for the shared fields, or the number of fields and then fields and values in turn |
 */
import { RESP_ARGUMENTS_MAX } from "../../../protocol/limits.ts";
import { ID_BYTES, type StreamId } from "../../data/stream/id.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { viewOf } from "./byte-source.ts";
import { bytesOf, encodeListpack, listpackItems, type PackedItem } from "./listpack.ts";
import { malformed, type RdbEntry } from "./value.ts";

const DELETED = 1;
const HAS_SHARED_FIELDS = 2;

/** The live entries of a node. */
export function* nodeEntries(base: StreamId, listpack: Uint8Array): Generator<RdbEntry, void> {
  const items = listpackItems(listpack);
  const next = (): PackedItem => items.next().value ?? malformed("a node of the stream ends too early");
  const integer = (): number | bigint => {
    const item = next();
    return item instanceof Uint8Array
      ? malformed("a node of the stream has a string in place of a number")
      : item;
  };
  const count = (): number => {
    const value = Number(integer());
    return value < 0 ? malformed("a node of the stream has a negative count") : value;
  };
  const fieldCount = (): number => {
    const value = count();
    return 2 * value > RESP_ARGUMENTS_MAX ? malformed("an entry of the stream has too many fields") : value;
  };
  const [baseMs, baseSequence] = halvesOf(base);

  let live = count();
  const total = live + count();
  const shared: Uint8Array[] = [];
  for (let rest = fieldCount(); rest > 0; rest--) shared.push(bytesOf(next()));
  if (count() !== 0) malformed("a node of the stream has a wrong header");
  for (let i = 0; i < total; i++) {
    const flags = count();
    const id = idOfHalves(baseMs + BigInt(integer()), baseSequence + BigInt(integer()));
    const isShared = (flags & HAS_SHARED_FIELDS) !== 0;
    const length = isShared ? shared.length : fieldCount();
    const fields: Uint8Array[] = [];
    for (let j = 0; j < length; j++) fields.push(isShared ? shared[j]! : bytesOf(next()), bytesOf(next()));
    if (length === 0 || count() !== (isShared ? length + 3 : 2 * length + 4)) {
      malformed("an entry of the stream declares a wrong number of fields");
    }
    if ((flags & DELETED) !== 0) continue;
    live--;
    yield { id, fields };
  }
  if (live !== 0 || !items.next().done) malformed("a node of the stream declares a wrong number of entries");
}

/** The listpack of a node whose base is the id of its first entry. */
export function encodeNode(entries: readonly RdbEntry[]): Uint8Array {
  const first = entries[0]!;
  const [baseMs, baseSequence] = halvesOf(first.id);
  const shared = first.fields.filter((_, i) => i % 2 === 0);
  const items: PackedItem[] = [entries.length, 0, shared.length, ...shared, 0];
  for (const { id, fields } of entries) {
    const isShared =
      fields.length === first.fields.length && shared.every((field, i) => equalBytes(field, fields[2 * i]!));
    const start = items.length;
    items.push(isShared ? HAS_SHARED_FIELDS : 0);
    const [ms, sequence] = halvesOf(id);
    items.push(BigInt.asIntN(64, ms - baseMs), BigInt.asIntN(64, sequence - baseSequence));
    if (!isShared) items.push(fields.length / 2);
    for (const [i, item] of fields.entries()) if (!isShared || i % 2 === 1) items.push(item);
    items.push(items.length - start);
  }
  return encodeListpack(items);
}

export function halvesOf(id: StreamId): [ms: bigint, sequence: bigint] {
  const view = viewOf(id);
  return [view.getBigUint64(0), view.getBigUint64(8)];
}

/** Takes the lowest 64 bits of each half. */
export function idOfHalves(ms: bigint, sequence: bigint): StreamId {
  const id = new Uint8Array(ID_BYTES);
  const view = viewOf(id);
  view.setBigUint64(0, ms);
  view.setBigUint64(8, sequence);
  return id;
}
