/** A call of a function that is discarded and repeated leaves no trace in the variables of its library. */
import { afterAll, beforeAll, describe, expect, spyOn, test } from "bun:test";
import { Runs } from "../../src/coordinator/runs.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

/** One key for each group. `B` exists and `C` does not. */
const [A, B, C] = keyPerShard(4) as [string, string, string];
const REMEMBER = "t.x = t.x or get() or 'unset' return t.x";
const clock = systemClock();
let nodes: MemoryNode[];
let client: RespClient;

beforeAll(async () => {
  nodes = await startMemoryNodes(1, { shards: 4, groups: 4, clock });
  client = await RespClient.connect(nodes[0]!.port);
  await client.call("SET", B, "7");
});
afterAll(async () => {
  client.raw.close();
  await nodes[0]!.node.stop();
});

/** Loads a function `f`, in which `get()` reads an undeclared key. */
async function load(variables: string, body: string, on = client): Promise<void> {
  const code = `#!lua name=library\n${variables}
    redis.register_function('f', function(keys, args)
      local function get() return redis.call('get', args[1]) end
      ${body}
    end)`;
  expect(await on.call("FUNCTION", "LOAD", "REPLACE", code)).toEndWith("library");
}

/** Frees the memory of earlier libraries, with a script that exceeds its limit. */
async function restartInterpreter(): Promise<void> {
  expect(await client.call("EVAL", "return ('x'):rep(1e9)", "0")).toContain("too much memory");
}

const call = (key: string): string[] => ["FCALL", "f", "1", A, key];

test.each([
  ["an upvalue", "local limit", "limit = limit or get() or 'unset' return limit"],
  ["a table", "local t = {{}}", "t[1].limit = t[1].limit or get() or 'unset' return t[1].limit"],
  ["a metatable", "local t = {}", "return t.x or setmetatable(t, {__index = {x = get() or 'unset'}}).x"],
  ["a table of 200 entries", "local t = {} for i = 1, 200 do t[i] = i end", REMEMBER],
])("%s never keeps a guess about a key of another group", async (_name, variables, body) => {
  await load(variables, body);
  for (let i = 0; i < 2; i++) expect(await client.call(...call(B))).toBe("$1\r\n7");
  // With declared keys of two groups, the first run is at the coordinator.
  await load(`${variables} -- a new library`, body);
  expect(await client.call("FCALL", "f", "2", A, C, B)).toBe("$1\r\n7");
});

describe.each([
  ["300 entries", "for i = 1, 300 do t[i] = i end"],
  ["30,000 entries", "for i = 1, 30000 do t[i] = i end"],
  ["a coroutine", "t[1] = coroutine.wrap(function() end)"],
  ["an iterator", "t[1] = ('a'):gmatch('a')"],
])("a library that holds %s", (_name, fill) => {
  const fills = `if args[1] == keys[1] then ${fill} return #t end`;

  test("loses them when a call is discarded", async () => {
    await load("local t = {}", `${fills} get() return #t`);
    expect(await client.call(...call(A))).toMatch(/^:[1-9]/);
    expect(await client.call(...call(B))).toBe(":0");
  });

  test("is restored as a whole or not at all", async () => {
    await load("local n, t = 0, {}", `${fills} n = n + 1 t.n = (t.n or 0) + 1 get() return n - t.n`);
    await client.call(...call(A));
    for (const key of [B, C, B]) expect(await client.call(...call(key))).toBe(":0");
  });

  test("keeps no guess", async () => {
    await load("local t = {}", `${fills} ${REMEMBER}`);
    await client.call(...call(A));
    expect(await client.call("FCALL", "f", "2", A, C, B)).toBe("$1\r\n7");
  });
});

test("a counter counts each call once", async () => {
  await load("local n = 0 local function count() n = n + 1 end", "count() get() return n");
  const keys = [A, B, C, A, B, B, C, C];
  for (const [i, key] of keys.entries()) expect(await client.call(...call(key))).toBe(`:${i + 1}`);
  expect((await client.pipeline([["MULTI"], call(A), call(B), call(C), ["EXEC"]])).at(-1)).toBe(
    "*3\r\n:9\r\n:10\r\n:11",
  );
  expect(await client.pipeline(keys.map(call))).toEqual(keys.map((_, i) => `:${i + 12}`));
});

