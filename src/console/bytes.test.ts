import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../test/support/seed.ts";
import { utf8 } from "../lib/bytes.ts";
import {
  base64Of,
  bytesOf,
  bytesOfText,
  editableLine,
  editableText,
  lineOf,
  lineWithPasted,
  parseLine,
  parseWords,
  previewOf,
} from "./bytes.ts";

const anyBytes = fc.oneof(
  fc.uint8Array(),
  fc.string({ unit: "binary" }).map(utf8),
  fc.string({ unit: fc.constantFrom(..."a\"'\\ \n\r\tx0\ufeff\ufffd\u200dö", "\r\n") }).map(utf8),
);

test("any bytes come back from a line, a text area and base64", () => {
  fc.assert(
    fc.property(anyBytes, (bytes) => {
      const line = lineOf(bytes);
      const editable = editableText(bytes);
      // Browsers remove line breaks from a line, and carriage returns from a text area.
      expect(line).not.toMatch(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u);
      expect(editable.text).not.toContain("\r");
      expect(parseLine(line)).toEqual(bytes);
      expect(parseLine(editableLine(bytes), editableLine(bytes))).toEqual(bytes);
      expect(bytesOfText(editable)).toEqual(bytes);
      expect(bytesOf({ base64: base64Of(bytes) })).toEqual(bytes);
    }),
    { seed: testSeed(import.meta.file), numRuns: 1000 },
  );
});

test("ordinary text needs no quotes, and a preview ends between characters", () => {
  expect(lineOf(utf8('{"name": "Zoë"} C:\\dir'))).toBe('{"name": "Zoë"} C:\\dir');
  expect(previewOf(utf8(`a${"ö".repeat(200)}`))).toBe(`a${"ö".repeat(99)}…`);
  for (const text of ['"quoted"', '"a" b', '"', "👩‍💻"])
    expect([lineOf(utf8(text)), parseLine(text)]).toEqual([text, utf8(text)]);
});

test("a text with CRLF is edited without escapes, and keeps its line ends", () => {
  const editable = editableText(utf8("a\r\nb"));
  expect(editable).toMatchObject({ text: "a\nb", hasEscapes: false });
  expect(bytesOfText({ ...editable, text: "a\\n\nc" })).toEqual(utf8("a\\n\r\nc"));
});

test("pasted line breaks are kept", () => {
  expect(parseLine(lineWithPasted("x ", '{\n"a\\b"\n}', "").join(""))).toEqual(utf8('x {\n"a\\b"\n}'));
  expect(parseLine(lineWithPasted('"\\xff', "a\nb", '"').join(""))).toEqual(Uint8Array.of(0xff, 97, 10, 98));
});

test.each([
  ['"\\xff\\xf"', "two hexadecimal digits"],
  ['"\\xff\\q"', "unknown escape \\q"],
  ['"\\xfe"a', "after the closing quote"],
  ['"\\xfe"a"', "after the closing quote"],
  ['"\\xfe', "closing quote is missing"],
  ['"\\xfe\\"', "closing quote is missing"],
])("the typo in %s is refused", (line, cause) => {
  expect(() => parseLine(line)).toThrow(cause);
  expect(() => parseLine(line, '"\\xff"')).toThrow(cause);
  expect(() => parseWords(`a ${line}`)).toThrow();
});

test("an edit in quotes ignores spaces around them, and may be replaced by plain text", () => {
  expect(parseLine(' "\\xfe" ', '"\\xff"')).toEqual(Uint8Array.of(0xfe));
  expect(parseLine('{"a":"\\n"}', '""')).toEqual(utf8('{"a":"\\n"}'));
  for (const line of ["\\xfe", 'a"b"']) expect(() => parseLine(line, '"\\xff"')).toThrow("opening quote");
  expect(lineWithPasted('"a', "\n", '" ', '""').join("")).toBe('"a\\n" ');
});

test.each([
  ["", "", "a\nb!"],
  ["", " end", "a\nb! end"],
  ['"x\\ny"', "", "x\nya\nb!"],
  ["", '"x\\ny"', "a\nb!x\ny"],
])("typing after lines were pasted between %j and %j continues them", (before, after, stored) => {
  expect(parseLine(lineWithPasted(before, "a\nb", after).join("!"))).toEqual(utf8(stored));
});

test("a path is not taken for a byte escape", () => {
  expect(parseLine("C:\\xampp", '""')).toEqual(utf8("C:\\xampp"));
  expect(parseLine('"C:\\xampp\\php.exe" -v')).toEqual(utf8('"C:\\xampp\\php.exe" -v'));
});
