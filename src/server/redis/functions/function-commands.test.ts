import { describe, expect, test } from "bun:test";
import { FUNCTIONS_MAX, LIBRARY_BYTES_MAX } from "../../../../protocol/client/function-libraries.ts";
import { compressedRun, payloadOf } from "../../../../test/support/server/rdb-payloads.ts";
import { REDIS_7, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { RespClient, type Word } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { dumpOfCodes } from "../../../redis/rdb/function-dump.ts";

const start = serverPerTest();

const library = (body: string, name = "lib") => `#!lua name=${name}\n${body}`;
const register = (body: string, name = "f") =>
  `redis.register_function('${name}', function(keys, args) ${body} end)`;
const load = (code: Word) => ["FUNCTION", "LOAD", "REPLACE", code];
const words = (line: string) => line.split(" ");
const named = (fields: string) =>
  `redis.register_function{function_name='f', callback=function() end, ${fields}}`;

const HEADERS = [
  "",
  "#!lua name=a",
  "#!lua\n",
  "#! name=a\n",
  '#!LUA NAME="a"\n',
  '#!lua name="a\n',
  "#!lua name=\n",
  "#!js name=a-b\n",
  "#!js name=a\n",
  "#!lua name=a name=b\n",
  "#!lua x\n",
];
const LIBRARIES = [
  ...["(", "x = 1", "return math", "return _G", "redis.call('ping')", "redis.log()", "local a = nil + 1"],
  ...[
    "()",
    "('f')",
    "({}, redis.log)",
    "('f', 1)",
    "('a-b', redis.log)",
    "(1, 2, 3)",
    "{1}",
    "{[true]=1}",
    "{}",
    "{function_name='f'}",
  ].map((call) => `redis.register_function${call}`),
  ...["flags=1", "flags={'x'}", "flags={{}}", "description={}", "x=1", "callback=1"].map(named),
  register("") + register(""),
  named("Description='\\255 d', flags={'no-cluster', 'NO-WRITES', 'allow-oom'}"),
];
const BODIES = [
  "return {keys, args}",
  "return redis.call('incrby', keys[1], args[1])",
  "return redis.call('nope')",
  "return redis.call('function', 'flush')",
  "error('x')",
  "error({err='MY error'})",
  "return KEYS",
  "return loadstring('return ARGV')()",
  "x = 1",
  "redis.register_function('g', redis.log)",
  "redis.setresp(3) return {cjson.encode(keys), true, {double=1.5}}",
];
const COMMANDS: readonly (readonly Word[])[] = [
  ...HEADERS.map(load),
  ...LIBRARIES.map((body) => load(library(body))),
  ...[
    "LIST WITHCODE",
    "LIST LIBRARYNAME L*",
    "LIST LIBRARYNAME x",
    "LIST LIBRARYNAME",
    "LIST WITHCODE WITHCODE",
    "STATS",
    "KILL",
    "LOAD x y",
    "FLUSH x",
    "FLUSH x y",
    "DELETE LIB",
    "RESTORE x",
    "RESTORE x y",
    "RESTORE x y z",
  ].map((line) => words(`FUNCTION ${line}`)),
  ...["f 0", "g x", "f x", "f 1", "f -1"].flatMap((line) => [
    words(`FCALL ${line}`),
    words(`FCALL_RO ${line}`),
  ]),
  ["EVAL", "return 1", "1", "k", "secret"],
  load(
    library(
      `local json ${register("if not json then json = cjson.new() json.encode_number_precision(2) end return {json.encode(1234), cjson.encode(1234)}")}`,
    ),
  ),
  ...["FCALL f 0", "FCALL f 0"].map(words),
  ...BODIES.flatMap((body) => [load(library(register(body))), words("FCALL F 1 k 5")]),
  load(library(`local r = redis ${register("r.register_function('g', r.log)")}`)),
  ...["FCALL f 0", "FCALL_RO f 0"].map(words),
  load(
    library(
      "redis.register_function{function_name='f', callback=function() redis.call('del', 'k') end, flags={'no-writes'}}",
    ),
  ),
  words("FCALL f 0"),
  ["FUNCTION", "LOAD", library(register("", "g"))],
  load(library(register("", "F"), "other")),
  load(library(register("return redis.call('incr', keys[1])", "g"), "other")),
  ...["MULTI", "FCALL g 1 k", "FCALL none 0", "FCALL g x", "FCALL f 0", "GET k", "EXEC"].map(words),
  ...["APPEND", "REPLACE", "FLUSH"].flatMap((policy) => [
    ["FUNCTION", "RESTORE", dumpOfCodes([utf8(library(register("return 7")))]), policy],
    words("FUNCTION STATS"),
  ]),
  ["FUNCTION", "RESTORE", payloadOf(0)],
  ...["FLUSHALL", "FCALL f 0", "FUNCTION DELETE lib", "FCALL f 0", "FUNCTION LIST"].map(words),
];

test("a library may name the Redis API `server`, as on Valkey", async () => {
  using client = await RespClient.connect((await start()).port);
  const body =
    "server.log(server.LOG_DEBUG, 'loading') server.register_function('f', function(keys) return server.call('incr', keys[1]) end)";
  expect(await client.pipeline([load(library(body)), words("FCALL f 1 k")])).toEqual(["$3\r\nlib", ":1"]);
  expect(await client.call(...load(library("server.call('ping')")))).toContain(
    "nonexistent global variable 'call'",
  );
});

describe.skipIf(REDIS_7 === null)("beside redis-server", () => {
  async function connectBoth(stack: AsyncDisposableStack) {
    const redis = await startRedisServer(REDIS_7!);
    stack.defer(() => redis.stop());
    return {
      theirs: stack.use(await RespClient.connect(redis.port)),
      ours: stack.use(await RespClient.connect((await start()).port)),
    };
  }

  test.each(["2", "3"])("a pipeline gets the same replies in RESP%s", async (version) => {
    await using stack = new AsyncDisposableStack();
    const { theirs, ours } = await connectBoth(stack);
    const repliesOf = async (client: RespClient) => {
      await client.call("HELLO", version);
      return (await client.pipeline(COMMANDS)).map((reply, i) => `${COMMANDS[i]!.join(" ")} -> ${reply}`);
    };
    expect(await repliesOf(ours)).toEqual(await repliesOf(theirs));
  });

  test("each restores the dump of the other", async () => {
    await using stack = new AsyncDisposableStack();
    const { theirs, ours } = await connectBoth(stack);
    const long = Buffer.from(library(register(`return '\xff${"compressible ".repeat(2000)}'`)), "latin1");
    await theirs.pipeline([load(long), load(library(register("return 2", "g"), "short"))]);
    const check = [words("FUNCTION LIST LIBRARYNAME lib WITHCODE"), words("FCALL f 0"), words("FCALL g 0")];
    const expected = await theirs.pipeline(check);
    for (const [from, to] of [
      [theirs, ours],
      [ours, theirs],
    ] as const) {
      const dump = Buffer.from((await from.call("FUNCTION", "DUMP")).replace(/^\$\d+\r\n/, ""), "latin1");
      expect(await to.pipeline([words("FUNCTION FLUSH"), ["FUNCTION", "RESTORE", dump], ...check])).toEqual([
        "+OK",
        "+OK",
        ...expected,
      ]);
    }
  });
});

const SHORT_SCRIPTS = { timings: { tickMs: 5, scriptCpuMs: 500 } };

test("libraries beyond a limit are refused, and the others remain", async () => {
  using client = await RespClient.connect((await start({}, SHORT_SCRIPTS)).port);
  const padded = (n: number, bytes: number) =>
    library(`${register(`return ${n}`, `f${n}`)} --`, `lib${n}`).padEnd(bytes);
  const many = (count: number) =>
    library(`for i = 1, ${count} do redis.register_function('g' .. i, redis.log) end`);
  for (const n of [1, 2, 3, 4]) expect(await client.call(...load(padded(n, 1_000_000)))).toEndWith(`lib${n}`);
  const cases: readonly [readonly Word[], string][] = [
    [load(padded(1, LIBRARY_BYTES_MAX + 1)), "a library may have at most"],
    [load(library(named(`description=('x'):rep(${LIBRARY_BYTES_MAX})`))), "a library may have at most"],
    [load(padded(5, 1_000_000)), "all libraries together"],
    [load(many(FUNCTIONS_MAX)), "at most 10000 functions"],
    [load(library(register("", "f".repeat(257)))), "a name may have at most"],
    [load(library(register("", "a") + register("", "A"))), "Function already exists in the library"],
    [load(library("while true do end")), "FUNCTION LOAD timeout"],
    [["FUNCTION", "RESTORE", payloadOf(0xf5, compressedRun(20_000_000))], "at most"],
    [["FUNCTION", "RESTORE", payloadOf(0xf5, 9, 1), "FLUSH"], "Failed loading"],
  ];
  for (const [command, error] of cases) expect(await client.call(...command)).toContain(error);
  expect(await client.pipeline([words("FCALL f1 0"), words("FCALL f5 0")])).toEqual([
    ":1",
    "-ERR Function not found",
  ]);
});

test("a function that exceeds the time limit changes nothing, and its library still works", async () => {
  using client = await RespClient.connect((await start({}, SHORT_SCRIPTS)).port);
  await client.call(
    ...load(library(register("local n = redis.call('incr', 'k') while args[1] do end return n"))),
  );
  const [aborted, next] = await client.pipeline([words("FCALL f 0 forever"), words("FCALL f 0")]);
  expect([aborted, next]).toEqual([expect.stringContaining("ran for more than"), ":1"]);
});

test("with redirects, a change may be repeated as cluster clients do", async () => {
  using client = await RespClient.connect((await start({}, { redirect: "moved" })).port);
  const [first, second] = ["return 1", "return 2"].map((body) => [
    "FUNCTION",
    "LOAD",
    library(register(body)),
  ]);
  const remove = words("FUNCTION DELETE lib");
  expect(await client.pipeline([first!, first!, second!, remove, remove])).toEqual([
    "$3\r\nlib",
    "$3\r\nlib",
    "-ERR Library 'lib' already exists",
    "+OK",
    "+OK",
  ]);
});
