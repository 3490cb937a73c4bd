/** Redis commands and collections at the prompt, with a real node. */
import { afterAll, expect, test } from "bun:test";
import { commandGroups } from "../../../scripts/command-groups.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { connect } from "../../client/client.ts";
import { COMMANDS } from "../../server/redis/commands/command-table.ts";
import { runOnce } from "../cli.ts";
import type { Look } from "../look.ts";
import { Repl, type ReplParts } from "../repl.ts";
import GROUPS from "./command-groups.json";
import { CONNECTION_COMMANDS, REDIS_COMMAND_NAMES } from "./command-names.ts";

const { node, port } = (await startMemoryNodes(1))[0]!;
const address = `127.0.0.1:${port}`;
const client = await connect(address);
const prompts: Repl[] = [];
afterAll(async () => {
  for (const closable of [client, ...prompts]) closable.close();
  await node.stop();
});

const PIPE: Look = { tables: false, colors: false };

function prompt(parts: Partial<ReplParts> = {}) {
  const said: string[] = [];
  const print = (text: string): void => void said.push(text);
  const base = { address, look: PIPE, connect: () => connect(address), nowMs: () => 0 };
  const repl = new Repl({ ...base, print, printError: print, ...parts });
  prompts.push(repl);
  const say = async (line: string): Promise<string> => {
    await repl.run(line);
    return said.splice(0).join("\n");
  };
  return { repl, say };
}

async function shell(...args: string[]): Promise<[code: number, output: string]> {
  let output = "";
  const code = await runOnce(["--addr", address, ...args], {
    variables: {},
    look: PIPE,
    connect,
    readInput: async () => new Uint8Array(),
    writeOut: (bytes) => (output += Buffer.from(bytes).toString("latin1")),
    writeError: (text) => (output += text),
    flush: async () => undefined,
    wait: async () => undefined,
  });
  return [code, output];
}

test("the command line knows exactly the names of the command table; if not, run `bun run reference`", () => {
  expect<object>(GROUPS).toEqual(commandGroups());
  expect([...REDIS_COMMAND_NAMES, ...CONNECTION_COMMANDS].sort()).toEqual(
    COMMANDS.map(({ name }) => name).sort(),
  );
});

test("the prompt runs Redis commands, and its own keep their meaning", async () => {
  const { say } = prompt();
  expect(await say('HSET a:hash "\\x1b[2J" "\\xff"')).toBe("(integer) 1");
  expect(await say("hgetall a:hash")).toBe('1# "\\x1b[2J" => "\\xff"');
  expect(await say("zadd a:zset -inf low 1.5 -h")).toBe("(integer) 2");
  expect(await say("zrange a:zset 0 -1 withscores")).toBe(
    '1) 1) "low"\n   2) (double) -inf\n2) 1) "-h"\n   2) (double) 1.5',
  );
  expect(await say("redis set a:text v nx")).toBe("OK");
  expect([await say("exists a:text"), await say("redis exists a:text")]).toEqual(["true", "(integer) 1"]);
  expect(await say("scan a:")).toBe('"a:hash" (hash)\n"a:text" "v"\n"a:zset" (zset)');
  expect(await say("lpush a:text v")).toStartWith("error: WRONGTYPE");
  expect(await say(`eval "return {ok = '\\x1b[2J'}" 0`)).not.toContain("\x1b");
  expect(await say("delete --prefix a: --yes")).toBe("deleted 3 keys");
});

test("a whole score is a double, and a count is an integer", async () => {
  const { say } = prompt();
  expect(await say("zadd scores 1 a")).toBe("(integer) 1");
  for (const line of ["zscore scores a", "zrange scores 0 -1 withscores", "get scores"])
    expect(await say(line)).toEndWith("(double) 1");
  expect(await say("zrangestore scores:copy scores 0 -1")).toBe("(integer) 1");
  expect(await shell("zpopmin", "scores")).toEqual([0, '1) "a"\n2) (double) 1\n']);
});

test("an error of Redis gets no period", async () => {
  expect(await prompt().say("hget k")).toBe("error: ERR wrong number of arguments for 'hget' command");
});

