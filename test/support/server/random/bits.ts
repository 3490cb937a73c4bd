import { all, either, integer, key, maybe, offset, one, type Shape, several, word } from "./parts.ts";

const bit = one("0", "1");
const unit = one("BIT", "BYTE");
const encoding = one("u8", "i5", "u3", "i64", "u63", "i1", "u1", "i16");
const place = one("0", "3", "9", "#1", "#2", "100");
const get = all(word("GET"), encoding, place);
const field = either(
  get,
  all(word("SET"), encoding, place, integer),
  all(word("INCRBY"), encoding, place, integer),
  all(word("OVERFLOW"), one("WRAP", "SAT")),
);

export const BIT_SHAPES: readonly Shape[] = [
  ["SETBIT", key, offset, bit],
  ["GETBIT", key, offset],
  ["BITCOUNT", key, maybe(integer, integer, maybe(unit))],
  ["BITPOS", key, bit, maybe(integer, maybe(integer, maybe(unit)))],
  ["BITOP", one("AND", "OR", "XOR"), key, several(key)],
  ["BITOP", word("NOT"), key, key],
  ["BITFIELD", key, several(field)],
  // The first step changes the value. Otherwise a failing one may make it longer, which Redis hides from
  // WATCH.
  ["BITFIELD", key, word("INCRBY", "u8", "0", "1", "OVERFLOW", "FAIL"), several(field)],
  ["BITFIELD_RO", key, several(get)],
];
