/** The JSON commands on a node with several groups. `json-cases.ts` has their exact replies in RESP2. */
import { afterAll, beforeEach, describe, expect, spyOn, test } from "bun:test";
import fc from "fast-check";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import {
  applyEdit,
  commandOf,
  type Json,
  print,
  randomEdit,
  randomJson,
} from "../../../test/support/server/json-model.ts";
import { bytesLoggedDuring } from "../../../test/support/server/logged-bytes.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { STATE_OFFSET } from "../../data/collection-header.ts";
import { WorkMeter } from "../../data/work-meter.ts";
import { WriteTransaction } from "../../replica/write/write-transaction.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 4 }))[0]!;
const client = await RespClient.connect(port);
beforeEach(() => client.call("FLUSHALL"));
afterAll(async () => {
  client[Symbol.dispose]();
  await node.stop();
});

const bulk = (text: string): string => `$${Buffer.byteLength(text)}\r\n${text}`;
const decoded = (reply: string): string => Buffer.from(reply, "latin1").toString();
const nested = (depth: number): string => `${'{"a":'.repeat(depth - 1)}[]${"}".repeat(depth - 1)}`;
const stringOf = (bytes: number): string => `"${"x".repeat(bytes - 2)}"`;
/** With the lowest `--step-mib`. */
const DOCUMENT_BYTES_MAX = VALUE_BYTES_MAX - STATE_OFFSET;
/** These keys belong to all four groups. */
const KEYS = ["a", "b", "c", "d"];

test("random edits have the replies and results of a model", async () => {
  let changes = 0;
  await fc.assert(
    fc.asyncProperty(
      fc.array(randomJson, { minLength: 3, maxLength: 4 }),
      fc.array(randomEdit, { minLength: 8, maxLength: 8 }),
      async (first, edits) => {
        let document: Json | undefined = first;
        const commands = [["JSON.SET", "k", "$", print(first)]];
        const expected = ["+OK"];
        for (const edit of edits) {
          if (document === undefined || print(document).length > 10_000) break;
          const [reply, after] = applyEdit(document, edit);
          if (after !== undefined && print(after) !== print(document)) changes++;
          document = after;
          commands.push(commandOf(edit, "k"), ["JSON.GET", "k"]);
          expected.push(reply, after === undefined ? "$-1" : bulk(print(after)));
        }
        const replies = await client.pipeline(commands);
        for (const [i, reply] of replies.entries())
          expect(decoded(reply), commands.slice(0, i + 1).join("\n")).toBe(expected[i]!);
      },
    ),
    { numRuns: 250 },
  );
  expect(changes).toBeGreaterThan(200);
});

test("RESP3 has typed numbers, and expands values on request", async () => {
  using resp3 = await RespClient.connect(port);
  await resp3.call("HELLO", "3");
  const cases = [
    ['JSON.SET k $ {"n":1,"l":[true,null,1.5,"\\n",{"u":18446744073709551615}]}', "+OK"],
    ["JSON.NUMINCRBY k n 1", "*1\r\n:2"],
    ["JSON.NUMMULTBY k $.* 0.25", "*2\r\n,0.5\r\n_"],
    ["JSON.TYPE k $.l[4].u", "*1\r\n*1\r\n$7\r\ninteger"],
    ["JSON.TYPE none", "*1\r\n_"],
    ["JSON.GET k $.n", bulk("[0.5]")],
    ["JSON.GET k FORMAT EXPAND $.l[:4] x", "*2\r\n*4\r\n#t\r\n_\r\n,1.5\r\n$1\r\n\n\r\n*0"],
    ["JSON.GET k FORMAT EXPAND1 $.l[0,3]", '*1\r\n*2\r\n#t\r\n$4\r\n"\\n"'],
    ["JSON.GET k FORMAT STRINGS", "-ERR wrong reply format"],
    ["JSON.ARRPOP k FORMAT EXPAND l", "-Legacy paths are supported only with FORMAT STRINGS"],
    ["JSON.ARRPOP k FORMAT EXPAND $.l", "*1\r\n%1\r\n$1\r\nu\r\n,18446744073709552000"],
  ];
  expect(await resp3.pipeline(cases.map(([command]) => command!.split(" ")))).toEqual(
    cases.map(([, reply]) => reply!),
  );
});

