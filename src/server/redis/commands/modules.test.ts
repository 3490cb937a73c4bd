import { expect, test } from "bun:test";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";

const start = serverPerTest();

test("a node reports its modules", async () => {
  const names = ["ReJSON", "bf", "timeseries", "vectorset", "search"];
  const { port } = await start();
  using client = await RespClient.connect(port);
  const list = await client.call("MODULE", "LIST");
  expect<unknown>(list.match(/\w+(?=\r\n\$3\r\nver\r\n:80800\r)/g) ?? []).toEqual(names);
  expect(await client.call("HELLO")).toEndWith(`modules\r\n${list}`);
  const info = await client.call("INFO", "modules");
  expect<unknown>(info.match(/(?<=^module:name=)\w+(?=,ver=80800,)/gm) ?? []).toEqual(names);
});

test("an ACL rule may name the category of a module", async () => {
  using client = await RespClient.connect((await start()).port);
  expect(await client.call("ACL", "SETUSER", "app", "+@all", "-@search", "-@timeseries")).toBe("+OK");
  expect(await client.call("ACL", "SETUSER", "app", "-@graph")).toContain("Unknown command or category");
});

test.each([
  ["+@read", "JSON.GET BF.EXISTS"],
  ["+@write", "JSON.DEL BF.ADD"],
  ["+@json", "JSON.GET JSON.DEL"],
  ["+@all -@json", "BF.EXISTS BF.ADD"],
  ["+@bloom -@write", "BF.EXISTS"],
])("the rules %s allow %s", async (rules, allowed) => {
  using client = await RespClient.connect((await start()).port);
  expect(await client.call("ACL", "SETUSER", "app", "~*", ...rules.split(" "))).toBe("+OK");
  const names = ["JSON.GET", "JSON.DEL", "BF.EXISTS", "BF.ADD"];
  const replies = await client.pipeline(names.map((name) => ["ACL", "DRYRUN", "app", name, "k", "$"]));
  expect(names.filter((_, at) => replies[at] === "+OK").join(" ")).toBe(allowed);
});

test.each([
  ["ReJSON", "json", "json.set"],
  ["bf", "bloom cuckoo cms topk tdigest", "bf.add"],
  ["search", "search", "ft.search"],
])("the module %s has the commands of the categories %s", async (module, categories, command) => {
  using client = await RespClient.connect((await start()).port);
  const names = await client.call("COMMAND", "LIST", "FILTERBY", "MODULE", module);
  expect(names).toContain(command);
  const lists = await client.pipeline(categories.split(" ").map((category) => ["ACL", "CAT", category]));
  expect(lists.map((list) => list.replace(/^\*\d+/, "")).join("")).toBe(names.replace(/^\*\d+/, ""));
});
