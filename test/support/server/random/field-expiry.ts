/**
 * Random commands on the deadlines of hash fields. No deadline passes during a run, unless it has passed when
 * it is set.
 */
import { element, HASH_SHAPES, keyOf, many } from "./collections.ts";
import { all, either, maybe, one, type Part, type Shape, several, value, word } from "./parts.ts";

const hash = keyOf("hash");
/**
 * Hashes whose deadlines are relative to the time, which differs between two servers. So only HTTL and HPTTL
 * report them.
 */
const leased = one("lease:0", "lease:1");
const field = either(one("e0", "e1", "e2"), element);
const condition = one("NX", "XX", "GT", "lt");

const atSecond = one(
  "4000000000",
  "4000000000",
  "4100000000",
  "4200000000",
  "1",
  "0",
  "-1",
  "70368744177",
  "70368744178",
);
const atMillisecond = one(
  "4000000000000",
  "4000000000001",
  "4100000000999",
  "1",
  "0",
  "70368744177663",
  "70368744177664",
  "9223372036854775807",
);
/**
 * Multiples of ten seconds with the same number of digits, hardly ever equal: GT and LT must not depend on
 * the time between two commands.
 */
const period =
  (unit: number): Part =>
  (random) =>
    random.below(8) === 0
      ? one("0", "-1", "9223372036854775807", "70368744177663")(random)
      : [String((200_000 + random.below(700_000)) * 10 * unit)];
const absolute = either(all(word("EXAT"), atSecond), all(word("pxat"), atMillisecond));
const relative = either(all(word("EX"), period(1)), all(word("PX"), period(1000)));

/** `FIELDS` with a number that is mostly right. */
function counted(items: Part, width: number): Part {
  return (random) => {
    const words = items(random);
    const error = random.below(20) === 0 ? random.below(3) - 1 : 0;
    return ["FIELDS", String(words.length / width + error), ...words];
  };
}

const fields = counted(many(field), 1);
const pairs = counted(many(field, value), 2);
const existence = one("FNX", "FXX");

function changes(key: Part, expiry: Part): Shape[] {
  const getOption = either(expiry, expiry, word("PERSIST"));
  const setOption = either(expiry, expiry, word("KEEPTTL"));
  return [
    ["HPERSIST", key, fields],
    ["HGETDEL", key, fields],
    ["HGETEX", key, either(getOption, maybe(getOption)), fields],
    ["HSETEX", key, maybe(existence), either(setOption, maybe(setOption)), pairs],
    ["HSETEX", key, either(setOption, maybe(setOption)), pairs],
    ["HGETEX", key, several(either(getOption, fields, one("EX", "FIELDS", "KEEPTTL")))],
    ["HSETEX", key, several(either(setOption, existence, pairs, one("PXAT", "FIELDS", "PERSIST")))],
    ["HTTL", key, fields],
    ["HPTTL", key, fields],
  ];
}

function expiring(name: string, key: Part, time: Part): Shape[] {
  return [
    [name, key, time, maybe(condition), fields],
    [name, key, time, condition, fields],
    [name, key, time, several(either(condition, fields, word("FIELDS")))],
  ];
}

export const FIELD_EXPIRY_SHAPES: readonly Shape[] = [
  ...HASH_SHAPES,
  ["HSCAN", hash, word("0", "COUNT", "100000", "NOVALUES"), maybe(word("MATCH", "e1*"))],
  ...changes(hash, absolute),
  ...expiring("HEXPIREAT", hash, atSecond),
  ...expiring("HPEXPIREAT", hash, atMillisecond),
  ["HEXPIRETIME", hash, fields],
  ["HPEXPIRETIME", hash, fields],
  ["HPEXPIRETIME", hash, fields],
  ["HSET", leased, many(field, value)],
  ["HGETALL", leased],
  ...changes(leased, relative),
  ...expiring("HEXPIRE", leased, period(1)),
  ...expiring("HPEXPIRE", leased, period(1000)),
];
