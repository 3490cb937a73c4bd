/** Random commands on sorted sets. */
import { count, element, index, keyOf, many, timeout } from "./collections.ts";
import { all, either, maybe, one, type Part, type Shape, several, word } from "./parts.ts";

const zset = keyOf("zset");
/**
 * Redis keeps -0 in large sorted sets, and sometimes prints another 17th digit for the same double. Sums of
 * these scores avoid both.
 */
const score = either(
  (random) => [String(random.below(40) - 20)],
  (random) => [String((random.below(4000) - 2000) / 8)],
  one("0", "1", "1", "1.5", "inf", "-inf", "7365267536584703", "9007199254740991"),
);
const scoreBound = either(
  score,
  (random) => [`(${score(random)[0]}`],
  one("-inf", "+inf", "-0", "(-0", "(", "1e999"),
);
const scores = either(
  all(scoreBound, scoreBound),
  all(word("-inf"), scoreBound),
  all(scoreBound, word("+inf")),
);
const withScores = maybe(word("WITHSCORES"));
const limit = maybe(word("LIMIT"), one("0", "0", "1", "3", "40", "-1"), one("-1", "0", "1", "5", "150"));
const reverse = maybe(word("REV"));
const end = one("MIN", "max");
const operand = either(zset, zset, zset, one("set:0", "set:1"));
const weight = one("1", "2", "3", "inf");
const weighted = all(
  either(
    all(word("1"), operand),
    all(word("2"), operand, operand, maybe(word("WEIGHTS"), weight, weight)),
    all(word("3"), operand, operand, operand, maybe(word("WEIGHTS"), weight, weight, weight)),
  ),
  maybe(word("AGGREGATE"), one("SUM", "min", "MAX")),
);
const counted = (key: Part) =>
  either(all(word("1"), key), all(word("2"), key, key), all(word("3"), key, key, key));
const option = maybe(one("NX", "XX", "GT", "lt", "CH"));

export const SORTED_SET_SHAPES: readonly Shape[] = [
  ...Array.from({ length: 5 }, (): Shape => ["ZADD", zset, many(score, element)]),
  ["ZADD", zset, option, option, many(score, element)],
  ["ZADD", zset, option, option, word("INCR"), score, element],
  [
    "ZADD",
    word("extremes"),
    one("-1e300", "2.5e-300", "-5e-324", "0.1", "-0", "1e21", "1e999"),
    one("a", "b", "c"),
  ],
  ["ZRANGE", word("extremes"), scores, word("BYSCORE", "WITHSCORES")],
  ["SADD", one("set:0", "set:1"), many(element)],
  ["ZINCRBY", zset, score, element],
  ["ZREM", zset, many(element)],
  ["ZCARD", zset],
  ["ZSCORE", zset, element],
  ["ZMSCORE", zset, many(element)],
  ["ZRANK", zset, element, maybe(word("WITHSCORE"))],
  ["ZREVRANK", zset, element, maybe(word("WITHSCORE"))],
  ["ZRANDMEMBER", zset, one("0", "100000"), withScores],
  ["ZCOUNT", zset, scores],
  ["ZRANGE", zset, word("0", "-1", "WITHSCORES")],
  ["ZRANGE", zset, index, index, reverse, maybe(limit), withScores],
  ["ZRANGE", zset, scores, word("BYSCORE"), reverse, limit, withScores],
  ["ZREVRANGE", zset, index, index, withScores],
  ["ZRANGEBYSCORE", zset, scores, withScores, limit],
  ["ZREVRANGEBYSCORE", zset, scoreBound, scoreBound, limit, withScores],
  ["ZRANGESTORE", zset, zset, either(all(index, index), all(scores, word("BYSCORE"), limit)), reverse],
  ["ZREMRANGEBYRANK", zset, index, index],
  ["ZREMRANGEBYSCORE", zset, scoreBound, scoreBound],
  ["ZPOPMIN", zset, maybe(count)],
  ["ZPOPMAX", zset, maybe(count)],
  ["ZMPOP", counted(zset), end, maybe(word("COUNT"), count)],
  ["BZPOPMIN", several(zset), timeout],
  ["BZPOPMAX", several(zset), timeout],
  ["BZMPOP", timeout, counted(zset), end, maybe(word("COUNT"), count)],
  ...["ZUNION", "ZINTER", "ZDIFF"].flatMap((name): Shape[] => [
    [name, name === "ZDIFF" ? counted(operand) : weighted, withScores],
    [`${name}STORE`, zset, name === "ZDIFF" ? counted(operand) : weighted],
  ]),
  ["ZINTERCARD", counted(operand), maybe(word("LIMIT"), count)],
];

const lex = keyOf("lex");
const memberBound = either(one("-", "+"), (random) => [`${"[("[random.below(2)]}${element(random)[0]}`]);
const members = all(memberBound, memberBound);
/**
 * The mistakes of random commands can change a score, after which Redis' ranges of members are unspecified.
 */
const ADD_WITH_EQUAL_SCORES = "for i = 1, #ARGV do redis.call('zadd', KEYS[1], 1.5, ARGV[i]) end";

export const LEX_SHAPES: readonly Shape[] = [
  ...Array.from({ length: 3 }, (): Shape => ["EVAL", word(ADD_WITH_EQUAL_SCORES, "1"), lex, many(element)]),
  ["ZLEXCOUNT", lex, members],
  ["ZRANGE", lex, members, word("BYLEX"), reverse, limit, maybe(withScores)],
  ["ZRANGEBYLEX", lex, members, limit],
  ["ZREVRANGEBYLEX", lex, members, limit],
  ["ZRANGESTORE", lex, lex, members, word("BYLEX"), reverse, limit],
  ["ZREMRANGEBYLEX", lex, members],
  ["ZSCAN", lex, word("0", "COUNT", "100000"), maybe(word("MATCH"), one("e1*", "*"))],
];
