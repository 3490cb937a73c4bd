import { describe, expect, test } from "bun:test";
import { scriptHost } from "../../../test/support/server/script-host.ts";

const MIB = 1024 * 1024;
const bulk = (text: string): string => `$${text.length}\r\n${text}`;
/** A table of 2^40 values that takes little memory. */
const TREE = "local t = {} for i = 1, 10 do t = {t, t, t, t, t, t, t, t, t, t, t, t, t, t, t, t} end";

describe("the time limit stops", () => {
  // This clock counts how often the interpreter reads it. Compiled scripts read it at other intervals.
  const run = scriptHost({ scriptCpuMs: 30, compilation: "off" });
  test.each([
    "while true do end",
    "load(function() while true do end end)",
    "while true do pcall(function() while true do end end) end",
    "while true do redis.pcall('echo', 'x') end",
    "local f = function() while true do end end return xpcall(f, f)",
    "coroutine.resume(coroutine.create(function() while true do end end))",
    "local s = ('x'):rep(1e5) for i = 1, 1e3 do s:upper() end",
    "local s = ('x'):rep(1e5) for i = 1, 1e3 do local _ = s .. s end",
    "local s = ('x'):rep(1e5) for i = 1, 1e3 do local _ = s < s end",
    "local s = ('0'):rep(1e5) for i = 1, 1e3 do local _ = s + 1 end",
    "local s = ('x'):rep(1e5) for i = 1, 1e3 do redis.sha1hex(s) end",
    "string.find(('a'):rep(1e5), '.*b')",
    "string.find(('a'):rep(1e5), ('a'):rep(5e4) .. 'b', 1, true)",
    "string.gsub(('a'):rep(40), ('a?'):rep(40) .. 'b', '')",
    "local s, t = ('x'):rep(1e5), {} for i = 1, 100 do t[i] = s end table.sort(t)",
    "table.insert({}, -2^31, 1)",
    "loadstring('return ' .. ('a or '):rep(2e4) .. 'a')",
    "cjson.decode('[' .. ('1,'):rep(1e5) .. '1]')",
    "struct.size((' '):rep(1e5))",
    `${TREE} cjson.encode(t)`,
    `${TREE} cmsgpack.pack(t)`,
    "local t = {} t[1] = t t[2] = t return t",
    "local t = {} t.map = {[t] = t} return t",
  ])("%s", (script) => {
    let heartbeats = 0;
    expect(() => run(script, () => heartbeats++)).toThrow("ran for more than 30 ms");
    expect(heartbeats).toBeGreaterThanOrEqual(30);
    expect(run("return 1")).toBe(":1");
  });
});

test.each([
  "while true do end",
  "while true do pcall(function() while true do end end) end",
  "while true do redis.pcall('echo', 'x') end",
  "local s = ('x'):rep(1e5) while true do local _ = s .. s end",
  "local s = ('x'):rep(1e5) local t = s .. '' while true do local _ = s == t end",
  "cjson.decode('[' .. ('1,'):rep(1e5) .. '1]')",
  "string.find(('a'):rep(1e5), '.*b')",
  `${TREE} cmsgpack.pack(t)`,
])("a compiled script sends heartbeats, and the time limit stops it: %s", (script) => {
  const run = scriptHost({ scriptCpuMs: 10, compilation: "always" });
  run("return 1");
  let heartbeats = 0;
  expect(() => run(script, () => heartbeats++)).toThrow("ran for more than 10 ms");
  expect(heartbeats).toBeGreaterThan(5);
  expect(run("return 1")).toBe(":1");
});

test("starting the interpreter sends heartbeats, and does not count towards the time limit", () => {
  let heartbeats = 0;
  expect(scriptHost({ scriptCpuMs: 5 })("return 1", () => heartbeats++)).toBe(":1");
  expect(heartbeats).toBeGreaterThan(5);
});

test.each([
  ["at their end", "s .. id"],
  ["in the middle", "s:sub(1, 500) .. id .. s:sub(501)"],
  ["at their start", "id .. s"],
])("long strings that differ only %s cost no more than random ones", (_, expression) => {
  // The interpreter reads the clock, and so sends a heartbeat, after a fixed number of loop iterations.
  const costOf = (id: string, length: number): number => {
    let heartbeats = 0;
    const script = `local t, s = {}, ('x'):rep(${length})
      for i = 1, 1000 do local id = ${id} t[i] = ${expression} .. '}' end return #t`;
    const run = scriptHost();
    run("return 1");
    expect(run(script, () => heartbeats++)).toBe(":1000");
    return heartbeats;
  };
  // The second id is so long that any sample of the string's bytes includes some of it.
  expect(costOf("1000 + i", 1000)).toBeLessThan(2 * costOf("((10000 + i) .. ''):rep(40)", 804));
});

