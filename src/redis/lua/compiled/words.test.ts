import { expect, test } from "bun:test";
import { slotOf } from "../../../../protocol/slots.ts";
import { bytesOfName } from "../../../lib/bytes.ts";
import { Words } from "./words.ts";

test("texts that compete for a place keep their own bytes and slots", () => {
  const words = new Words();
  const texts = ["a:same-ending", "b:same-ending", "\xff:same-ending", "", "k".repeat(257)];
  for (const text of [...texts, ...texts]) {
    const bytes = bytesOfName(text);
    const word = words.of(text);
    expect([word.name, word.bytes, word.slot]).toEqual([text, bytes, slotOf(bytes)]);
  }
  expect(texts.map((text) => words.nameOf(bytesOfName(text)))).toEqual(texts);
});

test("a short text is converted once, and a long one is not kept", () => {
  const words = new Words();
  const [short, long] = ["k".repeat(256), "k".repeat(257)];
  expect(words.of(short).bytes).toBe(words.of(short).bytes);
  expect(words.of(long).bytes).not.toBe(words.of(long).bytes);
});
