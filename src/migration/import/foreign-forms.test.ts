/** Files in the forms that other programs write. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type PayloadPart, payloadOf } from "../../../test/support/server/rdb-payloads.ts";
import { testJob } from "../../../test/support/test-job.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { OPCODE } from "../../redis/rdb/file-header.ts";
import { RDB_TYPE } from "../../redis/rdb/value.ts";
import type { Item } from "../items.ts";
import { chunksOf } from "../values.ts";
import { IMPORT_FORMATS } from "./formats.ts";
import type { SourceOptions } from "./source.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-forms-"));
afterAll(() => rmSync(directory, { recursive: true }));

const NOW_MS = 1_000_000;

/** `keyspace`: the value of `--keyspace`. */
async function read(
  format: string,
  content: string | Uint8Array,
  options: SourceOptions = {},
  keyspace?: string,
) {
  const path = join(directory, "file");
  writeFileSync(path, content);
  const real = testJob();
  const clock = Object.assign(Object.create(real.env.clock), { wallMs: () => NOW_MS });
  const job = { ...real, keyspace, env: { ...real.env, clock } };
  const found: string[] = [];
  for await (const page of IMPORT_FORMATS.find(({ name }) => name === format)!.source(path, job, options))
    for (const item of page) found.push(await textOf(item));
  return { found, warnings: job.warnings };
}

/** A key as in `1/name string "Ada" for 60000`, with its keyspace and its milliseconds to live. */
async function textOf(item: Item): Promise<string> {
  if (item.kind === "refused" && item.omission !== undefined)
    return `${item.omission} ${fromUtf8(item.key!)}`;
  if (item.kind !== "key") return item.kind === "refused" ? `line ${item.line}: ${item.reason}` : item.kind;
  const { keyspace, key, value, expiresAtMs } = item;
  const chunks = value.type === "string" ? [] : await Array.fromAsync(chunksOf(value));
  const content = value.type === "string" ? value.bytes : chunks.flatMap(({ elements }): unknown => elements);
  const json = JSON.stringify(content, (_, part) =>
    part instanceof Uint8Array
      ? fromUtf8(part)
      : typeof part === "number" && !Number.isFinite(part)
        ? `${part}`
        : part,
  );
  const life = expiresAtMs === undefined ? "" : ` for ${expiresAtMs - NOW_MS}`;
  return `${keyspace ? `${keyspace}/` : ""}${fromUtf8(key)} ${chunks[0]?.type ?? "string"} ${json}${life}`;
}

const lines = (...records: object[]): string => records.map((record) => JSON.stringify(record)).join("\n");
const indented = (...records: object[]): string =>
  records.map((record) => `${JSON.stringify(record, null, 2)}\n`).join("");

describe("a database number", () => {
  const records = [0, 1].map((db) => ({ db, key: "k", value: `v${db}` }));
  const files = [
    ["jsonl", lines(...records)],
    ["json", '[{"Db":"0","key":"k","value":"v0"},{"Db":"db1","key":"k","value":"v1"}]'],
    ["csv", "DB,key,value\n0,k,v0\n1,k,v1\n"],
  ];

  test.each(files)("keeps the databases of a %s file apart", async (format, content) => {
    expect(await read(format, content)).toEqual({
      found: ['default/k string "v0"', '1/k string "v1"'],
      warnings: [],
    });
  });

  test.each(files)("lets --keyspace receive only one database of a %s file", async (format, content) => {
    expect((await read(format, content, {}, "1")).found).toEqual([
      'k string "v0"',
      expect.stringContaining("belongs to database 1, but --keyspace already receives database 0"),
    ]);
  });

  test("is the same in all records of a collection", async () => {
    const part = { db: 2, key: "k", type: "set", value: ["a"] };
    const first = { ...part, value: ["b"], more: true };
    expect((await read("jsonl", lines(first, part))).found).toEqual(['2/k set ["b","a"]']);
    await expect(read("jsonl", lines(first, { ...part, db: 3 }))).rejects.toThrow("is incomplete");
  });

  test.each<[string, string, SourceOptions]>([
    ["jsonl", '{"db":"mysql","key":"k","value":"v"}', {}],
    ["jsonl", '{"db":3,"key":"k","value":"v"}', { valueColumn: "value" }],
    ["csv", "database,key,value\n4711,k,v", {}],
    ["csv", "db,key,value\nmysql,k,v", {}],
    ["csv", "db,key,value\n3,k,v", { valueColumn: "value" }],
  ])("is not taken from the user's own data (%#)", async (format, content, options) => {
    expect(await read(format, content, options)).toEqual({
      found: ['k string "v"'],
      warnings: [expect.stringContaining("not imported")],
    });
  });
});