test.each([
  ["NUMINCRBY", "9007199254740992", "1", "9007199254740993"],
  ["NUMINCRBY", "1", "1.0", "2.0"],
  ["NUMINCRBY", "9223372036854775807", "1", "-ERR numeric overflow"],
  ["NUMINCRBY", "9223372036854775808", "1", "9.223372036854776e18"],
  ["NUMINCRBY", "[9223372036854775807]", "1", "9223372036854775808"],
  ["NUMINCRBY", "1", '"1"', "-bad input number"],
  ["NUMMULTBY", "1e308", "2", "-ERR result is not a number"],
  ["NUMPOWBY", "-2", "63", "-9223372036854775808"],
  ["NUMPOWBY", "-1", "4294967295", "-1"],
  ["NUMPOWBY", "2", "4294967295", "-ERR numeric overflow"],
  ["NUMPOWBY", "-2.3", "3", "-12.166999999999998"],
  ["NUMPOWBY", "1.05", "360", "42476396.40868067"],
  ["NUMPOWBY", "10.0", "308", "1e308"],
  ["NUMPOWBY", "0.25", "537", "5e-324"],
  ["NUMPOWBY", "0.0", "3", "0.0"],
  ["NUMPOWBY", "10.0", "309", "-ERR result is not a number"],
  ["NUMPOWBY", "2", "-1", "-ERR numeric overflow"],
])("JSON.%s of %s and %s gives %s", async (name, value, operand, result) => {
  await client.call("JSON.SET", "k", "$", value);
  const reply = await client.call(`JSON.${name}`, "k", value.startsWith("[") ? "[0]" : ".", operand);
  expect(reply).toBe(/^-\D/.test(result) ? result : bulk(result));
});

describe("a command beyond a limit changes nothing", () => {
  const TOO_DEEP = "recursion limit exceeded";
  const TOO_LARGE = `a JSON document may have at most ${DOCUMENT_BYTES_MAX} bytes`;
  const TOO_LONG = "a reply may have at most 33554432 bytes of JSON";
  const DOCUMENT = `{"list":[${Array(1000).fill('["s"]')}],"numbers":[1,1e308],"text":${stringOf(10_000)}}`;
  const WIDE = stringOf(10_000);
  const REPEATED = `$[${Array(5000).fill('"text"')}]`;

  test.each([
    [["JSON.SET", "a", "$", nested(128)], TOO_DEEP],
    [["JSON.SET", "a", "$.text", nested(127)], TOO_DEEP],
    [["JSON.SET", "a", "$.new", nested(127)], TOO_DEEP],
    [["JSON.MERGE", "a", "$.list", nested(127)], TOO_DEEP],
    [["JSON.ARRAPPEND", "a", "$.list", "1", nested(126)], TOO_DEEP],
    [["JSON.MSET", "b", "$", "1", "a", "$.text", nested(127)], TOO_DEEP],
    [["JSON.SET", "a", "$.list[*]", WIDE], TOO_LARGE],
    [["JSON.MERGE", "a", "$.list[*]", WIDE], TOO_LARGE],
    [["JSON.ARRINSERT", "a", "$.list[*]", "0", WIDE], TOO_LARGE],
    [["JSON.STRAPPEND", "a", "$..*", WIDE], TOO_LARGE],
    [["JSON.MSET", "b", "$", "1", "a", "$.list[:500]", WIDE, "a", "$.list[500:]", WIDE], TOO_LARGE],
    [["JSON.MSET", "b", "$", "1", "a", "$.text", "{"], "EOF while parsing"],
    [["JSON.NUMMULTBY", "a", "$.numbers[*]", "2"], "result is not a number"],
    [["JSON.GET", "a", REPEATED], TOO_LONG],
    [["JSON.RESP", "a", REPEATED], TOO_LONG],
    [["JSON.MGET", "a", "b", REPEATED], TOO_LONG],
    [["JSON.GET", "a", "INDENT", WIDE], TOO_LONG],
  ])("command %#", async (command, error) => {
    await client.call("JSON.SET", "a", "$", DOCUMENT);
    expect(await client.call(...command)).toMatch(new RegExp(`^-.*${error}`));
    expect(await client.call("JSON.MGET", "a", "b", ".")).toBe(`*2\r\n${bulk(DOCUMENT)}\r\n$-1`);
  });

  test("the white space of all matches of FORMAT EXPAND1 counts toward the limit of a reply", async () => {
    using resp3 = await RespClient.connect(port);
    await resp3.pipeline([
      ["HELLO", "3"],
      ["JSON.SET", "a", "$", "[[1]]"],
    ]);
    const path = `$[${Array(2000).fill(0)}]`;
    const reply = await resp3.call("JSON.GET", "a", "FORMAT", "EXPAND1", "NEWLINE", WIDE, path);
    expect(reply.slice(0, 100)).toContain(TOO_LONG);
  });

  test("edits of very many values end at the limit of memory", async () => {
    await client.call("JSON.SET", "a", "$", `[[${Array(1000).fill(1)}]]`);
    const path = `$[${Array(600).fill(0)}][*]`;
    expect(await client.call("JSON.SET", "a", path, "2")).toContain("a command may hold at most");
  });

  test("a document may reach both limits exactly", async () => {
    const replies = await client.pipeline([
      ["JSON.SET", "a", "$", "[[]]"],
      ["JSON.ARRAPPEND", "a", "[0]", nested(125)],
      ["JSON.SET", "b", "$", stringOf(DOCUMENT_BYTES_MAX + 1)],
      ["JSON.SET", "b", "$", stringOf(DOCUMENT_BYTES_MAX - 1)],
      ["JSON.STRAPPEND", "b", '"x"'],
      ["JSON.STRAPPEND", "b", '"x"'],
      ["JSON.DEBUG", "MEMORY", "b"],
    ]);
    const refusal = `-ERR ${TOO_LARGE}. To allow more, raise --step-mib, which is 17 on n1`;
    expect(replies).toEqual([
      "+OK",
      ":1",
      refusal,
      "+OK",
      `:${DOCUMENT_BYTES_MAX - 2}`,
      refusal,
      `:${DOCUMENT_BYTES_MAX}`,
    ]);
  });
});

