/** Runs programs compiled and interpreted, and compares all that they return, write and report. */
import { expect, test } from "bun:test";
import { randomProgram } from "../../../../test/support/lua/random-programs.ts";
import { evalOf, scriptLeader } from "../../../../test/support/lua/script-leader.ts";
import { rounds } from "../../../../test/support/rounds.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { seededRandom } from "../../../lib/prng.ts";

const [compiled, interpreted] = [scriptLeader("always"), scriptLeader("off")];

/** Returns how the compiled run has ended. */
function compare(script: string): string {
  const steps = [["DEL", "hash", "list", "set"], evalOf(script, ["hash"], ["12", "\0\xff text"])];
  const before = structuredClone(compiled.counts);
  expect(compiled.call(steps), script).toEqual(interpreted.call(steps));
  for (const leader of [compiled, interpreted]) leader.apply();
  const { runs, bailOuts } = compiled.counts;
  const reason = Object.entries(bailOuts).find(([name, count]) => count > before.bailOuts[name as "error"]);
  return runs > before.runs ? "compiled" : (reason?.[0] ?? "invalid");
}

test("random programs have the same results, and at least two thirds of them finish compiled", () => {
  const seed = testSeed("random Lua programs");
  const count = rounds(250, 10_000);
  const ends = Array.from({ length: count }, (_, i) => compare(randomProgram(seededRandom(seed, i))));
  const counts = Object.fromEntries(
    Map.groupBy(ends, (end) => end)
      .entries()
      .map(([end, all]) => [end, all.length]),
  );
  console.log(counts);
  expect(counts.invalid).toBeUndefined();
  expect(counts.compiled).toBeGreaterThan((2 / 3) * count);
});

const DEEP = "local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end";

test.each([
  ["return {(unpack({1, 2}))}", "compiled"],
  ["return {(unpack({1, 2}) --[[ comment ]])}", "compiled"],
  ["return {select('#', (unpack({}))), select('#', unpack({}))}", "compiled"],
  ["return #{1, nil, 3, nil, 5, nil}", "compiled"],
  ["local t = {} t[1], t[2], t[4] = 1, 2, 4 return #t", "compiled"],
  ["return cjson.encode({b = 1, a = 2, zeta = 3, c = 4, id = 5})", "compiled"],
  [
    "local t = {[1] = 1, [2] = 2, [3] = 3} local s = '' for k in pairs(t) do s = s .. k end return s",
    "compiled",
  ],
  [
    "local t = {} t.__proto__ = {x = 1} return {t.x == nil, t.constructor == nil, t.length == nil}",
    "compiled",
  ],
  ["return redis.pcall('INCR', 'hash', 'extra')", "compiled"],
  ["return redis.error_reply('my error')", "compiled"],
  ["#!lua flags=no-writes\nreturn redis.pcall('SET', 'hash', 1)", "compiled"],
  ["math.randomseed(7) return math.random(1000000)", "compiled"],
  [`${DEEP} return f(50)`, "compiled"],
  [`${DEEP} return f(5000)`, "budget"],
  [
    "local function f(n) if n == 0 then return 0 end return select(2, pcall(f, n - 1)) end return f(300)",
    "budget",
  ],
  ["local s = 'x' for i = 1, 23 do s = s .. s end return #s", "budget"],
  ["local t = {} for i = 1, 2e5 do t[i] = {} end return #t", "budget"],
  ["return pcall(function() for i = 1, 1e6 do end end)", "budget"],
  ["return select('#', unpack({}, 1, 7999))", "budget"],
  ["local t = {} t[1] = t return t", "budget"],
  ["return {pcall(error, 'caught')}", "error"],
  ["return {pcall(redis.call, 'INCR')}", "error"],
  ["return cjson.decode('{')", "error"],
  ["return tostring(0 / 0)", "unsupported"],
  ["return tostring(0) .. tostring(-0)", "unsupported"],
  ["local n = 1 local function f() n = 5 return 1 end return n + f()", "unsupported"],
  ["local t = {} local function f() t = {} return 1 end t.x = f() return t.x", "unsupported"],
  ["return ('x').constructor", "unsupported"],
  ["return ('x'):constructor()", "unsupported"],
  ["return {globalThis}", "unsupported"],
  ["leaked = 1", "unsupported"],
  ["redis.call = nil", "unsupported"],
  ["return [[a\r\nb]]", "unsupported"],
  ["return '\\x41'", "unsupported"],
  [`return ${"1 + ".repeat(5000)}1`, "unsupported"],
  [`return 1 --${"x".repeat(200_000)}`, "unsupported"],
  ["local t = {} for i = 1, 9000 do t[i] = i if next(t) == nil then return end end return #t", "compiled"],
  ["local t = {1} for i = 2, 9000 do t[i] = i next(t, 1) end", "budget"],
  ["local t = {} for i = 1, 7400 do t[i] = i < 98 and pcall or type end return (pcall(unpack(t)))", "budget"],
  ["return select('#', unpack({}, 1, 5000, unpack({}, 1, 5000)))", "unsupported"],
  ["local a = (1 ^ 1e999 - 1) * -1 return tostring(0)", "unsupported"],
  ["return 1\0", "unsupported"],
  [`local function f() end ${"f(f()) ".repeat(10_000)}`, "unsupported"],
  ["local a = ('x'):rep(7997):byte(1, -1) return a", "budget"],
  [`local a, b = ARGV[1], 2 ${"a = a or b ".repeat(700)} return a`, "compiled"],
  [`local a, b = ARGV[1], 2 return #{${"a or b, ".repeat(300)}}`, "unsupported"],
  [`local a = 'x' ${"a = a:lower() ".repeat(1000)} return a`, "unsupported"],
  [`local a ${`a = function() ${"a = function() end ".repeat(100)} end `.repeat(20)}`, "unsupported"],
  ["return return", "invalid"],
])("%#: a script ends as expected, with the interpreter's result", (script, end) => {
  expect(compare(script), script.slice(0, 200)).toBe(end);
});

test("every byte of a literal stays data", () => {
  const bytes = Array.from({ length: 256 }, (_, byte) => `\\${byte}`).join("");
  expect(compare(`return "${bytes}"`)).toBe("compiled");
  const raw = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte)).join("");
  expect(compare(`return [=[${raw.replace("\r", "")}]=]`)).toBe("compiled");
});
