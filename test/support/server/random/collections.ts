/**
 * Random commands on collections. Their keys hold all types over time, and their elements are long and many
 * enough to fill pages.
 */
import type { Random } from "../../../../src/lib/prng.ts";
import { all, either, maybe, one, type Part, type Shape, several, value, word } from "./parts.ts";
import { type Command, randomCommand } from "./pipeline.ts";

/** Mostly one of a few keys for the type, and sometimes a key of any type. */
export const keyOf =
  (type: string): Part =>
  (random) => [random.below(12) === 0 ? `any:${random.below(3)}` : `${type}:${random.below(3)}`];

/** Short, numeric, and long with a long common prefix. */
export const element: Part = (random) => {
  const n = random.below(random.below(4) === 0 ? 900 : 12);
  return [
    [`e${n}`, `${n - 5}`, `${n - 5}`, `${"p".repeat(n % 2 === 0 ? 300 : 700)}${n}`, ""][
      random.below(n < 2 ? 5 : 4)
    ]!,
  ];
};

/** Up to three times, or sometimes some hundred times. */
export const many = (...parts: readonly Part[]): Part => {
  const some = all(...parts);
  return (random) =>
    Array.from({ length: 1 + random.below(random.below(12) === 0 ? 400 : 3) }, () => some(random)).flat();
};

export const index = one(
  "0",
  "0",
  "1",
  "-1",
  "-1",
  "2",
  "-2",
  "5",
  "-7",
  "40",
  "-150",
  "9223372036854775807",
);
export const count = one("0", "1", "2", "3", "10", "150");
/** Redis checks timeouts only a few hundred times a second. */
export const timeout = one("0.001", "0.001", "-1", "x", "1e30");

const hash = keyOf("hash");
const list = keyOf("list");
const set = keyOf("set");
const end = one("LEFT", "right");
const twoOf = (key: Part) => either(all(word("1"), key), all(word("2"), key, key));

export const HASH_SHAPES: readonly Shape[] = [
  ["HSET", hash, many(element, either(element, value))],
  ["HSET", hash, many(element, either(element, value))],
  ["HMSET", hash, several(element, value)],
  ["HSETNX", hash, element, value],
  ["HGET", hash, element],
  ["HMGET", hash, many(element)],
  ["HDEL", hash, many(element)],
  ["HEXISTS", hash, element],
  ["HLEN", hash],
  ["HSTRLEN", hash, element],
  ["HGETALL", hash],
  ["HKEYS", hash],
  ["HVALS", hash],
  ["HINCRBY", hash, element, value],
  ["HINCRBYFLOAT", hash, element, one("1.5", "-3", "1e3", "inf", "x")],
  ["HRANDFIELD", hash, one("0", "100000"), maybe(word("WITHVALUES"))],
  ["HSCAN", hash, word("0", "COUNT", "100000"), maybe(word("MATCH"), one("e1*", "*"))],
];

export const LIST_SHAPES: readonly Shape[] = [
  ["LPUSH", list, many(element)],
  ["RPUSH", list, many(element)],
  ["RPUSH", list, many(element)],
  ["LPUSHX", list, several(element)],
  ["RPUSHX", list, several(element)],
  ["LPOP", list, maybe(count)],
  ["RPOP", list, maybe(count)],
  ["LLEN", list],
  ["LINDEX", list, index],
  ["LSET", list, one("0", "-1", "2", "-7", "40", "-150"), element],
  ["LRANGE", list, index, index],
  ["LRANGE", list, word("0", "-1")],
  ["LTRIM", list, one("0", "1", "5", "-150"), index],
  ["LINSERT", list, one("BEFORE", "after"), element, element],
  ["LREM", list, index, element],
  [
    "LPOS",
    list,
    element,
    maybe(word("RANK"), index),
    maybe(word("COUNT"), count),
    maybe(word("MAXLEN"), count),
  ],
  ["LMOVE", list, list, end, end],
  ["RPOPLPUSH", list, list],
  ["LMPOP", twoOf(list), end, maybe(word("COUNT"), count)],
  ["BLPOP", several(list), timeout],
  ["BRPOP", several(list), timeout],
  ["BLMOVE", list, list, end, end, timeout],
  ["BRPOPLPUSH", list, list, timeout],
  ["BLMPOP", timeout, twoOf(list), end, maybe(word("COUNT"), count)],
];

export const SET_SHAPES: readonly Shape[] = [
  ["SADD", set, many(element)],
  ["SADD", set, many(index)],
  ["SREM", set, many(element)],
  ["SCARD", set],
  ["SISMEMBER", set, element],
  ["SMISMEMBER", set, many(element)],
  ["SMEMBERS", set],
  ["SMOVE", set, set, element],
  ["SPOP", set, one("0", "0", "0", "100000", "-1")],
  ["SRANDMEMBER", set, one("0", "100000")],
  ["SSCAN", set, word("0", "COUNT", "100000"), maybe(word("MATCH"), one("e1*", "*"))],
  ...["SINTER", "SUNION", "SDIFF"].flatMap((name): Shape[] => [
    [name, several(set)],
    [`${name}STORE`, set, several(set)],
  ]),
  ["SINTERCARD", twoOf(set), maybe(word("LIMIT"), count)],
];

/** Commands of strings and of any type. */
function genericShapes(type: string): readonly Shape[] {
  const key = either(keyOf(type), keyOf(type), one("any:0", "any:1", "any:2"));
  return [
    ["TYPE", key],
    ["EXISTS", several(key)],
    ["DEL", key],
    ["RENAME", key, key],
    ["RENAMENX", key, key],
    ["COPY", key, key, maybe(word("REPLACE"))],
    ["EXPIREAT", key, one("4000000000", "4100000000", "1")],
    ["EXPIRETIME", key],
    ["PERSIST", key],
    ["SET", one("any:0", "any:1"), value, maybe(one("GET", "NX", "KEEPTTL"))],
    ["MGET", several(key)],
    ...["GET", "STRLEN", "INCR", "GETDEL", "GETEX", "BITCOUNT"].map((name): Shape => [name, key]),
    ...["APPEND", "GETSET", "SETNX", "INCRBYFLOAT", "GETBIT"].map((name): Shape => [name, key, word("1")]),
    ["LCS", key, key],
    ["HSET", word("any:2", "f", "v")],
    ["RPUSH", word("any:1", "e")],
    ["SADD", word("any:0", "1")],
  ];
}

const CALL = "return redis.pcall(unpack(ARGV))";

/**
 * Returns a source of pipelines whose commands run alone, in MULTI or in a script. `type`: the argument of
 * `keyOf` in the shapes.
 */
export function collectionPipelines(
  type: string,
  shapes: readonly Shape[],
): (random: Random) => readonly Command[] {
  const generic = genericShapes(type);
  return (random) => {
    const commands = Array.from({ length: 1 + random.below(8) }, () =>
      randomCommand(random, random.below(8) === 0 ? generic : shapes),
    );
    const form = random.below(6);
    if (form === 0) return [["MULTI"], ...commands, ["EXEC"]];
    return form === 1 ? commands.map((command) => ["EVAL", CALL, "0", ...command]) : commands;
  };
}