test("help describes a group of Redis commands", async () => {
  const { say } = prompt();
  const lists = await say("help @list");
  expect(lists).toStartWith("BLMOVE ");
  expect(lists).toContain("\nLLEN key\n  ");
  expect(lists).not.toContain("HSET");
  expect(await say("HELP @sorted_set")).toContain("\nZADD key ");
  expect(await shell("help", "@lists")).toEqual([1, expect.stringContaining("@list, ")]);
});

test.each([
  ["rpush k a b c", '(list of 3 elements)\n1) "a"\n2) "b"', ["a", "b"]],
  ["sadd k 1 2 3", '(set of 3 members)\n1) "1"\n2) "2"', ["1", "2"]],
  ["hset k a 1 b 2 c 3", '(hash of 3 fields)\n1# "a" => "1"\n2# "b" => "2"', { a: "1", b: "2" }],
  [
    "zadd k 0.5 9 1.5 8 3 7",
    '(sorted set of 3 members)\n1# "9" => (double) 0.5\n2# "8" => (double) 1.5',
    Object.entries({ 8: 1.5, 9: 0.5 }).reverse(),
  ],
  [
    `eval "for i = 1, 3 do redis.call('xadd', KEYS[1], i, 'f', 'v') end" 1 k`,
    '(stream of 3 entries)\n1# "1-0" =>\n   1) "f"\n   2) "v"\n2# "2-0" =>\n   1) "f"\n   2) "v"',
    ["1-0", "2-0"].map((id) => [id, ["f", "v"]]),
  ],
])("get shows the first elements after %s", async (command, text, value) => {
  const { say } = prompt();
  await say("delete k");
  await say(command);
  expect(await say("get k --limit 2")).toBe(`${text}\n(1 more not shown: raise --limit)`);
  const [, json] = await shell("get", "k", "--limit", "2", "--json");
  expect(JSON.parse(json)).toEqual({ found: true, type: expect.any(String), length: 3, value, more: true });
});

test("a terminal gets a document indented, with its exact numbers and without control characters", async () => {
  const json = '{"2":9007199254740993,"1":[1.0],"s":"\\u001b\u009b"}';
  await client.command(["JSON.SET", "doc", "$", json]);
  const { say } = prompt({ look: { tables: true, colors: false, columns: 40, rows: 4 } });
  const indented = '{\n  "2": 9007199254740993,\n  "1": [\n    1.0\n  ],\n  "s": "\\u001b\\u009b"\n}';
  expect(await say("get doc")).toBe(`(JSON document of 47 bytes)\n${indented}`);
  expect(await say("JSON.GET doc")).toBe(indented);
  expect(await say("json.get missing")).toBe("(nil)");
  expect(await say("scan doc")).toContain("(json)");
  expect(await shell("json.get", "doc")).toEqual([0, `${json.replace("\u009b", "\\u009b")}\n`]);
  expect(await shell("get", "doc", "--raw")).toEqual([0, Buffer.from(json).toString("latin1")]);
  const [, output] = await shell("get", "doc", "--json");
  expect(JSON.parse(output)).toEqual({ found: true, type: "json", value: json });
  expect(await say(`json.set doc $ '["${"x".repeat(100)}"]'`)).toBe("OK");
  expect(await say("json.get doc")).toBe(`[\n  "${"x".repeat(37)}... (64 more characters)\n]`);
});

test("get describes a Bloom filter", async () => {
  const { say } = prompt();
  await say("bf.insert filter capacity 500 items a b");
  expect(await say("get filter")).toStartWith("(Bloom filter)\n1# Capacity => (integer) 500\n");
  const [, output] = await shell("get", "filter", "--json");
  expect(JSON.parse(output)).toMatchObject({ type: "bloom", value: { "Number of items inserted": 2 } });
});

test("only a terminal gets a shortened reply", async () => {
  await client.command(["SADD", "large", ...Array.from({ length: 1500 }, (_, i) => `m${i}`)]);
  const shown = await prompt({ look: { tables: true, colors: false } }).say("smembers large");
  expect(shown.split("\n").slice(1000)).toEqual([expect.stringContaining("of a reply with 1500 items")]);
  expect((await prompt().say("smembers large")).split("\n")).toHaveLength(1500);
  expect(await prompt({ look: { tables: true, colors: false } }).say("get large")).toContain(
    "(1400 more not shown",
  );
  expect((await prompt().say("get large")).split("\n")).toHaveLength(1501);
});

