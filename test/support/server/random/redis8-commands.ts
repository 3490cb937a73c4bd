/** Random commands and options of Redis 8, mixed with those that prepare and read their keys. */
import { keyOf } from "./collections.ts";
import { all, either, integer, maybe, one, type Part, type Shape, several, value, word } from "./parts.ts";

const string = keyOf("string");
const pairs = either(all(word("1"), string, value), all(word("2"), string, value, string, value));
const existence = maybe(one("NX", "xx"));
const future = either(all(word("PXAT"), one("4000000000000", "4100000000123")), word("EXAT", "4000000001"));
const STRING_SHAPES: readonly Shape[] = [
  ["SET", string, value, maybe(future)],
  ["GET", string],
  ["PEXPIRETIME", string],
];

const bounds = (number: Part): Part =>
  all(maybe(word("LBOUND"), number), maybe(word("UBOUND"), number), maybe(word("SATURATE")));
const whole = either(integer, integer, one("-9223372036854775808", "-100"));
const float = one("0.1", "-2.5", "1e3", "7", "0", "inf", "-inf");
const expiry = maybe(
  either(future, future, word("PERSIST"), word("PXAT", "1"), word("EX", "0")),
  maybe(word("ENX")),
);

export const REDIS_STRING_SHAPES: readonly Shape[] = [
  ...STRING_SHAPES,
  ["MSETEX", pairs, existence, maybe(either(word("KEEPTTL"), word("EX", "0"), one("NX", "GET")))],
  ["INCREX", string, maybe(word("BYINT"), whole), bounds(whole), expiry],
  ["INCREX", word("counter"), word("BYINT"), whole, bounds(whole), expiry],
  ["INCREX", string, word("BYFLOAT"), float, bounds(float), expiry],
  ["PEXPIRETIME", word("counter")],
  ["BITOP", one("DIFF", "diff1", "ANDOR", "ONE", "XOR", "AND"), string, several(several(string))],
];

const hash = one("hash:0", "hash:1");
const field = one("a", "b", "c");

/** Redis reports the event `expire` of MSETEX before `set`. Valkey and Flotilla report them as for SET. */
export const VALKEY_SHAPES: readonly Shape[] = [
  ...STRING_SHAPES,
  ["MSETEX", pairs, existence, either(future, word("KEEPTTL"))],
  [
    "HSETEX",
    hash,
    one("NX", "XX"),
    maybe(one("FNX", "FXX")),
    maybe(future),
    word("FIELDS", "1"),
    field,
    value,
  ],
  ["HGETALL", hash],
  ["DEL", hash],
];

const zset = keyOf("zset");
const operand = either(zset, zset, word("set"));
const weight = one("1", "2", "-3", "0.5", "inf");
const counted = all(
  word("2"),
  operand,
  operand,
  maybe(word("WEIGHTS"), weight, weight),
  several(word("AGGREGATE"), one("COUNT", "count", "MAX")),
);

export const COUNT_SHAPES: readonly Shape[] = [
  ["ZADD", zset, several(one("1", "5", "2.5", "inf"), field)],
  ["SADD", word("set"), field],
  ["ZUNIONSTORE", zset, counted],
  ["ZINTERSTORE", zset, counted],
  ["ZUNION", counted, word("WITHSCORES")],
  ["ZINTER", counted, word("WITHSCORES")],
  ["ZRANGE", zset, word("0", "-1", "WITHSCORES")],
];

/**
 * Ids grow as the test runs, and commands name recent ones. `policies`: the options that XDELEX and XACKDEL
 * get.
 */
export function referenceShapes(policies = ["KEEPREF", "DELREF", "ACKED", "acked"]): readonly Shape[] {
  let time = 1;
  const stream = one("stream:0", "stream:0", "stream:0", "stream:0", "stream:1", "any:1");
  const group = one("g", "g", "h");
  const next: Part = () => [`${time++}`, "field", "value"];
  const id: Part = (random) => [`${Math.max(0, time - random.below(16))}`];
  const ids = all(word("IDS"), either(all(word("1"), id), all(word("4"), id, id, id, id)));
  const policy = one("KEEPREF", "DELREF", "ACKED", "acked");
  const threshold = either(all(word("MAXLEN"), one("0", "4", "12")), all(word("MINID"), id));
  const added: Shape = ["XADD", stream, next];
  const read: Shape = [
    "XREADGROUP",
    word("GROUP"),
    group,
    one("a", "b"),
    word("COUNT", "5", "STREAMS"),
    stream,
    word(">"),
  ];
  return [
    ...Array.from({ length: 5 }, () => added),
    read,
    read,
    read,
    ["XGROUP", word("CREATE"), stream, group, word("0")],
    ["XACK", stream, group, id, id, id, id],
    ["XADD", stream, policy, maybe(threshold), next],
    ["XTRIM", stream, either(all(threshold, policy), all(policy, threshold))],
    ["XDELEX", stream, either(ids, all(one(...policies), ids), all(ids, one(...policies)))],
    ["XACKDEL", stream, group, either(ids, all(policy, ids), all(policy, ids))],
    [
      "XNACK",
      stream,
      group,
      one("SILENT", "fail"),
      ids,
      maybe(word("RETRYCOUNT"), one("0", "7", "-1")),
      maybe(word("FORCE")),
    ],
    ["XAUTOCLAIM", stream, group, word("a", "0"), id, word("COUNT", "2")],
    ["XPENDING", stream, group, word("-", "+", "1000", "a")],
    ["XPENDING", stream, group, word("-", "+", "1000")],
    ["XRANGE", stream, word("-", "+")],
  ];
}