test("hashing a long string takes no step of the interpreter for each byte", () => {
  let heartbeats = 0;
  const run = scriptHost();
  run("return 1");
  const script = "local s, part = '', ('x'):rep(1000) for i = 1, 300 do s = s .. part end return #s";
  expect(run(script, () => heartbeats++)).toBe(":300000");
  // The strings have 45 MB together. A loop over their bytes would read the clock 2,700 times.
  expect(heartbeats).toBeLessThan(1000);
});

test("a command may take as many arguments as fit on Lua's stack", () => {
  const run = scriptHost({}, (args, reply) => void reply.arrayHeader(args.length > 8000 ? 0 : 1));
  expect(run("local t = {} for i = 1, 7999 do t[i] = i end return redis.call('a', 'b', unpack(t))")).toBe(
    "*0",
  );
});

describe("the memory limit", () => {
  const run = scriptHost({ memory: () => ({ luaBytesMax: 2 * MIB, remedy: "" }) });
  const copies = "local s, t = ('x'):rep(1e5), {} for i = 1, 400 do t[i] = s end";
  const hoard = "local t = {} for i = 1, 25 do t[i] = ('x'):rep(1e5 + i) end";
  test.each([
    "local text = 'x' while true do text = text .. text end",
    "return string.rep('x', 1e9)",
    "local list = {} while true do list[#list + 1] = {} end",
    "local list = {} for i = 1, 2e5 do list[i] = i end",
    `pcall(function() ${hoard} end)`,
    `coroutine.wrap(function() ${hoard} end)()`,
    `${copies} return t`,
    `${copies} table.concat(t)`,
    `${copies} cjson.encode(t)`,
    `${copies} cmsgpack.pack(t)`,
    `${copies} struct.pack(('s'):rep(400), unpack(t))`,
    `${copies} redis.call('echo', unpack(t))`,
    `${copies} s:gsub('x', s)`,
  ])("stops %s", (script) => {
    expect(() => run(script)).toThrow("too much memory");
    expect(run("return 1")).toBe(":1");
  });

  test.each([
    "local s = ('x'):rep(5e5) for i = 1, 40 do s = s .. i end",
    "local s = ('x'):rep(9e5) for i = 1, 40 do local n = #(s .. i) end",
    "local s = ('x'):rep(9e5):upper()",
    "local s = ('x'):rep(19e5) for i = 1, 1e5 do local t = {} end",
    "collectgarbage('stop') local s = ('x'):rep(5e5) for i = 1, 40 do s = s .. i end",
  ])("ignores the garbage of %s", (script) => {
    expect(run(`${script} return 1`)).toBe(":1");
  });
});

describe("scripts share no writable state", () => {
  const run = scriptHost();
  test.each([
    "t.x = 1",
    "t[next(t)] = nil",
    "rawset(t, next(t), 1)",
    "table.insert(t, 1)",
    "setmetatable(t, {})",
    "setmetatable({}, {__newindex = t}).x = 1",
    "coroutine.wrap(function() t.x = 1 end)()",
  ])("%s fails for every reachable table", (write) => {
    const script = `
      local seen, refused = {[KEYS] = true, [ARGV] = true}, 0
      local function visit(t)
        if type(t) ~= 'table' or seen[t] then return end
        seen[t] = true
        local ok, message = pcall(function() ${write} end)
        assert(not ok and message:find('Attempt to modify a readonly table'))
        refused = refused + 1
        visit(getmetatable(t))
        for _, field in pairs(t) do visit(field) end
      end
      collectgarbage() visit(_G) visit(getmetatable(''))
      return refused`;
    expect(run(script)).toBe(":13");
  });

  test.each([
    ["loadstring('x = 1')()", "rawget(_G, 'x')", "$-1"],
    ["error(redis)", "redis.position or redis.line", "$-1"],
    ["table.insert(KEYS, 'x') KEYS = nil", "#KEYS", ":0"],
    ["cjson.encode_number_precision(2)", "cjson.encode(1234)", bulk("1234")],
    ["collectgarbage('setpause', 900)", "collectgarbage('setpause', 100)", ":200"],
    ["redis.setresp(3)", "false", "$-1"],
  ])("after %s", (script, expression, reply) => {
    run(script);
    expect(run(`return ${expression}`)).toBe(reply);
  });

  test("a random seed applies to one script", () => {
    const seeded = "math.randomseed(7) return math.random(1e9)";
    const [first, next, second, last] = [
      seeded,
      "return math.random(1e9)",
      seeded,
      "return math.random(1e9)",
    ].map((text) => run(text));
    expect(first).toBe(second!);
    expect(next).not.toBe(last!);
  });

  test("the library os has only a clock, which advances while a script runs", () => {
    expect(run("local names = {} for name in pairs(os) do names[#names + 1] = name end return names")).toBe(
      `*1\r\n${bulk("clock")}`,
    );
    expect(run("local start = os.clock() while os.clock() == start do end return type(start)")).toBe(
      bulk("number"),
    );
    expect(run("os.clock = nil")).toContain("readonly table");
  });

  test("environments, finalizers, files and bytecode are not available", () => {
    for (const name of "getfenv setfenv newproxy debug io dofile loadfile require print".split(" ")) {
      expect(run(`return ${name}`)).toContain(`nonexistent global variable '${name}'`);
    }
    expect(run("return type((loadstring(string.dump(function() end))))")).toBe(bulk("nil"));
  });
});

