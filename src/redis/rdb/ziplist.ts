/**
 * The ziplist, which the listpack replaced in Redis 7: its size and the offset of its last item in four bytes
 * each, the number of items in two, the items, and 0xff. Each item begins with the size of the previous one,
 * and then a byte for its form.
 */
import { ArraySource, readSigned, readUnsigned, viewOf } from "./byte-source.ts";
import type { PackedItem } from "./listpack.ts";
import { malformed } from "./value.ts";

const END = 0xff;
const LONG_SIZE = 0xfe;
const COUNT_UNKNOWN = 0xffff;
const INTEGER_BYTES: Readonly<Record<number, number>> = { 254: 1, 192: 2, 240: 3, 208: 4, 224: 8 };

export function* ziplistItems(bytes: Uint8Array): Generator<PackedItem, void> {
  const source = new ArraySource(bytes);
  if (readUnsigned(source, 4) !== bytes.length) malformed("a ziplist declares a wrong size");
  source.bytes(4);
  const declared = readUnsigned(source, 2);
  let count = 0;
  let previousSize = 0;
  for (let first = source.byte(); first !== END; first = source.byte(), count++) {
    const start = source.offset - 1;
    const stored = first === LONG_SIZE ? readUnsigned(source, 4) : first;
    if (stored !== previousSize) malformed("an item of a ziplist declares a wrong size");
    yield readItem(source);
    previousSize = source.offset - start;
  }
  if (source.remaining > 0 || (declared !== count && declared !== COUNT_UNKNOWN)) {
    malformed("a ziplist declares a wrong number of items");
  }
}

function readItem(source: ArraySource): PackedItem {
  const form = source.byte();
  if (form < 0x40) return source.bytes(form);
  if (form < 0x80) return source.bytes(((form & 0x3f) << 8) | source.byte());
  if (form < 0xc0) return source.bytes(viewOf(source.bytes(4)).getUint32(0));
  // The integers 0 to 12 are part of the form.
  if (form >= 0xf1 && form <= 0xfd) return form - 0xf1;
  return readSigned(source, INTEGER_BYTES[form] ?? malformed(`a ziplist has an item of type ${form}`));
}