describe("the records of the gem redis-dump", () => {
  const hash = { db: 0, key: "h", ttl: 60, type: "hash", value: { a: "b" }, size: 2 };
  const string = { db: 3, key: "s", ttl: -1, type: "string", value: "x", size: 1 };

  test("keep their database and time to live", async () => {
    expect(await read("json", lines(hash, string, { ...string, db: 4, ttl: 0 }))).toEqual({
      found: ['default/h hash [["a","b"]] for 60000', '3/s string "x"', '4/s string "x" for 0'],
      warnings: [],
    });
  });

  test("are recognized in a file with one key, and with named columns", async () => {
    expect((await read("json", lines(string))).found).toEqual(['3/s string "x"']);
    expect((await read("jsonl", lines(string), { keyColumn: "key" })).found).toEqual(['3/s string "x"']);
  });

  test("cause a warning if they have replaced bytes, unlike other records", async () => {
    const value = "\ufffd";
    expect((await read("jsonl", lines({ ...string, value }, { key: "own", value }))).warnings).toEqual([
      expect.stringContaining('altered line 1, key "s": it contains U+FFFD'),
    ]);
  });

  test("are not confused with an object of keys that begins like them", async () => {
    expect((await read("json", lines({ db: 0, key: "a", ttl: 5 }))).found).toHaveLength(3);
  });

  test("are the only ones whose ttl needs no --ttl-column", async () => {
    expect(await read("jsonl", lines({ key: "k", value: "v", ttl: 60 }))).toEqual({
      found: ['k string "v"'],
      warnings: [expect.stringMatching(/^skipped line 1: the field "ttl" is not imported.*--ttl-column/)],
    });
  });
});

describe("the records of other tools that dump Redis", () => {
  const timeMs = Date.UTC(2030, 0, 1);
  const life = ` for ${timeMs - NOW_MS}`;
  const string = { key: "s", type: "string", value: "v" };

  test.each<[string, object]>([
    ["rdb", { db: 0, size: 8, encoding: "string", expiration: "2030-01-01T08:00:00.00+08:00" }],
    ["redis-rdb-cli", { db: 0, expiry: timeMs }],
    ["RIOT", { event: "scan", timestamp: 5, ttl: timeMs }],
  ])("keep the expiry time that %s writes, and report replaced bytes", async (_, more) => {
    const { found, warnings } = await read(
      "json",
      lines([
        { ...string, ...more },
        { ...string, ...more, value: "\ufffd" },
      ]),
    );
    expect(found[0]).toEndWith(`s string "v"${life}`);
    expect(warnings).toEqual([expect.stringMatching(/^altered .*U\+FFFD/)]);
  });

  test("may have the collections of RIOT", async () => {
    const records = [
      { key: "z", type: "zset", value: [{ value: "m", score: 1.5 }] },
      { key: "x", type: "stream", value: [{ stream: "x", id: "1-0", body: { f: "v" } }] },
      { key: "j", type: "ReJSON-RL", value: '{"a":[1]}' },
      { key: "other", type: "zset", value: [{ name: "m", points: 1 }] },
    ];
    expect(await read("json", lines(records.map((record) => ({ ...record, ttl: -1 }))))).toEqual({
      found: [
        'z zset [{"member":"m","score":1.5}]',
        expect.stringMatching(/^x stream .*"fields":\["f","v"\]/),
        `j json ${JSON.stringify(['{"a":[1]}'])}`,
        expect.stringContaining('expected the fields "value" and "score"'),
      ],
      warnings: [],
    });
  });

  test("point to the RDB file if the value has another field", async () => {
    const { found } = await read("jsonl", lines({ db: 0, key: "l", type: "list", values: ["a"] }));
    expect(found).toEqual([expect.stringContaining("import the RDB file")]);
  });

  test("cause an omission if the unit of their ttl is unknown", async () => {
    const { warnings } = await read("jsonl", lines({ ...string, ttl: -1 }, { ...string, ttl: 60 }));
    expect(warnings).toEqual([expect.stringMatching(/^skipped line 2: the field "ttl"/)]);
  });
});

