import { expect, test } from "bun:test";
import { utf8 } from "../../../lib/bytes.ts";
import { usesOnlyDeclaredKeys } from "./undeclared-keys.ts";

const isDeclaring = (script: string): boolean => usesOnlyDeclaredKeys({ text: utf8(script) });

test.each([
  "return 1",
  "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1]) -- redis.call('GET', 'é')",
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.pcall('del', KEYS[1]) end",
  "server.call('get', KEYS[1]) return server.status_reply([==[OK]==])",
  "local a, b = KEYS[1], KEYS[#KEYS] redis.call('smove', a, b, ARGV[1]) return redis.status_reply('OK')",
  "for i, key in ipairs(KEYS) do redis.call('set', key, ARGV[i], 'PX', redis.call('time')[1]) end",
  "redis.call('del', unpack(KEYS)) redis.call('hset', KEYS[1], unpack(ARGV))",
  "redis.call('xgroup', 'create', KEYS[1], 'g', '$') redis.call('publish', ARGV[1], KEYS[1] .. 'x')",
])("uses only declared keys: %j", (script) => expect(isDeclaring(script)).toBe(true));

test.each([
  "redis.call('get', 'k')",
  "redis.call('get', ARGV[1])",
  "redis.call('get', KEYS[1] .. ':x')",
  "redis.call('get', KEYS[1] or 'k')",
  "redis.call('set', KEYS[1], redis.call('get', 'k'))",
  "return KEYS[redis.call('get', 'k')]",
  "redis.call('rename', KEYS[1], ARGV[1])",
  "redis.call('del', KEYS[1], unpack(ARGV))",
  "redis.call('mset', KEYS[1], unpack(ARGV))",
  "redis.call('zunionstore', KEYS[1], 1, 'k')",
  "redis.call('xgroup', ARGV[1], 'k', 'g')",
  "redis.call('xgroup', 'destroy', 'k', 'g')",
  "redis.call('sort', KEYS[1], 'BY', 'w*')",
  "redis.call('scan', 0)",
  "redis.call('flushdb')",
  "redis.call(ARGV[1], KEYS[1])",
  "redis.call(unpack(KEYS))",
  "redis.call 'randomkey'",
  "local call = redis.call call('get', 'k')",
  "pcall(redis.call, 'get', 'k')",
  "redis['call']('get', 'k')",
  "local r = redis r.call('get', 'k')",
  "server.call('get', 'k')",
  "local s = server s.call('get', 'k')",
  "do local _VERSION = KEYS[1] end redis.call('get', _VERSION)",
  "_G.redis.call('get', 'k')",
  "loadstring(ARGV[1])()",
  "KEYS[1] = 'k' redis.call('get', KEYS[1])",
  "table.insert(KEYS, 'k') redis.call('get', KEYS[2])",
  "local _, t = ipairs(KEYS) t[1] = 'k' redis.call('get', KEYS[1])",
  "local KEYS = ARGV redis.call('get', KEYS[1])",
  "local key = KEYS[1] for i = 1, 2 do redis.call('get', key) key = 'k' end",
  "local key = KEYS[1] local function f(key) redis.call('get', key) end f('k')",
  "local key = KEYS[1] for key = 1, 2 do redis.call('get', key) end",
  "for key in ipairs(KEYS) do redis.call('get', key) end",
  "for _, key in ipairs(ARGV) do redis.call('get', key) end",
  "local function unpack() return 'k' end redis.call('get', unpack(KEYS))",
  "local self = KEYS[1] local t = {} function t:f() redis.call('get', self) end t.f('k')",
])("may use other keys: %j", (script) => expect(isDeclaring(script)).toBe(false));

test("a script that is too long, too deep or malformed may use other keys", () => {
  expect(isDeclaring(`return '${"x".repeat(40_000)}'`)).toBe(false);
  expect(isDeclaring(`return ${"(".repeat(16_000)}1${")".repeat(16_000)}`)).toBe(false);
  expect(isDeclaring(`return [${"=".repeat(100)}[]${"=".repeat(100)}]`)).toBe(false);
  expect(isDeclaring("return (")).toBe(false);
});
