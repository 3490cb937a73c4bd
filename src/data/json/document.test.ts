import { afterAll, expect, spyOn, test } from "bun:test";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { JoinedValue } from "../../replica/state/chunks/joined-value.ts";

async function start(options: { chunkBytes?: number; stepMib?: number }) {
  const { node, port } = (await startMemoryNodes(1, { shards: 1, groups: 1, ...options }))[0]!;
  const client = await RespClient.connect(port);
  afterAll(async () => {
    client[Symbol.dispose]();
    await node.stop();
  });
  return client;
}

const whole = await start({ stepMib: 64 });
const chunked = await start({ chunkBytes: 8 });
const MEMBERS = String.raw`"n":1234,"s":"a\"]\\","list":[true,{"x":[5,67]},"y"],"o":{"p":1},"rest":89`;
const documentOf = (padding: number): string => `{${MEMBERS},"padding":"${"x".repeat(padding)}"}`;
const COMMANDS = [
  "JSON.GET k $.list",
  "JSON.GET k list[1].x[1]",
  "JSON.GET k $.list[-2]",
  "JSON.GET k $.list[*]",
  "JSON.GET k $.n $.rest",
  "JSON.GET k $.s",
  "JSON.MGET k $.rest",
  "JSON.OBJLEN k $",
  "JSON.ARRLEN k $.list",
  "JSON.NUMINCRBY k $.n 1",
  "JSON.TOGGLE k $.list[0]",
  "JSON.SET k $.rest 0 NX",
  "JSON.SET k $.o.q 2",
  'JSON.MERGE k $.o {"p":null}',
  "JSON.ARRPOP k $.list[1].x",
  "JSON.ARRAPPEND k $.list 1",
  "JSON.CLEAR k $.o",
  "JSON.SET k $.rest 100",
  "JSON.GET k",
].map((line) => line.split(" "));

test("commands on a document in chunks have the usual replies, wherever its first sixteenth ends", async () => {
  for (let padding = 0; padding < 16 * MEMBERS.length; padding += 16) {
    for (const client of [whole, chunked]) await client.call("JSON.SET", "k", "$", documentOf(padding));
    const expected = await whole.pipeline(COMMANDS);
    expect(expected.filter((reply) => reply.startsWith("-"))).toEqual([]);
    expect(await chunked.pipeline(COMMANDS), `padding ${padding}`).toEqual(expected);
  }
});

test("a path to the beginning of a document joins no chunks", async () => {
  await chunked.call("JSON.SET", "k", "$", documentOf(10_000));
  using join = spyOn(JoinedValue.prototype, "read");
  const commands = COMMANDS.filter(([name]) => /MGET|ARRLEN|NUMINCRBY|TOGGLE/.test(name!));
  for (const command of commands) await chunked.call(...command);
  expect(await chunked.call("JSON.GET", "k", "$.n")).toBe("$6\r\n[1235]");
  expect(join).not.toHaveBeenCalled();
  await chunked.call("JSON.STRLEN", "k", "$.padding");
  expect(join).toHaveBeenCalled();
});

test("the limit of a formatted reply depends on the whole document, also for a path to its beginning", async () => {
  const indent = " ".repeat(6 << 20);
  const document = `{"list":[1,2,3,4,5,6],"padding":"${"x".repeat(20 << 20)}"}`;
  await whole.pipeline([
    ["JSON.SET", "k", "$", document],
    ["JSON.SET", "k", "$.list[0]", "3"],
  ]);
  const reply = await whole.call("JSON.GET", "k", "INDENT", indent, "list");
  expect(reply.replaceAll(indent, "_")).toBe(`$${6 * indent.length + 13}\r\n[_3,_2,_3,_4,_5,_6]`);
});