describe("--ttl-column", () => {
  test("takes a time with a zone, or in milliseconds, but none that could be a time to live", async () => {
    const cells = [
      "2030-01-01 00:00:00Z",
      "2030-01-01T01:00:00+0100",
      "2029-12-31 19:00:00.000000-05",
      "1893456000000",
      "1893456000",
      "2030-01-01T00:00:00",
      "2030-13-01T00:00Z",
    ];
    const content = `key,value,until\n${cells.map((cell) => `k,v,${cell}\n`).join("")}`;
    expect((await read("csv", content, { ttlColumn: "until" })).found).toEqual([
      ...Array(4).fill(`k string "v" for ${Date.UTC(2030, 0, 1) - NOW_MS}`),
      ...Array(3).fill(expect.stringContaining("the time to live is")),
    ]);
  });

  test.each([true, false])(
    "causes an omission only if no record has the field (%#)",
    async (hasWholeRows) => {
      const options = { ttlColumn: "ttl", hasWholeRows };
      const record = { key: "k", value: "v" };
      expect((await read("jsonl", lines(record, { ...record, ttl: 5 }, record), options)).warnings).toEqual(
        [],
      );
      expect((await read("jsonl", lines(record), options)).warnings).toEqual([
        expect.stringMatching(/^altered: no record/),
      ]);
    },
  );
});

test.each([
  ["csv", "key,value,note,empty,\nk,v,text,,\n"],
  ["jsonl", '{"key":"k","value":"v","note":"text"}'],
])(
  "an unused column of a %s file is an omission, unless the user has chosen the value",
  async (format, content) => {
    expect((await read(format, content)).warnings).toEqual([expect.stringMatching(/^skipped .*"note"/)]);
    const { warnings } = await read(format, content, { valueColumn: "value" });
    expect(warnings).toEqual([expect.stringMatching(/^(?!skipped).*note/)]);
  },
);

test("KeyDB's deadlines are kept for the fields of a hash, and reported for other members", async () => {
  const expiring = (member: string, atMs: number): PayloadPart => [
    [OPCODE.property, "keydb-subexpire-key", member],
    [OPCODE.property, "keydb-subexpire-when", `${atMs}`],
  ];
  const body = payloadOf(
    [RDB_TYPE.hash, "tokens", 3, "t1", "a", "t2", "b", "t3", "c", expiring("t1", 4e12), expiring("t2", 5)],
    [RDB_TYPE.hash, "plain", 1, "t1", "a", OPCODE.property, "mvcc-tstamp", "1"],
    [RDB_TYPE.set, "set", 2, "a", "b", expiring("a", 4e12), expiring("b", 4e12)],
    OPCODE.end,
  ).subarray(0, -10);
  expect(
    (await read("rdb", Buffer.concat([Buffer.from("REDIS0009"), body, new Uint8Array(8)]))).found,
  ).toEqual([
    'default/tokens hash [["t1","a",4000000000000],["t2","b",5],["t3","c"]]',
    'default/plain hash [["t1","a"]]',
    'default/set set ["a","b"]',
    "altered set",
  ]);
});