test("JSON.MSET and JSON.MGET span groups, and may name a key several times", async () => {
  expect(await client.call("JSON.MSET", ...KEYS.flatMap((key) => [key, "$", '{"x":{"y":1},"z":0}']))).toBe(
    "+OK",
  );
  const assignments = [
    ["a", "$.x", '{"y":"longer"}', "a", "$.x.y", "2", "a", "$.z", "3"],
    // As in Redis, a path that the earlier assignments have removed, created or already added is skipped.
    ["b", "$.x", "{}", "b", "$.x.y", "2"],
    ["c", "$.n", "{}", "c", "$.n.m", "1", "c", "$.n", "2"],
    ["d", "$.z", "1", "d", "$", "{}", "d", "$.n", "4"],
  ];
  expect(await client.call("JSON.MSET", ...assignments.flat())).toBe("+OK");
  const texts = ['{"x":{"y":2},"z":3}', '{"x":{},"z":0}', '{"x":{"y":1},"z":0,"n":{}}', '{"n":4}'];
  expect(await client.call("JSON.MGET", ...KEYS, "a", ".")).toBe(
    ["*5", ...[...texts, texts[0]!].map(bulk)].join("\r\n"),
  );
});

test("JSON.MSET selects the values of every path before its first assignment", async () => {
  const replies = await client.pipeline([
    ["JSON.SET", "a", "$", '[{"state":0,"at":0},{"state":1,"at":0}]'],
    ["JSON.SET", "b", "$", "[{},{}]"],
    ["JSON.MSET", "a", "$[?@.state==0].state", "1", "a", "$[?@.state==0].at", "7"],
    ["JSON.MSET", "b", "$", "[{},{},{}]", "b", "$[-1].n", "1", "b", "$[:-1]", "2"],
    ["JSON.MGET", "a", "b", "."],
  ]);
  const texts = ['[{"state":1,"at":7},{"state":1,"at":0}]', '[2,{"n":1},{}]'];
  expect(replies.at(-1)).toBe(["*2", ...texts.map(bulk)].join("\r\n"));
});

test("JSON.DEL removes long numeric names in descending order, as Redis does", async () => {
  const [low, high] = ['"1234567890123456780"', '"1234567890123456781"'];
  await client.call("JSON.SET", "k", "$", `{${low}:0,${high}:0,"a":1,"b":2}`);
  await client.call("JSON.DEL", "k", "$[?@==0]");
  expect(await client.call("JSON.GET", "k")).toBe(bulk('{"a":1,"b":2}'));
});

test("no splice of an edit exceeds the limit of a value, which a restore checks for each", async () => {
  const half = stringOf(DOCUMENT_BYTES_MAX >> 1);
  await client.call("JSON.SET", "k", "$", `{"a":${half},"b":${stringOf(1_000_000)},"c":1}`);
  using log = spyOn(WriteTransaction.prototype, "editMetadata");
  expect(await client.call("JSON.MERGE", "k", "$", `{"a":1,"c":${half}}`)).toBe("+OK");
  expect(log.mock.calls[0]![1].map(({ length, value }) => Math.sign(value.length - length))).toEqual([-1, 1]);
  expect(await client.call("JSON.STRLEN", "k", "$.*")).toBe(`*3\r\n$-1\r\n:999998\r\n:${half.length - 2}`);
});

