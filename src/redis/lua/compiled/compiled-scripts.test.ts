/** When scripts are compiled, and what a bail-out leaves behind. */
import { expect, test } from "bun:test";
import {
  evalOf,
  type LeaderOptions,
  scriptLeader,
  type TextStep,
} from "../../../../test/support/lua/script-leader.ts";

const BAIL = "setmetatable({}, {})";

/** Runs the steps compiled and interpreted, and expects the same outcome after one bail-out. */
function expectNoTrace(steps: readonly TextStep[], options: LeaderOptions = {}, wantsScriptKeys = false) {
  const [compiled, interpreted] = [scriptLeader("always", options), scriptLeader("off", options)];
  const outcome = compiled.call(steps, { wantsScriptKeys });
  expect(outcome).toEqual(interpreted.call(steps, { wantsScriptKeys }));
  expect(compiled.counts.bailOuts).toEqual({ error: 0, unsupported: 1, budget: 0 });
  return outcome;
}

const BUSY = `redis.call('INCR', 'n') redis.call('GET', 'missing') redis.pcall('GET', 'secret')
  redis.call('PUBLISH', 'news', math.random(1e9)) redis.call('SADD', 's', 1, 2, 3, 4, 5, 6, 7, 8)
  for i = 1, 40 do redis.call('RPUSH', 'list', ('x'):rep(100)) end
  local popped = redis.call('SPOP', 's') ${BAIL} return {popped, math.random(1e9)}`;

test.each([
  ["alone", {}, false],
  [
    "with keymiss events, for a limited user",
    { wantsMisses: true, rules: "on +@all ~[nmsl] ~missing ~list &*" },
    false,
  ],
  ["with CLIENT TRACKING", {}, true],
])("a bail-out leaves no trace %s", (_, options, wantsScriptKeys) => {
  const { reports } = expectNoTrace([["INCR", "n"], evalOf(BUSY), ["GET", "n"]], options, wantsScriptKeys);
  expect(reports.filter((report) => report.startsWith("incr "))).toHaveLength(1);
});

test("in MULTI, a bail-out keeps the effects and replies of the earlier commands", () => {
  const increment = evalOf("redis.call('PUBLISH', 'news', 'first') return redis.call('INCR', 'n')");
  const multi = [["SET", "n", "5"], ["GET", "n"], increment, evalOf(BUSY), increment];
  expect(expectNoTrace([{ multi }]).replies[0]).toMatch(/^\*5\r\n\+OK\r\n\$1\r\n5\r\n:6\r\n.*:8\r\n$/s);
});

test("a bail-out restores earlier writes that the script's own writes have compacted away", () => {
  const value = "x".repeat(1024 * 1024 - 100);
  const fill = Array.from({ length: 34 }, () => ["SET", "k", value]);
  const script = `local before = redis.call('STRLEN', 'k') redis.call('SET', 'k', ARGV[1]) ${BAIL} return before`;
  const { replies } = expectNoTrace([{ multi: [...fill, evalOf(script, [], [value.slice(1)])] }]);
  expect(replies[0]).toEndWith(`:${value.length}\r\n`);
});

test("EVAL_RO and the flags of a shebang apply to compiled scripts", () => {
  const { call, counts } = scriptLeader("always");
  const write = "return redis.pcall('SET', 'k', 1)";
  const { replies, mutations } = call([
    ["EVAL_RO", write, "0"],
    evalOf(`#!lua flags=no-writes\n${write}`),
    ["EVAL_RO", `#!lua\n${write}`, "0"],
  ]);
  const refused = "-ERR Write commands are not allowed from read-only scripts.\r\n";
  expect(replies).toEqual([refused, refused, expect.stringContaining("write flag using *_ro command")]);
  expect([mutations, counts.runs]).toEqual([[], 2]);
});

test("a script is compiled after 20 runs", () => {
  const { call, counts } = scriptLeader("hot");
  for (let run = 0; run < 100; run++) call([evalOf("return 1")]);
  expect(counts.runs).toBe(80);
});

test("after a translation, the next one waits nine times as long as it took", () => {
  let [nowMs, stepMs] = [0, 0];
  const { call, counts } = scriptLeader("hot", { clock: { nowMs: () => (nowMs += stepMs) } });
  const [first, second] = [evalOf("return 1"), evalOf("return 2")];
  for (let run = 0; run < 20; run++) call([first, second]);
  stepMs = 10;
  call([first]);
  stepMs = 0;
  call([second]);
  expect(counts.runs).toBe(1);
  nowMs *= 10;
  call([second]);
  expect(counts.runs).toBe(2);
});

test("a script that keeps bailing out is rarely tried, and runs compiled again once it stops", () => {
  const { call, counts } = scriptLeader("hot");
  const script = "if ARGV[1] == 'fail' then error('failed') end";
  for (let run = 0; run < 340; run++) call([evalOf(script, [], ["fail"])]);
  // The first try is the 21st run, and then every 32nd run is one.
  expect(counts.bailOuts.error).toBe(11);
  for (let run = 0; run < 100; run++) call([evalOf(script, [], ["pass"])]);
  expect(counts.runs).toBe(100 - 31);
});

test("the compiled scripts stay within their memory", () => {
  const { call, counts } = scriptLeader("always");
  for (let i = 0; i < 20; i++) call([evalOf(`return #'${"x".repeat(100_000 + i)}'`)]);
  expect(counts.runs).toBe(20);
  expect(counts.bytes).toBeWithin(24 * 1024 * 1024, 32 * 1024 * 1024);
});

test("nothing is compiled if compilation is off", () => {
  const { call, counts } = scriptLeader("off");
  for (let run = 0; run < 100; run++) call([evalOf("return 1")]);
  expect(counts).toMatchObject({ runs: 0, bytes: 0 });
});

test("a step that is rolled back leaves no write of a compiled script behind", () => {
  const { call } = scriptLeader("always");
  const increment = evalOf("return redis.call('INCR', 'n')");
  const tooLarge = evalOf("redis.call('INCR', 'n') return string.rep('x', 1e9)");
  const { replies } = call([increment, tooLarge, increment]);
  expect(replies).toEqual([":1\r\n", expect.stringContaining("too much memory"), ":2\r\n"]);
});

test("MONITOR shows each command of a frequent script once", () => {
  const { call } = scriptLeader("always", { isMonitored: true });
  const { reports } = call([evalOf(`redis.call('INCR', 'n') ${BAIL}`)]);
  expect(reports.filter((report) => report.startsWith("monitor"))).toEqual(["monitor INCR n"]);
});

test("a compiled script checks its time limit after each slow command, and rarely after fast ones", () => {
  const checksOf = (commandMs: number): number => {
    let checks = 0;
    const nowMs = (): number => {
      checks++;
      return 0;
    };
    const { call } = scriptLeader("always", { clock: { nowMs }, commandMs });
    const script = evalOf("for i = 1, 40 do redis.call('EXISTS', 'k') end");
    call([script]);
    checks = 0;
    call([script]);
    return checks;
  };
  expect(checksOf(1)).toBeGreaterThanOrEqual(40);
  expect(checksOf(0)).toBeLessThan(5);
});
