import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { usesDeclaredKeys } from "./declared-keys.ts";

const check = (script: string): boolean => usesDeclaredKeys(utf8(script));

test("scripts that use only KEYS are recognized", () => {
  for (const script of [
    "return 1",
    "return redis.call('GET', KEYS[1])",
    'local c = redis.call("incr", KEYS[1]) if c == 1 then redis.call("pexpire", KEYS[1], ARGV[1]) end return c',
    "local key = KEYS[1]\nlocal now = redis.call('TIME')\nif key ~= '' then return redis.pcall('set', key, now[1]) end",
    "-- redis.call('get', 'x')\nreturn redis.error_reply('no')",
    "for i = 1, #KEYS do redis.call('get', KEYS[i]) end",
  ]) {
    expect([script, check(script)]).toEqual([script, true]);
  }
});

test("scripts that may use other keys are recognized", () => {
  for (const script of [
    "return redis.call('GET', 'x')",
    "return redis.call('GET', ARGV[1])",
    "return redis.call('GET', KEYS[1] .. ':x')",
    "return redis.call('MGET', KEYS[1], 'x')",
    "return redis.call('COPY', KEYS[1], ARGV[1])",
    "return redis.call('DBSIZE')",
    "return redis.call(ARGV[1], KEYS[1])",
    "local call = redis.call return call('GET', 'x')",
    "local key = KEYS[1] key = 'x' return redis.call('GET', key)",
    "local key = KEYS[1] .. 'x'\nreturn redis.call('GET', key)",
    "local function f(key) return redis.call('GET', key) end return f('x')",
    "local key = KEYS[1]\nfor _, key in ipairs(ARGV) do redis.call('GET', key) end",
    "KEYS[1] = 'x' return redis.call('GET', KEYS[1])",
    "table.insert(KEYS, 1, 'x') return redis.call('GET', KEYS[1])",
    "return loadstring(ARGV[1])()",
  ]) {
    expect([script, check(script)]).toEqual([script, false]);
  }
});