test("a read that is repeated because a key has expired changes no variable twice", async () => {
  const code = `#!lua name=library\nlocal n = 0
    redis.register_function{function_name = 'f', flags = {'no-writes'}, callback = function(keys)
      n = n + 1 redis.call('get', keys[1]) return n
    end}`;
  await client.call("FUNCTION", "LOAD", "REPLACE", code);
  await client.pipeline([
    ["SELECT", "1"],
    ["SET", "brief", "v", "PX", "5000"],
  ]);
  using _clock = spyOn(clock, "wallMs").mockReturnValue(clock.wallMs() + 6000);
  expect(
    await client.pipeline([
      ["FCALL_RO", "f", "1", "brief"],
      ["SELECT", "0"],
    ]),
  ).toEqual([":1", "+OK"]);
});

test("a library that has become small again keeps no guess", async () => {
  await load(
    "local t = {} for i = 1, 30000 do t[i] = i end",
    `if args[1] == keys[1] then t = {} else ${REMEMBER} end`,
  );
  await client.call("FCALL", "f", "2", A, C, A);
  expect(await client.call("FCALL", "f", "2", A, C, B)).toBe("$1\r\n7");
});

test.each([
  // Lua hashes only some bytes of a long string, so these strings must differ throughout.
  ["table", "t = t or {} for i = 1, 6000 do t['k' .. i] = {v = ('%04d'):format(i):rep(226), e = i} end"],
  ["string", "t = args[1]:rep(5e6)"],
])("the copy of a large %s does not cause a restart of the interpreter", async (type, change) => {
  await restartInterpreter();
  await load("local t", `if args[1] then ${change} end return type(t)`);
  for (const digit of ["1", "2"]) expect(await client.call(...call(digit))).toEndWith(type);
  for (let i = 0; i < 2; i++) expect(await client.call("FCALL", "f", "2", A, C)).toEndWith(type);
});

test("a call may use the memory of a large string that it has dropped", async () => {
  await restartInterpreter();
  await load(
    "local s",
    `s = nil
     if args[1] == 'fill' then s = ('x'):rep(7e6) return 1 end
     local t, part = {}, ('y'):rep(1e6)
     for i = 1, 28 do t[i] = part .. i end
     return #t`,
  );
  expect([await client.call(...call("fill")), await client.call(...call("use"))]).toEqual([":1", ":28"]);
});

test("a library with 200 entries counts each call once after its first discarded call", async () => {
  await load("local n, t = 0, {} for i = 1, 200 do t[i] = i end", "n = n + 1 get() return t[n]");
  const first = Number((await client.call(...call(B))).slice(1));
  for (let i = 1; i <= 3; i++) expect(await client.call(...call(B))).toBe(`:${first + i}`);
});

test("calls in one batch find the keys that they name after a variable together", async () => {
  await load("local n = 0", "n = n + 1 redis.call('set', 'counted:' .. n, 'v') return n");
  const clients = await Promise.all(Array.from({ length: 40 }, () => RespClient.connect(nodes[0]!.port)));
  // Without a pause between the runs, their number does not depend on the speed of the machine.
  using _clock = spyOn(clock, "nowMs").mockReturnValue(clock.nowMs());
  using runs = spyOn(Runs.prototype, "add");
  const ids = await Promise.all(clients.map((each) => each.call("FCALL", "f", "2", A, B)));
  for (const each of clients) each.raw.close();
  expect(new Set(ids)).toEqual(new Set(clients.map((_, i) => `:${i + 1}`)));
  expect(runs.mock.calls.length).toBeLessThanOrEqual(3 * clients.length);
});

test("a call keeps its change if a later call of its batch reverts it and is discarded", async () => {
  await load(
    "local queue = {}",
    "get() if args[2] then queue[1] = args[2] return 'pushed' end return table.remove(queue) or 'empty'",
  );
  using other = await RespClient.connect(nodes[0]!.port);
  using _clock = spyOn(clock, "nowMs").mockReturnValue(clock.nowMs());
  const [, , , D] = keyPerShard(4);
  await client.call("SET", D!, "exists");
  const [, popped] = await Promise.all([
    client.call("FCALL", "f", "2", A, B, C, "job"),
    other.call("FCALL", "f", "2", A, B, D!),
  ]);
  expect([popped, await client.call(...call(A))].sort()).toEqual(["$3\r\njob", "$5\r\nempty"]);
});
