/** `import` of whole rows as hashes, and `--key-prefix`. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { cli } from "../support/cli.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4, flags: ["--step-mib", "17"] });
const directory = mkdtempSync(join(tmpdir(), "flotilla-rows-"));
afterAll(() => rmSync(directory, { recursive: true }));

const BY_ID = ["--key-column", "id"];
let imports = 0;

/**
 * Imports a file under a new prefix, unless `options` name one. `stored` has the prefix's keys without it,
 * and a hash as `field=value`.
 */
async function load(name: string, content: string | Uint8Array, ...options: string[]) {
  const path = join(directory, name);
  writeFileSync(path, content);
  if (!options.includes("--key-prefix")) options.push("--key-prefix", `${++imports}:`);
  const prefix = options[options.indexOf("--key-prefix") + 1]!;
  const { code, output, errors } = await cli(cluster().addresses(), "--json", "import", path, ...options);
  const client = await cluster().connect();
  const stored: Record<string, string | string[] | undefined> = {};
  for (const key of await client.command<string[]>(["KEYS", `${prefix}*`])) {
    const isHash = (await client.command(["TYPE", key])) === "hash";
    const fields = isHash ? await client.command<string[]>(["HKEYS", key]) : [];
    stored[key.slice(prefix.length)] = isHash
      ? await Array.fromAsync(
          fields,
          async (field) => `${field}=${await client.command(["HGET", key, field])}`,
        )
      : await client.getText(key);
  }
  const result = JSON.parse(output || "{}");
  return { code, errors: errors + (result.error?.message ?? ""), stored, result };
}

test.each<[string, string | Uint8Array]>([
  ["clean.csv", "id,name,city\n007,Zoë,\n8,Bob,Rome\n"],
  [
    "sheet.csv",
    Buffer.from("id;;;\r\n\r\nid;name;city;\r\n007;Zoë;;\r\nid;name;city;\r\n8;Bob;Rome\r\n;;;", "latin1"),
  ],
  ["array.json", '[{"id":"007","name":"Zoë","city":""},\n{"id":8,"name":"Bob","city":"Rome","zip":null}]'],
  [
    "lines.jsonl",
    '\ufeff{"id":"007","name":"Zoë","city":""}\r\n\r\n{"id":8,"name":"Al","name":"Bob","city":"Rome"}',
  ],
])("each row of %s becomes a hash", async (name, content) => {
  const { code, stored } = await load(
    name,
    content,
    ...BY_ID,
    ...(name === "sheet.csv" ? ["--encoding", "latin1"] : []),
  );
  expect([code, stored]).toEqual([
    0,
    { "007": ["id=007", "name=Zoë", "city="], 8: ["id=8", "name=Bob", "city=Rome"] },
  ]);
});

test("the fields of a JSON row keep their text, and have no special meaning", async () => {
  const row = '{"key":"a","type":"list","keyspace":1,"more":true,"2":1.50,"value":{"b": [1e400, null]}}';
  const { stored, result } = await load("nested.jsonl", `${row}\n{"library":"x"}`, "--whole-rows");
  expect(stored).toEqual({
    a: ["key=a", "type=list", "keyspace=1", "more=true", "2=1.50", 'value={"b":[1e400,null]}'],
  });
  expect(result.problems).toMatchObject([{ line: 2, reason: expect.stringContaining('no field "key"') }]);
});

test.each([
  ["value.csv", "id,value,unit\na,1,kg\n"],
  ["value.json", '[{"id":"b"},{"id":"a","value":1,"unit":"kg"}]'],
])("%s has a column value, so only --whole-rows makes hashes", async (name, content) => {
  expect((await load(name, content, ...BY_ID)).stored).toEqual({ a: "1" });
  expect((await load(name, content, ...BY_ID, "--whole-rows")).stored.a).toEqual([
    "id=a",
    "value=1",
    "unit=kg",
  ]);
});

test("a field value far behind the first JSON rows ends the import", async () => {
  const rows = `{"id":1,"text":"${"x".repeat(10_000)}"}\n`.repeat(500);
  const { code, errors } = await load("late.jsonl", `${rows}{"id":2,"value":3}`, ...BY_ID, "--dry-run");
  expect([code, errors]).toEqual([1, expect.stringMatching(/line 501: .*--whole-rows/)]);
});

