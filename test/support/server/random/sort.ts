/** Random SORT commands, and the keys that their patterns name. */
import { many } from "./collections.ts";
import { all, either, maybe, one, type Part, type Shape, several, word } from "./parts.ts";

const id: Part = (random) => [String(random.below(random.below(4) === 0 ? 300 : 8) - 2)];
const named =
  (prefix: string): Part =>
  (random) => [`${prefix}${id(random)[0]}`];
const weight = one("1", "1", "-2.5", "1e3", "inf", "", " 7", "0x10");
const ordered = one("sort:0", "sort:1", "sort:2", "missing");
const any = either(ordered, one("ids", "any:1"));
const limit = maybe(word("LIMIT"), one("0", "0", "2", "-1", "500"), one("-1", "0", "1", "5", "100"));
const direction = maybe(one("ASC", "desc"));
const gets = maybe(
  several(word("GET"), one("#", "w:*", "h:*->f", "h:*->g", "h:*->", "h:*", "w:*->f", "store")),
);
const store = maybe(word("STORE"), one("sorted", "sorted", "sort:1"));
const numeric = all(maybe(word("BY"), one("w:*", "h:*->f", "none:*")), limit, direction, gets);

/** Redis leaves the order of equal weights with ALPHA, and that of an unsorted set, unspecified. A script keeps mistakes from exposing it.
 * It declares no key, because otherwise a pipeline would not keep its order on the keys that the patterns
 * name. */
const fixed = (...options: readonly string[]): Part =>
  word(`return redis.pcall('sort', ARGV[1], '${options.join("', '")}', unpack(ARGV, 2))`, "0");

export const SORT_SHAPES: readonly Shape[] = [
  ["RPUSH", one("sort:0", "sort:1"), many(id)],
  ["ZADD", word("sort:2"), many(id, id)],
  ["SADD", word("ids"), many(id)],
  ["SET", named("w:"), weight],
  ["HSET", named("h:"), one("f", "g"), weight],
  ["LRANGE", word("sorted", "0", "-1")],
  ["SORT", ordered, numeric, store],
  ["SORT_RO", ordered, numeric, maybe(store)],
  ["SORT", any, word("ALPHA"), limit, direction, gets, store],
  ["EVAL", fixed("BY", "w:*", "ALPHA", "GET", "w:*"), any, limit, direction],
  ["EVAL", fixed("BY", "h:*->f"), any, limit, direction],
  ["EVAL", fixed("BY", "nosort"), any, limit, direction],
  ["SORT", ordered, word("BY", "nosort"), limit, direction, gets, store],
  ["SORT", word("ids", "BY", "nosort", "STORE", "sorted")],
];