describe("an object that describes keys", () => {
  const notice = expect.stringContaining("redis-dump");

  test.each([lines, indented])("is read as npm's redis-dump writes it (%#)", async (write) => {
    const dump = {
      u: { type: "hash", value: { a: "b" }, ttl: 60 },
      l: { type: "list", value: ["1", "2"] },
      z: { type: "zset", value: [[7, "12"]] },
    };
    expect(await read("json", write(dump))).toEqual({
      found: ['u hash [["a","b"]] for 60000', 'l list ["1","2"]', 'z zset [{"member":"12","score":7}]'],
      warnings: [notice, expect.stringMatching(/^altered .*cuts scores/)],
    });
  });

  test("is read as redis-dump-load writes it", async () => {
    const dump = {
      s: { expireat: 1002.5, ttl: 59.25, type: "string", value: "x" },
      z: { type: "zset", value: [["12", 7.5]], ttl: 1.25 },
    };
    expect(await read("json", lines(dump))).toEqual({
      found: ['s string "x" for 2500', 'z zset [{"member":"12","score":7.5}] for 1250'],
      warnings: [notice],
    });
  });

  test("may have the infinite scores that Python writes", async () => {
    const dump = '{"z":{"type":"zset","value":[["m",Infinity],["\\", Infinity]", -Infinity]]}}';
    expect((await read("json", dump)).found).toEqual([
      'z zset [{"member":"m","score":"Infinity"},{"member":"\\", Infinity]","score":"-Infinity"}]',
    ]);
  });

  test("names the keys in which the tool has replaced bytes", async () => {
    const dump = lines({
      text: { type: "string", value: "\\ufffd" },
      bin: { type: "string", value: "\ufffd\x04" },
      escaped: { type: "hash", value: { "?": "v" } },
      ...Object.fromEntries(
        Array.from({ length: 30 }, (_, at) => [`\ufffd${at}`, { type: "set", value: ["a"] }]),
      ),
    });
    const { found, warnings } = await read("json", dump.replace("?", "\\uFFFD"));
    expect([found.length, warnings.length]).toEqual([33, 33]);
    expect([...warnings.slice(1, 4), warnings.at(-1)]).toEqual(
      [/"bin": it contains U\+FFFD.*RDB/, /"escaped"/, /"\ufffd0"/, /"\ufffd29"/].map(expect.stringMatching),
    );
  });

  test("may have a type in capitals and a ttl as text, as a record may", async () => {
    const dump = { s: { type: "STRING", value: "x", ttl: "60" } };
    expect((await read("json", lines(dump))).found).toEqual(['s string "x" for 60000']);
  });

  test("loses only a later field that describes no key", async () => {
    const good = Array.from({ length: 100 }, (_, at) => [`k${at}`, { type: "set", value: ["a"] }]);
    const { found } = await read("json", lines({ ...Object.fromEntries(good), x: 1, y: good[0]![1] }));
    expect(found.slice(100)).toEqual([expect.stringMatching(/^line 1: expected/), 'y set ["a"]']);
  });

  test.each([
    [
      { a: { type: "string", value: "x" }, b: { type: "number", value: 1 } },
      [expect.stringMatching(/^cannot check/)],
    ],
    [{ a: { type: "string", value: "x", label: "A" } }, []],
  ])("is not confused with %j", async (object, warnings) => {
    const found = Object.entries(object).map(
      ([key, value]) => `${key} string ${JSON.stringify(lines(value))}`,
    );
    expect(await read("json", lines(object))).toEqual({ found, warnings });
  });
});

