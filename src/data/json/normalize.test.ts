import { expect, test } from "bun:test";
import fc from "fast-check";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { UNMETERED } from "../work-meter.ts";
import { formatJson } from "./format.ts";
import { normalizeJson } from "./normalize.ts";
import { JsonError } from "./text.ts";

const normalized = (text: string): string => fromUtf8(normalizeJson(utf8(text)));
const nested = (depth: number): string => `${"[".repeat(depth)}1${"]".repeat(depth)}`;

test.each([
  [' {\t"b" : 1 ,\r\n"2":[ ], "a.b":{ } } ', '{"b":1,"2":[],"a.b":{}}'],
  ['{"a":1,"b":{"c":1,"c":2},"\\u0061":[3]}', '{"a":[3],"b":{"c":2}}'],
  ['{"":1,"__proto__":2,"":3}', '{"":3,"__proto__":2}'],
  // These names have the same hash.
  ['{"costarring":1,"liquid":2}', '{"costarring":1,"liquid":2}'],
  ['"\\u00e9\\u20AC\\uD83D\\ude00\\/\\u0022\\u005c"', '"é€😀/\\"\\\\"'],
  ['"\\u0000\\u001F\\u000a\\b\\f\\r\\t\\u007f\\u2028"', '"\\u0000\\u001f\\n\\b\\f\\r\\t\x7f\u2028"'],
  ['"\ufeff"', '"\ufeff"'],
  ["[9007199254740993,-9223372036854775808,18446744073709551615]", undefined],
  ["[18446744073709551616,-9223372036854775809]", "[1.8446744073709552e19,-9.223372036854776e18]"],
  ["[0,-0,0.0,-0.0,0e5,1.0,1.50,1.00,1E2]", "[0,-0.0,0.0,-0.0,0.0,1.0,1.5,1.0,100.0]"],
  ["[1e15,1e16,0.00001,0.000001,0.0000123]", "[1000000000000000.0,1e16,0.00001,1e-6,0.0000123]"],
  ["[1.7976931348623157e+308,4.9e-324,1e-400]", "[1.7976931348623157e308,5e-324,0.0]"],
  [`0.1${"0".repeat(1000)}1`, "0.1"],
  [nested(127), undefined],
])("text %# is stored as Redis prints it", (text, expected) => {
  expect(normalized(text)).toBe(expected ?? text);
});

test.each([
  ["", "EOF while parsing a value at line 1 column 0"],
  ["\ufeff{}", "expected value at line 1 column 1"],
  ['{"a":1,\n "b" 2}', "expected `:` at line 2 column 6"],
  ['{"a":1,}', "trailing comma at line 1 column 8"],
  ["{a:1}", "key must be a string at line 1 column 2"],
  ["[1 2]", "expected `,` or `]` at line 1 column 4"],
  ["[1", "EOF while parsing a list at line 1 column 2"],
  ["truex", "trailing characters at line 1 column 5"],
  ["nan", "expected ident at line 1 column 2"],
  ["01", "invalid number at line 1 column 2"],
  ["1e400", "number out of range at line 1 column 5"],
  ['"a\nb"', "control character (\\u0000-\\u001F) found while parsing a string at line 2 column 0"],
  ['"\\x"', "invalid escape at line 1 column 3"],
  ['"\\ud83d"', "unexpected end of hex escape at line 1 column 8"],
  ['"\\ud83d\\u0041"', "lone leading surrogate in hex escape at line 1 column 13"],
  ['"\\ude00"', "lone leading surrogate in hex escape at line 1 column 7"],
  [nested(128), "recursion limit exceeded at line 1 column 128"],
])("text %# is refused", (text, message) => {
  expect(() => normalized(text)).toThrow(new JsonError(message));
});

test.each([[[0x80]], [[0xc0, 0xaf]], [[0xed, 0xa0, 0xbd]], [[0xe2, 0x82]]])(
  "the bytes %p are not UTF-8",
  (bytes) => {
    expect(() => normalizeJson(Uint8Array.of(0x22, ...bytes, 0x22))).toThrow(
      "Couldn't parse as UTF-8 string",
    );
  },
);

test("a repeated name is found among many members", () => {
  const members = Array.from({ length: 100 }, (_, i) => `"m${i}":${i}`);
  for (const i of [0, 23, 24, 99])
    expect(normalized(`{${members},"m${i}":true}`)).toBe(`{${members.with(i, `"m${i}":true`)}}`);
});

test("a number has one text, however it is written", () => {
  const digits = fc.stringMatching(/^[0-9]{1,18}$/).map((text) => text.replace(/[1-4]/g, "0"));
  fc.assert(
    fc.property(fc.constantFrom("", "-"), digits, digits, (sign, whole, fraction) => {
      const text = `${sign}${BigInt(whole)}.${fraction}`;
      expect(normalized(text)).toBe(normalized(`${text}e0`));
      expect(Number(normalized(text))).toBe(Number(text));
    }),
    { numRuns: 2000 },
  );
});

test("damaged text is accepted exactly if JSON.parse accepts it, and keeps its meaning", () => {
  const piece = fc.constantFrom(
    "",
    ...'{}[]",:\\ \n-+.eE0 1u/tfn\0é',
    "\\u00",
    "\\ud83d",
    "\\udc00",
    "null",
    "e999",
  );
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat(2), piece), { maxLength: 3 });
  let accepted = 0;
  fc.assert(
    fc.property(fc.json({ maxDepth: 3, stringUnit: "binary" }), damage, (json, changes) => {
      const characters = [...json];
      for (const [at, length, added] of changes)
        characters.splice(at % (characters.length + 1), length, added);
      const text = characters.join("");
      let expected: unknown;
      let isRepresentable = true;
      try {
        expected = JSON.parse(text);
        // JSON.parse also accepts lone surrogates and infinite numbers, even in a member that it drops.
        for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g)) {
          const value = JSON.parse(token);
          isRepresentable &&= typeof value === "string" ? value.isWellFormed() : Number.isFinite(value);
        }
      } catch {
        isRepresentable = false;
      }
      if (!isRepresentable) return void expect(() => normalized(text)).toThrow(JsonError);
      accepted++;
      expect(JSON.parse(normalized(text))).toEqual(expected);
      expect(normalized(normalized(text))).toBe(normalized(text));
    }),
    { numRuns: 3000 },
  );
  expect(accepted).toBeGreaterThan(300);
});

test("formatted text equals that of JSON.stringify", () => {
  const layout = { indent: utf8("\t"), newline: utf8("\n"), space: utf8(" ") };
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 4 }), (value) => {
      const formatted = formatJson(utf8(JSON.stringify(value)), layout, UNMETERED);
      expect(fromUtf8(formatted)).toBe(JSON.stringify(value, undefined, "\t"));
    }),
    { numRuns: 300 },
  );
});