test("rows that do not fit are listed, and the others imported", async () => {
  const csv = await load("bad.csv", ",id,name\n0,a,Ada\n1,b\n2,,Bob\n3,c,Cy,Rome\n", ...BY_ID);
  expect([csv.code, csv.stored, csv.result.skipped]).toEqual([1, { a: ["id=a", "name=Ada"] }, 4]);
  expect(csv.errors).toContain("line 2: column 1 has no name");
  const long = [
    `"${"x".repeat(VALUE_BYTES_MAX + 1)}"`,
    `[${"1,".repeat(VALUE_BYTES_MAX)}1]`,
    `[1${" ".repeat(VALUE_BYTES_MAX)}1]`,
  ];
  const lines = ["{", "[]", '{"id":null}', '{"id":""}', ...long.map((text) => `{"id":"b","text":${text}}`)];
  const json = await load("bad.jsonl", [...lines, '{"id":"a"}'].join("\n"), ...BY_ID);
  expect([json.code, json.stored, json.result.skipped]).toEqual([1, { a: ["id=a"] }, lines.length]);
});

test.each([
  ["twice.csv", "id,name,name\n1,a,b\n", BY_ID, 1, 'two columns have the name "name"'],
  ["unnamed.csv", "id,name\n1,a\n", [], 1, "Each row then becomes a hash"],
  ["comment.json", '// users\n[{"key":"1"}]', ["--whole-rows"], 1, "the file must begin with [ or {"],
  ["ttl.csv", "key,value\n1,a\n", ["--ttl-column", "ttl"], 1, 'the header has no column "ttl"'],
  ["both.csv", "key,a\n1,a\n", ["--whole-rows", "--value-column", "a"], 2, "cannot be combined"],
  ["dump.rdb", "", ["--whole-rows"], 2, "needs a CSV or JSON file"],
])("%s is refused", async (name, content, options, code, message) => {
  const found = await load(name, content, ...options);
  expect([found.code, found.errors, found.stored]).toEqual([code, expect.stringContaining(message), {}]);
});

test.each([
  ["ttl.csv", "id,TTL\na,3.6E+03\nb,\nc,-1\nd,0\ne,1900000000\n"],
  [
    "ttl.jsonl",
    [3600, null, -1, 0, 19e8].map((ttl, at) => JSON.stringify({ id: "abcde"[at], ttl })).join("\n"),
  ],
])("a column of %s becomes the time to live", async (name, content) => {
  const { result } = await load(name, content, ...BY_ID, "--ttl-column", "ttl", "--key-prefix", name);
  const client = await cluster().connect();
  const seconds = await Promise.all([..."abc"].map((key) => client.command<number>(["TTL", name + key])));
  expect([result.skipped, Math.ceil(seconds[0]! / 3600), ...seconds.slice(1)]).toEqual([2, 1, -1, -1]);
});

test("a repeated key is reported with both lines", async () => {
  const { code, errors, stored, result } = await load("again.csv", "key,value\n1,a\n1,b\n");
  expect([code, stored, result.repeated]).toEqual([1, { 1: "a" }, 1]);
  expect(errors).toContain("line 3 repeats the key of line 2");
});

test("a dry run shows the prefixed keys, and only --replace replaces a whole hash", async () => {
  const options = [...BY_ID, "--key-prefix", "user:"];
  const dry = await load("first.csv", "id,name\n1,Ada\n", ...options, "--dry-run");
  expect([dry.stored, dry.result.sample]).toMatchObject([{}, [{ key: "user:1", type: "hash" }]]);
  await load("first.csv", "id,name\n1,Ada\n", ...options);
  expect((await load("next.csv", "id,city\n1,Rome\n", ...options)).stored).toEqual({
    1: ["id=1", "name=Ada"],
  });
  expect((await load("next.csv", "id,city\n1,Rome\n", ...options, "--replace")).stored).toEqual({
    1: ["id=1", "city=Rome"],
  });
});

test("the prefix applies to a collection of several records, and to an RDB file", async () => {
  const parts =
    '{"key":"h","type":"hash","value":{"a":1},"more":true}\n{"key":"h","type":"hash","value":{"b":2}}';
  expect((await load("parts.jsonl", parts, "--key-prefix", "old:")).stored).toEqual({ h: ["a=1", "b=2"] });
  const path = join(directory, "old.rdb");
  await cli(cluster().addresses(), "export", path, "--prefix", "old:");
  expect((await load("copy.rdb", await Bun.file(path).bytes())).stored).toEqual({ "old:h": ["a=1", "b=2"] });
});
