/**
 * Commands on any keys. Without those whose replies depend on the time, or on an order that Redis leaves
 * open.
 */
import { all, either, key, maybe, one, type Part, type Shape, several, value, word } from "./parts.ts";

const condition = one("NX", "XX", "GT", "LT");
const atSecond = one("4000000000", "4100000000", "4000000000", "1", "0", "-1");
const atMillisecond = one("4000000000123", "4000000000999", "4000000000123", "1", "0", "-1");

/** Keys whose expiry is relative to the time, which differs between two servers. So nothing returns it. */
const leased = one("{t}lease:1", "{t}lease:2");
/**
 * Multiples of ten seconds, hardly ever the same: GT and LT must not depend on the time between two commands.
 */
const period =
  (unit: number): Part =>
  (random) => [random.below(10) === 0 ? "-1" : String((10 + random.below(100_000)) * 10 * unit)];
const seconds = period(1);
const milliseconds = period(1000);

export const KEY_SHAPES: readonly Shape[] = [
  ["DEL", several(key)],
  ["UNLINK", several(key)],
  ["EXISTS", several(key)],
  ["TOUCH", several(key)],
  ["TYPE", key],
  ["DBSIZE"],
  ["KEYS", key],
  ["SCAN", word("0", "COUNT", "1000", "MATCH"), key, maybe(word("TYPE"), one("string", "hash"))],
  ["COPY", key, key, maybe(word("REPLACE"))],
  ["RENAME", key, key],
  ["RENAMENX", key, key],
  ["OBJECT", one("REFCOUNT", "FREQ"), word("{t}none")],
  ["EXPIREAT", key, atSecond, maybe(condition), maybe(condition)],
  ["PEXPIREAT", key, atMillisecond, maybe(condition)],
  ["EXPIRETIME", key],
  ["PEXPIRETIME", key],
  ["PERSIST", key],

  ["SET", leased, value, maybe(either(all(word("EX"), seconds), all(word("PX"), milliseconds)))],
  ["SETEX", leased, seconds, value],
  ["PSETEX", leased, milliseconds, value],
  ["GETEX", leased, maybe(either(word("PERSIST"), all(word("EX"), seconds)))],
  ["EXPIRE", leased, seconds, maybe(condition)],
  ["PEXPIRE", leased, milliseconds, maybe(condition)],
  ["PERSIST", leased],
  ["GET", leased],
];
