import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { rounds } from "../../../test/support/rounds.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { testJob } from "../../../test/support/test-job.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { Refusal } from "../items.ts";
import { JobError } from "../job.ts";
import { chunksOf } from "../values.ts";
import { IMPORT_FORMATS } from "./formats.ts";
import type { SourceOptions } from "./source.ts";

const seed = testSeed("text-sources");
const directory = mkdtempSync(join(tmpdir(), "flotilla-text-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** Each key with its value, each refusal as `line: reason`, and the warnings. */
async function read(format: string, content: string | Uint8Array, options: SourceOptions = {}) {
  const path = join(directory, "file");
  writeFileSync(path, content);
  const job = testJob();
  const found: unknown[] = [];
  const asText = (_: string, value: unknown) => (value instanceof Uint8Array ? fromUtf8(value) : value);
  for await (const batch of IMPORT_FORMATS.find(({ name }) => name === format)!.source(path, job, options)) {
    for (const item of batch) {
      if (item.kind === "refused") found.push(`${item.line}: ${item.reason}`);
      if (item.kind !== "key") continue;
      const { key, value } = item;
      try {
        const elements =
          value.type === "string"
            ? value.bytes
            : (await Array.fromAsync(chunksOf(value))).flatMap((chunk): readonly unknown[] => chunk.elements);
        found.push(JSON.parse(JSON.stringify([key, elements], asText)));
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        found.push(`${item.line}: ${error.message}`);
      }
    }
  }
  return { found, warnings: job.warnings };
}

const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");
const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");

describe("CSV", () => {
  const clean = 'key,value\n007,café\nb,"1,5"\n';
  test.each<[string, string | Uint8Array]>([
    ["a byte order mark and CRLF", `\ufeff${clean.replaceAll("\n", "\r\n")}`],
    ["CR, and no last line ending", clean.trim().replaceAll("\n", "\r")],
    ["UTF-16 with tabs", utf16("\ufeffkey\tvalue\r\n007\tcafé\r\nb\t1,5\r\n")],
    ["big-endian UTF-16 without a mark", utf16(clean).swap16()],
    ["Windows-1252", latin1(clean)],
    ["semicolons, a title and empty rows", 'Prices, "final\n;\nVALUE;Key;\ncafé;007;\n;;\n\n1,5;b;\n'],
    ["spaces after the commas", 'key, value\n007, café\nb, "1,5"\n'],
    ["a repeated header", 'key,value\n007,café\n\ufeffkey,value\nb,"1,5"\n'],
  ])("with %s", async (_, content) => {
    expect((await read("csv", content)).found).toEqual([
      ["007", "café"],
      ["b", "1,5"],
    ]);
  });

  test("guesses and unused columns are reported", async () => {
    const options = { keyColumn: "id", valueColumn: "price" };
    expect(await read("csv", latin1("ID,note,price\na ,,5 \x80\n"), options)).toEqual({
      found: [["a ", "5 €"]],
      warnings: [/^cannot check line 2: .*Windows-1252/, /not imported: note$/, /^line 2: .* space/].map(
        expect.stringMatching,
      ),
    });
    expect((await read("csv", latin1("key,value\na,\xe4\n"), { encoding: "windows-1251" })).found).toEqual([
      ["a", "д"],
    ]);
  });

  test("rows that do not fit the header are refused with their line", async () => {
    const { found } = await read(
      "csv",
      'Title\r\nkey,value\r\na,"1\r\n2"\r\nb,1,5\r\nTotal\r\n,x\r\nc,5" disk\r\n',
    );
    expect(found).toEqual([
      ["a", "1\r\n2"],
      ...[/^5: the row has 3 cells/, /^6: the row has 1 of/, /^7: the key is empty/].map(
        expect.stringMatching,
      ),
      ["c", '5" disk'],
    ]);
  });

  test("a last row of totals is imported with a notice", async () => {
    expect(await read("csv", "key,value\na,1\nTotal,\n,\n")).toEqual({
      found: [
        ["a", "1"],
        ["Total", ""],
      ],
      warnings: [expect.stringMatching(/^line 3: .*row of totals.*"Total"/)],
    });
    expect((await read("csv", "key,value\ntotal,1\na,2\n")).warnings).toEqual([]);
  });

  test("a row of very many delimiters does not become as many cells", async () => {
    const { found } = await read("csv", `key,value\na,1${",".repeat(100_000)}x\nb,2${",".repeat(16_000)}\n`);
    expect(found).toEqual([expect.stringMatching(/^2: the row has 16386 cells/), ["b", "2"]]);
  });

  test.each([
    ["key,value", ","],
    ["key,value", ',""'],
    ["key ; value", " ; "],
  ])("a row below %j may end with any number of %j", async (header, empty) => {
    const [delimiter, tail] = [header.includes(";") ? ";" : ",", empty.repeat(17_000)];
    const { found } = await read("csv", `${header}\na${delimiter}1${tail}\n${tail}\nb${delimiter}2\n`);
    expect(found).toEqual([
      ["a", "1"],
      ["b", "2"],
    ]);
  });

  test("random cells keep their text", async () => {
    const cell = fc.oneof(
      fc.string({ unit: "binary" }),
      fc.string({ unit: fc.constantFrom(...'",;\t \r\na') }),
    );
    const rows = fc.array(
      fc.tuple(
        cell.map((key) => `k${key}`),
        cell,
      ),
    );
    const property = fc.asyncProperty(rows, fc.constantFrom(...",;\t|"), async (pairs, delimiter) => {
      const lines = pairs.map((pair) =>
        pair.map((text) => `"${text.replaceAll('"', '""')}"`).join(delimiter),
      );
      expect((await read("csv", [`key${delimiter}value`, ...lines].join("\r\n"))).found).toEqual(pairs);
    });
    await fc.assert(property, { seed });
  });
});

describe("JSON", () => {
  const values = {
    big: "12345678901234567890",
    price: "1.50",
    object: '{"2":1e400,"1":[-0,"a b"]}',
    none: "null",
  };
  const records = Object.entries(values).map(
    ([key, value]) => `{"Key": "${key}", "value": ${value.replace(":", " : ")}}`,
  );
  const fields = Object.entries(values).map(([key, value]) => `"${key}": ${value.replace(",", ",\n ")}`);
  test.each<[string, string, string | Uint8Array]>([
    ["lines", "jsonl", records.join("\r\n\r\n")],
    ["lines in a .json file", "json", utf16(`\ufeff${records.join("\n")}`)],
    ["an array", "json", `[\n${records.join(",\n")}\n]\n`],
    ["an object", "json", `\ufeff{${fields.join(",")}}`],
  ])("%s: numbers and the order of fields stay", async (_, format, content) => {
    expect(await read(format, content)).toEqual({
      found: Object.entries(values),
      warnings: [expect.stringContaining("--omit-nulls")],
    });
  });

  test("collections take objects, pairs and any value as an element", async () => {
    const lines = [
      '{"key":1.0,"type":"list","value":[1.0,[2],{"base64":"YQ=="}]}',
      '{"key":"h","type":"HASH","value":{"2":1.0,"base64":{}}}',
      '{"key":"z","type":"zset","value":[[1.0,2.50]]}',
    ];
    expect((await read("jsonl", lines.join("\n"))).found).toEqual([
      ["1.0", ["1.0", "[2]", "a"]],
      [
        "h",
        [
          ["2", "1.0"],
          ["base64", "{}"],
        ],
      ],
      ["z", [{ member: "1.0", score: 2.5 }]],
    ]);
  });

  test("with other field names, a type is the user's own data", async () => {
    expect(
      await read("json", '[{"id":7,"type":"list","name":"Ada"}]', { keyColumn: "id", valueColumn: "name" }),
    ).toEqual({
      found: [["7", "Ada"]],
      warnings: ['line 1: the field "type" is not imported'],
    });
  });

  test("one object is a map of keys, with a warning if it looks like records", async () => {
    const users = '[{"id":"u1","name":"Ada"}]';
    await expect(
      read("json", `{"users":${users}}`, { keyColumn: "id", valueColumn: "name" }),
    ).rejects.toThrow("--key-column and --value-column need --whole-rows");
    expect(await read("json", '{"Key":"greeting","value":"hello"}')).toEqual({
      found: [
        ["Key", "greeting"],
        ["value", "hello"],
      ],
      warnings: [expect.stringContaining("as one record")],
    });
    expect((await read("json", '{"key":"a","other":"b"}')).warnings).toEqual([]);
  });

  test("a null is stored as text with one notice, or left out", async () => {
    const lines = [
      '{"key":"h","type":"hash","value":{"a":null,"b":"null"}}',
      '{"key":"l","type":"list","value":[null,[null]]}',
      '{"key":"s","value":null}',
    ].join("\n");
    expect(await read("jsonl", lines)).toEqual({
      found: JSON.parse('[["h",[["a","null"],["b","null"]]],["l",["null","[null]"]],["s","null"]]'),
      warnings: [expect.stringMatching(/^line 1: a null is stored/)],
    });
    expect(await read("jsonl", lines, { omitsNulls: true })).toEqual({
      found: [
        ["h", [["b", "null"]]],
        ["l", ["[null]"]],
      ],
      warnings: [],
    });
    expect((await read("json", '{"a":null,"b":1}', { omitsNulls: true })).found).toEqual([["b", "1"]]);
  });

  test("--omit-nulls leaves out a collection that is null, or has only nulls", async () => {
    const values = [
      ["hash", null],
      ["hash", { a: null }],
      ["set", [null]],
      ["list", [null, "a"]],
    ];
    const lines = values.map(([type, value], key) => JSON.stringify({ key, type, value })).join("\n");
    expect(await read("jsonl", lines, { omitsNulls: true })).toEqual({ found: [["3", ["a"]]], warnings: [] });
  });

  test("--omit-nulls leaves out a stream entry that has only nulls, and keeps the others", async () => {
    const line = '{"key":"x","type":"stream","value":[["1-1",{"a":null}],["2-1",{"a":"1"}]]}';
    const { found } = await read("jsonl", line, { omitsNulls: true });
    expect(found).toEqual([["x", [expect.objectContaining({ fields: ["a", "1"] })]]]);
  });

  test.each([{}, { valueColumn: "a" }])("a key that is an object causes one notice (%j)", async (options) => {
    const lines = ['{"base64":"YQ=="}', '{"$oid":"65"}', "[1]"].map((id) => `{"_id":${id},"a":1}`);
    expect((await read("jsonl", lines.join("\n"), { keyColumn: "_id", ...options })).warnings).toEqual([
      expect.stringMatching(/^line 2: the key is a JSON object.*"\$oid"/),
    ]);
  });

  test.each<[string, string | undefined, number]>([
    ['{"users":[{"id":1},\n7]}', "id", 0],
    ['{"errors":[],"meta":{"a":[{}]},"users": [ {"id":1},\n7]}', "id", 1],
    ['{"users":[{"id":1},\n7],"orders":[{"id":2}]}', "id", 1],
    ['{"1":{"id":1},\n"2":7}', undefined, 0],
    ['{"ada":{"id":1},\n"2":7}', "id", 0],
  ])("the rows of %j become hashes", async (content, keyColumn, notices) => {
    const { found, warnings } = await read("json", content, { hasWholeRows: true, keyColumn });
    expect(found).toEqual([["1", [["id", "1"]]], "2: expected an object, but found 7"]);
    expect(warnings).toHaveLength(notices);
  });

  const oversized = `[${"[],".repeat(VALUE_BYTES_MAX / 3 + 1)}[]]`;
  const next = '{"key":"b","value":"1"}';
  test.each([
    ["jsonl", `{"key":"a","value":${oversized}}\n${next}`, "the value has more than"],
    ["jsonl", `{"key":"a","value":{"f":${oversized}},"type":"hash"}\n${next}`, "an element has more than"],
    ["json", `[${oversized},${next}]`, "expected an object"],
    ["json", `{"a":${oversized},"b":1}`, "the value has more than"],
  ])("an oversized record is refused without being parsed (%#)", async (format, content, reason) => {
    using parse = spyOn(JSON, "parse");
    expect((await read(format, content)).found).toEqual([
      expect.stringContaining(`1: ${reason}`),
      ["b", "1"],
    ]);
    expect(Math.max(...parse.mock.calls.map(([text]) => text.length))).toBeLessThan(1000);
  });

  test("a long record is imported if its values are not too long", async () => {
    const half = "x".repeat(VALUE_BYTES_MAX / 2);
    const lines = [
      `{"key":"padded","value":[1,${" ".repeat(VALUE_BYTES_MAX)}2],"unused":${oversized}}`,
      `{"key":"list","value":[1.0,"${half}","${half}"],"type":"list"}`,
    ];
    expect((await read("jsonl", lines.join("\n"))).found).toEqual([
      ["padded", "[1,2]"],
      ["list", ["1.0", half, half]],
    ]);
  });

  const padding = " ".repeat(VALUE_BYTES_MAX / 32);
  const padded = Array.from({ length: 33 }, (_, at) => `"f${at}":[1.0${padding}]`).join();
  const pairs = Array.from({ length: 33 }, (_, at) => [`f${at}`, "[1.0]"]);
  test.each<[string, string, SourceOptions, unknown]>([
    ["row", `{"x":1,${padded},"key":"a","x":null}`, { hasWholeRows: true }, [...pairs, ["key", "a"]]],
    ["hash", `{"key":"a","value":{${padded}},"type":"hash"}`, {}, pairs],
    ["string with unused fields", `{${padded},"key":"a","value":1.0}`, {}, "1.0"],
  ])("a long %s is parsed in parts, each at most twice", async (_, content, options, value) => {
    using parse = spyOn(JSON, "parse");
    expect((await read("jsonl", content, options)).found).toEqual([["a", value]]);
    const lengths = parse.mock.calls.map(([text]) => text.length);
    expect(Math.max(...lengths)).toBeLessThan(VALUE_BYTES_MAX / 4);
    expect(lengths.reduce((sum, length) => sum + length)).toBeLessThan(2 * content.length);
  });

  test("a row with too many fields is refused", async () => {
    const { found } = await read("jsonl", `{${'"":0,'.repeat(1_250_000)}"key":1}`, { hasWholeRows: true });
    expect(found).toEqual(["1: the row has more than 1250000 fields, which is the limit"]);
  });

  test.each(['"x":tru}', "x:1}", '"x":1]', '"x":"'])(
    "a long row that ends with %s is refused",
    async (end) => {
      const { found } = await read("jsonl", `{"key":"a",${padded},${end}`, { hasWholeRows: true });
      expect(found).toEqual([expect.stringMatching(/^1: /)]);
    },
  );

  test("a bad record is refused with its line, and the next one is read", async () => {
    const bad = [
      "{",
      "7",
      '{"key":"a"}',
      '{"key":"\\ud800","value":1}',
      '{"key":1,"value":{"base64":"!"}}',
      '{"key":1,"KEY":2,"value":1}',
      '{"key":1,"value":1,"type":"toString"}',
      '{"key":1,"value":1,"expiresAtMs":1.5}',
    ];
    expect((await read("jsonl", [...bad, '{"key":"a","value":"b"}'].join("\n"))).found).toEqual([
      ...bad.map((_, at) => expect.stringMatching(new RegExp(`^${at + 1}: `))),
      ["a", "b"],
    ]);
  });

  test("random values survive the borders between the blocks of a file", async () => {
    const samples = fc.sample(fc.tuple(fc.string({ unit: "binary" }), fc.json({ stringUnit: "binary" })), {
      seed,
      numRuns: rounds(1000, 3000),
    });
    const pairs = samples.map(([key, json]) => [key, `[${json},"${"€".repeat(100)}"]`]);
    const pretty = pairs.map(([key, json]) => JSON.stringify({ key, value: JSON.parse(json!) }, null, 1));
    expect((await read("json", `[${pretty.join(",")}]`)).found).toEqual(pairs);
  });
});

test.each<[string, string | Uint8Array, string]>([
  [
    "csv",
    "id;name\n1;Ada\n",
    'line 1: found no header with the columns "key" and "value"; this line has ["id","name"]',
  ],
  ["csv", 'key,value\na,1\nb,"2\nc,3\n', "line 3: a quoted cell does not end"],
  ["csv", 'key,value\na,1\nb,"2\nc,"3"\n', "line 3: a quoted cell does not end"],
  ["csv", latin1("key,value\na,caf\xc3\xa9\nb,caf\xe9\n"), "line 3: the line is not valid UTF-8"],
  ["csv", utf16("key,value\na,\ud800\n"), "line 2: the text is not valid utf-16le"],
  ["csv", Bun.gzipSync("key,value\n"), "compressed with gzip"],
  ["jsonl", "\n", "the file is empty"],
  [
    "jsonl",
    '{"format":"flotilla-export","version":1}\n{"key":"a","value":""}\n',
    "line 2: the export is incomplete",
  ],
  ["jsonl", '{"format":"flotilla-export","version":99}\n', "another version"],
  ["jsonl", '{"format":"flotilla-export","version":"1"}\n', "its version as text"],
  [
    "jsonl",
    '{"key":"a","type":"set","value":[1],"more":true}\n{"key":"b","value":[1]}',
    "line 2: the collection of line 1 is incomplete",
  ],
  ["json", '{\n"a": 1,\n"b": "x', "line 3: the file ends"],
  ["json", '{\n"a": 1,\n"b" 2}', "line 3: JSON Parse error"],
  ["json", '{\n"a": 1}\n\nx', "line 4: text follows"],
])("a broken %s file ends the import (%#)", async (format, content, message) => {
  const failure = await read(format, content).catch((error) => error);
  expect(failure).toBeInstanceOf(JobError);
  expect(failure.message).toContain(message);
});