describe("a reply of etcd", () => {
  const header = { cluster_id: 1, member_id: 2, revision: 9, raft_term: 2 };
  const pair = { key: btoa("/a"), create_revision: 2, mod_revision: 3, version: 2, value: btoa("one") };

  test.each([
    ["json", lines({ header, kvs: [pair], count: 1 })],
    ["jsonl", lines({ header, kvs: [pair], count: 1 })],
    ["json", indented({ count: 1, header, kvs: [pair] })],
  ])("is decoded (%#)", async (format, content) => {
    expect(await read(format, content)).toEqual({ found: ['/a string "one"'], warnings: [] });
  });

  test("causes an omission for each thing that it lacks", async () => {
    const kvs = [{ ...pair, lease: 7 }, { key: btoa("b") }, { key: btoa("c"), lease: 7 }, { key: "!" }];
    expect(await read("json", lines({ header, kvs, more: true, count: 9 }))).toEqual({
      found: ['/a string "one"', 'b string ""', 'c string ""', expect.stringContaining("base64")],
      warnings: [/^skipped.*--limit/, /^altered.*lease/].map(expect.stringMatching),
    });
  });

  test("causes an omission if no key has a value", async () => {
    const { warnings } = await read("json", lines({ header, kvs: [{ key: pair.key }] }));
    expect(warnings).toEqual([expect.stringMatching(/^altered.*--keys-only/)]);
  });

  test("is decoded if it was reduced to a single record", async () => {
    expect((await read("json", indented(pair))).found).toEqual(['/a string "one"']);
  });

  test("is refused if its keys precede its header", async () => {
    await expect(read("json", lines({ count: 1, kvs: [pair], header }))).rejects.toThrow("jq .kvs");
  });

  test("is refused if it has no keys", async () => {
    await expect(read("json", lines({ header }))).rejects.toThrow("a reply of etcd without keys");
  });

  test.each([
    ["json", indented([pair, pair])],
    ["json", indented(pair, pair)],
    ["jsonl", lines(pair, pair)],
  ])("is decoded after it was taken apart (%#)", async (format, content) => {
    expect(await read(format, content)).toEqual({
      found: Array(2).fill('/a string "one"'),
      warnings: [expect.stringContaining("decodes")],
    });
  });

  test.each<[string, string, SourceOptions]>([
    ["/a", "one", {}],
    ["/app/key", "true", {}],
    [pair.key, "one", {}],
    [pair.key, pair.value, { valueColumn: "value" }],
  ])("keeps %s and %s, which the user has decoded or selected", async (key, value, options) => {
    const { found, warnings } = await read("jsonl", lines({ ...pair, key, value }), options);
    expect(found).toEqual([`${key} string "${value}"`]);
    expect(warnings).toContainEqual(expect.stringContaining("base64"));
  });
});

describe("indented records that follow one another", () => {
  const first = { key: "a", value: "}\n{" };
  const second = { key: "b", type: "list", value: [{ x: 1 }] };
  const both = ['a string "}\\n{"', 'b list ["{\\"x\\":1}"]'];

  test.each(["json", "jsonl"])("are read from a %s file", async (format) => {
    const content = indented(first, { value: 1 }, second).replaceAll("\n", "\r\n");
    expect((await read(format, content)).found).toEqual([
      both[0]!,
      expect.stringMatching(/^line 5: the record has no field "key"/),
      both[1]!,
    ]);
    expect((await read(format, lines(first) + lines(second))).found).toEqual(both);
  });

  test("may be one record, rows, or longer than a block of the file", async () => {
    expect((await read("jsonl", indented(first))).found).toEqual([both[0]!]);
    expect((await read("json", indented({ id: 1 }, { id: 2 }), { keyColumn: "id" })).found).toEqual([
      '1 hash [["id","1"]]',
      '2 hash [["id","2"]]',
    ]);
    const padded = indented(first, second).replaceAll('"key"', `${" ".repeat(300_000)}"key"`);
    expect((await read("json", padded)).found).toEqual(both);
  });

  test("must be complete", async () => {
    await expect(read("json", indented(first, second).slice(0, -3))).rejects.toThrow("line 5: the file ends");
  });

  test("are explained if they follow records of one line", async () => {
    const { found } = await read("jsonl", `${lines(first)}\n${indented(second)}`);
    expect(found[1]).toMatch(/^line 2: .* on one line/);
  });
});

test("a damaged first line of the gem's output costs only that line", async () => {
  const record = { db: 0, key: "k", ttl: -1, type: "string", value: "v", size: 1 };
  const { found } = await read("jsonl", `${lines(record).slice(0, -15)}\n${lines(record)}\n`);
  expect(found).toEqual([expect.stringMatching(/^line 1: /), 'default/k string "v"']);
});