describe("the results of Redis 7.2", () => {
  const run = scriptHost();
  test.each([
    ["string.format('%d %x', 1798160863447, 2^40 + 255)", "1798160863447 100000000ff"],
    ["tonumber('ffffffffff', 16)", "1099511627775"],
    ["string.sub('hello', 2, 9999999999)", "ello"],
    ["redis.call('echo', 19.99)", "19.99"],
    ["redis.call('echo', 1e17)", "100000000000000000"],
    ["redis.call('echo', 1e19)", "1e+19"],
    ["redis.call('echo', 1.5e-6)", "1.5e-6"],
    ["redis.call('echo', math.ceil(-0.5))", "0"],
    ["select('#', pcall(function() return 1, nil end))", "3"],
    ["select(2, pcall(unpack, {}, -2^31, 2^31 - 1))", "too many results to unpack"],
    ["(function() local n = 0 for _ in pairs(redis) do n = n + 1 end return n end)()", "23"],
    ["rawget(_G, 'redis').REPL_AOF", "1"],
    ["cjson.new().encode_max_depth(5) + cjson.encode_max_depth()", "1005"],
    ["cjson.encode_invalid_numbers('null') .. cjson.encode({1 / 0})", "null[null]"],
    ["coroutine.wrap(function() coroutine.yield(redis.call('echo', 'x')) end)()", "x"],
  ])("%s", (expression, text) => {
    expect(run(`return tostring(${expression})`)).toBe(bulk(text));
  });

  test.each([
    ["return {err = 'E \\255\\nx\\n'}", "-E \xff x"],
    ["return {ok = '\\255'}", "+\xff"],
    ["return {double = 3.14}", bulk("3.14")],
    ["#!lua flags=allow-oom,allow-stale\nreturn 1", ":1"],
    ["#!lua\nreturn select(2, pcall(function() error('x') end))", bulk("user_script:2: x")],
    ["#!lua flags=fast\nreturn 1", "-ERR Unexpected flag in script shebang: fast"],
    ["#!lua name=x\nreturn 1", "-ERR Unknown lua shebang option: name=x"],
    ["#!js\nreturn 1", "-ERR Unexpected engine in script shebang: #!js"],
    ["#!lua", "-ERR Invalid script shebang"],
  ])("%j", (script, reply) => {
    expect(run(script)).toBe(reply);
  });
});

test("deep recursion and deeply nested values do no harm", () => {
  const run = scriptHost();
  const nest = "local t = {} for i = 1, 900 do t = {t} end ";
  expect(run(`${nest} return #cjson.encode(t)`)).toBe(":1802");
  expect(run(`${nest} return #cjson.encode(cjson.decode(cjson.encode(t)))`)).toBe(":1802");
  expect(run(`${nest} return t`).split("\r\n")).toEqual([...Array<string>(900).fill("*1"), "*0"]);
  expect(run("local t = {} t[1] = t return t")).toEndWith("*1\r\n-ERR reached lua stack limit");
  expect(run("local t = {} t[1] = t return cjson.encode(t)")).toContain("Cannot serialise, excessive");
  expect(run("local function f() f() end f()")).toContain("stack overflow");
  expect(run("local function f() ('x'):gsub('x', f) end f()")).toContain("C stack overflow");
  expect(() => run("string.find(('a'):rep(1e6), ('a?'):rep(1e6))")).toThrow("overflowed the stack");
  expect(run("return 1")).toBe(":1");
});

test("a variadic function with many parameters stays within its stack", () => {
  const parameters = Array.from({ length: 190 }, (_, i) => `p${i}`).join(",");
  const script = `
    local function f(${parameters}, ...) return select('#', ...) end
    local sum = 0
    for i = 1, 100 do sum = sum + coroutine.wrap(function() return f() + 1 end)() end
    return sum`;
  expect(scriptHost()(script)).toBe(":100");
});

test.each([
  ["error('broken', 0)", "broken"],
  ["return {}", "reader function must return a string"],
])("load returns nil and a message if its reader runs %s", (body, message) => {
  const script = `local chunk, message = load(function() ${body} end) return chunk == nil and message`;
  expect(scriptHost()(script)).toContain(`\r\n${message}`);
});
