import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { bytesOfDraft, draftOf, indented, isChanged, unindented, withEscapesToggled } from "./draft.ts";

const TRICKY = String.raw`{"id":12345678901234567890,"id":1.0E+2,"2":-0,"1":"\u00e9\/ \",: {[\\","é":[[],{}]}`;

test("JSON is indented with each token as it is stored", () => {
  expect(draftOf(utf8(TRICKY)).text).toBe(String.raw`{
  "id": 12345678901234567890,
  "id": 1.0E+2,
  "2": -0,
  "1": "\u00e9\/ \",: {[\\",
  "é": [
    [],
    {}
  ]
}`);
});

test.each([
  TRICKY,
  '{"a": 1, "b": [2, 3]}',
  '{"a":1}\r\n',
  ' { "a" :1,\t"b":2}',
  '{\r\n    "a": 1\r\n}',
  '{"a":"\u2028"}',
  '\ufeff{"a":1}',
  '{"a":1,}',
  "",
])("%j stays byte for byte in every view", (text) => {
  const opened = draftOf(utf8(text));
  const plain = unindented(opened);
  const escaped = opened.hasEscapes ? opened : withEscapesToggled(opened);
  for (const draft of [opened, plain, indented(plain) ?? plain, escaped])
    expect([fromUtf8(bytesOfDraft(draft)), isChanged(draft)]).toEqual([text, false]);
});

test.each([TRICKY, '{"id": 1, "b": [2, 3]}\n'])("an edit of %j changes only what was typed", (text) => {
  const draft = draftOf(utf8(text));
  const edited = { ...draft, text: draft.text.replace('"id"', '"an id"') };
  expect([fromUtf8(bytesOfDraft(edited)), isChanged(edited)]).toEqual([
    text.replace('"id"', '"an id"'),
    true,
  ]);
});

test("invalid JSON is saved only after the formatting is turned off", () => {
  const draft = { ...draftOf(utf8("[1]")), text: "[\n  1,\n" };
  expect(() => bytesOfDraft(draft)).toThrow("not valid JSON");
  expect(fromUtf8(bytesOfDraft(unindented(draft)))).toBe("[\n  1,\n");
});

test("deeply nested JSON is not indented", () => {
  expect(draftOf(utf8("[".repeat(1000) + "]".repeat(1000))).json).toBeUndefined();
});

test.each(["\\xffq\\xf", "\\xff\\q", "\\xffq\\"])(
  "the malformed %s is a change, but has no bytes",
  (text) => {
    const draft = { ...draftOf(Uint8Array.of(0xff, 0x71)), text };
    expect(isChanged(draft)).toBe(true);
    expect(() => bytesOfDraft(draft)).toThrow("escape");
  },
);
