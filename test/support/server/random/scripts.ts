import { key, one, type Shape, value, word } from "./parts.ts";

/** With one key and one argument; some use other keys. */
export const SCRIPTS = [
  "return redis.call('GET', KEYS[1])",
  "return redis.call('SET', KEYS[1], ARGV[1])",
  "return redis.call('GET', '{t}a')",
  "redis.call('SET', '{t}b', ARGV[1]) return redis.call('STRLEN', KEYS[1])",
  "local n = redis.pcall('INCR', KEYS[1]) if type(n) == 'table' then redis.call('DEL', KEYS[1]) end return n",
  "return {redis.call('APPEND', KEYS[1], ARGV[1]), redis.call('MGET', '{t}a', '{t}b', '{t}c'), ARGV[1] == '7'}",
  "redis.call('SET', KEYS[1], 'before') error('later')",
  "if redis.call('EXISTS', KEYS[1]) == 1 then return redis.call('RENAME', KEYS[1], '{t}d') end return false",
  "local keys = redis.call('KEYS', '*') table.sort(keys) return keys",
  "return tonumber(ARGV[1]) or redis.error_reply('NONUMBER ' .. #ARGV[1])",
  "return {1, 2.9, 'a', false, true, {ok = 'fine'}, {err = 'bad'}, {}, nil, 5}",
  "return redis.call('TTL', KEYS[1]) > 50000",
  "return redis.pcall('PUBLISH', KEYS[1], ARGV[1])",
  "return redis.pcall('INCRBYFLOAT', KEYS[1], ARGV[1])",
];
const script = one(...SCRIPTS, "return syntax error");
const command = one(
  "GET",
  "INCR",
  "DEL",
  "TYPE",
  "DBSIZE",
  "SET",
  "MULTI",
  "WATCH",
  "SUBSCRIBE",
  "PUBLISH",
  "NO",
);
const sha = one(
  ...SCRIPTS.map((text) => new Bun.CryptoHasher("sha1").update(text).digest("hex")),
  "f".repeat(40),
);

export const SCRIPT_SHAPES: readonly Shape[] = [
  ["EVAL", script, word("1"), key, value],
  ["EVAL", script, word("1"), key, value],
  ["EVAL", script, word("1"), key, value],
  ["EVAL", word("return redis.pcall(ARGV[1], KEYS[1])", "1"), key, command],
  ["EVAL_RO", script, word("1"), key, value],
  ["EVALSHA", sha, word("1"), key, value],
  ["EVALSHA_RO", sha, word("1"), key, value],
];

/**
 * All scripts are loaded before. Ours also remembers those of transactions that did nothing, so nothing
 * forgets them meanwhile.
 */
export const SCRIPT_CACHE_SHAPES: readonly Shape[] = [
  ["SCRIPT", word("LOAD"), script],
  ["SCRIPT", word("EXISTS"), sha, sha],
];