test("a shell gets exit codes, JSON and raw bytes", async () => {
  expect(await shell("rpush", "s", "-x", "--", "--json")).toEqual([0, "(integer) 2\n"]);
  expect(await shell("lrange", "s", "0", "-1", "--json")).toEqual([0, '{"result":["-x","--json"]}\n']);
  expect(await shell("--raw", "lrange", "s", "0", "-1")).toEqual([0, "-x\n--json\n"]);
  expect(await shell("lpop", "missing")).toEqual([1, "(nil)\n"]);
  expect((await shell("hget", "s"))[0]).toBe(1);
  expect((await shell("hgte", "s"))[0]).toBe(2);
  expect(await shell("set", "s", "v", "nx")).toEqual([2, expect.stringContaining("type redis set ...")]);
  expect(await shell("expire", "s", "10")).toEqual([2, expect.stringContaining("type redis expire ...")]);
  expect(await shell("multi")).toEqual([1, expect.stringContaining("MULTI needs a Redis connection")]);
});

test("help and Tab know Redis commands", async () => {
  const { repl, say } = prompt();
  await say("sadd tab:set m");
  expect(await say("help hset")).toStartWith("HSET key field value [field value ...]\n  ");
  expect(await say("help redis set")).toStartWith("SET key value [NX | XX | IFEQ");
  expect(await say("help json.set")).toStartWith("JSON.SET key path value ");
  expect(await say("help @bloom")).toStartWith("BF.ADD key item\n  ");
  expect(await repl.complete("JSON.NUMI")).toEqual([["json.numincrby "], "JSON.NUMI"]);
  expect(await repl.complete("hgeta")).toEqual([["hgetall "], "hgeta"]);
  expect(await repl.complete("smembers tab")).toEqual([["tab:set "], "tab"]);
  expect(await repl.complete("mul")).toEqual([["multi "], "mul"]);
  expect(await repl.complete("select d")).toEqual([["default "], "d"]);
  expect(await repl.complete("auth tab")).toEqual([[], "tab"]);
});

test("a cancelled blocking command takes nothing", async () => {
  const { repl, say } = prompt();
  const blocked = (count: number) =>
    eventually(`${count} blocked clients`, async () =>
      (await client.command<string>(["INFO", "clients"])).includes(`blocked_clients:${count}\r`),
    );
  const waiting = say("blpop jobs 0");
  await blocked(1);
  repl.cancel();
  expect(await waiting).toStartWith("(cancelled");
  await blocked(0);
  await say("rpush jobs a");
  expect(await say("llen jobs")).toBe("(integer) 1");
});

test("flushdb asks on a terminal, and otherwise needs --yes", async () => {
  await client.put("kept", "v");
  expect(await prompt({ ask: async () => "n" }).say("flushdb")).toBe("nothing was changed");
  expect(await prompt().say("flushdb")).toEndWith("add --yes\nnothing was changed");
  expect(await client.exists("kept")).toBe(true);
});

test("Tab completes search commands and indexes, and a result has no empty entries", async () => {
  const { repl, say } = prompt();
  await say("ft.create books prefix 1 book: schema values tag");
  await say("hset book:1 values roses");
  expect(await repl.complete("FT.SE")).toEqual([["ft.search "], "FT.SE"]);
  for (const line of ["ft.search bo", "redis ft.info bo", "ft.aliasadd library bo"])
    expect(await repl.complete(line)).toEqual([["books "], "bo"]);
  expect(await repl.complete("ft.search books bo")).toEqual([[], "bo"]);
  expect((await say("ft.search books *")).split("\n")).toEqual([
    "1# results =>",
    '   1) 1# id => "book:1"',
    '      2# "values" => "roses"',
    "2# total_results => (integer) 1",
  ]);
  await say("ft.dropindex books dd");
});