test("a script edits documents of several groups, and continues after an error", async () => {
  const script = `redis.call('json.set', KEYS[1], '$', '{"l":[1]}')
    redis.call('json.arrappend', KEYS[1], 'l', 2)
    redis.call('json.set', KEYS[2], '$', redis.call('json.get', KEYS[1], 'l'))
    local failure = redis.pcall('json.numincrby', KEYS[2], '$[*]', '{')
    redis.setresp(3)
    return {failure.err, redis.call('json.numincrby', KEYS[2], '$[*]', 1), redis.call('json.get', KEYS[2])}`;
  expect(await client.call("EVAL", script, "2", "a", "b")).toBe(
    `*3\r\n${bulk("EOF while parsing an object at line 1 column 1")}\r\n*2\r\n:2\r\n:3\r\n${bulk("[2,3]")}`,
  );
});

test("writes keep the deadline of the key", async () => {
  await client.pipeline([
    ["JSON.SET", "k", "$", "1"],
    ["EXPIRE", "k", "1000"],
    ["JSON.SET", "k", "$", "{}"],
    ["JSON.MSET", "k", "$", "[]"],
    ["JSON.ARRAPPEND", "k", "$", "1"],
  ]);
  expect(await client.call("TTL", "k")).toMatch(/^:(9\d\d|1000)$/);
});

test.each([
  "SET $.z 2",
  "SET $.new 2",
  "MSET $..n 1000",
  "NUMINCRBY $..n 1000",
  'MERGE $ {"a":{"n":null},"z":{"m":1}}',
  "DEL $.first",
  "DEL $..n",
  "DEL $.b.n",
  "ARRINSERT $.list 1 2",
  "ARRPOP $.list 1",
  'STRAPPEND $.a.text "y"',
])("the log holds only the edit of JSON.%s", async (command) => {
  const text = "x".repeat(20_000);
  const document = {
    first: 1,
    a: { n: 1, text },
    list: [text, 1, text],
    b: { n: 1, small: 1, text },
    z: { n: 1 },
  };
  await client.call("JSON.SET", "k", "$", JSON.stringify(document));
  const [name, ...args] = command.split(" ");
  const bytes = await bytesLoggedDuring(async () => {
    expect(await client.call(`JSON.${name}`, "k", ...args)).not.toStartWith("-");
  });
  expect(bytes).toBeWithin(1, 300);
});

test.each([
  ["GET $.a.list[0].n", 0],
  ["TYPE $.a.list", 0],
  ["SET $.a.list[0].n 2", 0],
  ["SET $.a.list[0].new 2", 0],
  ["NUMINCRBY $.a.list[1].n 1", 0],
  ['MERGE $ {"a":{"first":2}}', 0],
  ["DEL $.a.list[0].n", 0],
  ["DEL $.a.list[1]", 0],
  ["ARRPOP $.a.list 0", 0],
  ['ARRINDEX $.a.list {"n":1}', 0],
  ["GET $.a.list[-1].n", 1],
  ["ARRAPPEND $.a.list 1", 1],
  ["ARRPOP $.a.list", 1],
])("JSON.%s scans a long array %d times", async (command, scans) => {
  const list = JSON.stringify(Array(5000).fill({ n: 1 }));
  await client.call(
    "JSON.SET",
    "k",
    "$",
    `{"a":{"first":1,"list":${list}},"b":${stringOf(4 * list.length)}}`,
  );
  const [name, ...args] = command.split(" ");
  using charge = spyOn(WorkMeter.prototype, "chargeBytes");
  expect(await client.call(`JSON.${name}`, "k", ...args)).not.toStartWith("-");
  // Larger amounts stand for the lookup or the edit of the whole value.
  const amounts = charge.mock.calls.map(([bytes = 0]) => bytes).filter((bytes) => bytes < 2 * list.length);
  expect(Math.round(amounts.reduce((sum, bytes) => sum + bytes, 0) / list.length)).toBe(scans);
});

test("edits that are far apart in a large document are logged separately", async () => {
  await client.call("JSON.SET", "k", "$", `[1,${stringOf(500_000)},1,${stringOf(7_500_000)}]`);
  const bytes = await bytesLoggedDuring(async () => {
    expect(await client.call("JSON.NUMINCRBY", "k", "$[0,2]", "9")).toBe(bulk("[10,10]"));
  });
  expect(bytes).toBeWithin(1, 300);
});
