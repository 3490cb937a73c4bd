import { expect, test } from "bun:test";
import { fstatSync } from "node:fs";
import { eventually } from "../../test/support/eventually.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { LineOutput } from "./line-output.ts";

/** A reader that takes up to `room` bytes. */
function reader({ isJournal = false } = {}) {
  const it = { room: Number.POSITIVE_INFINITY, text: "", isGone: false };
  const { dev, ino } = fstatSync(2, { bigint: true });
  const inherited = process.env.JOURNAL_STREAM;
  process.env.JOURNAL_STREAM = isJournal ? `${dev}:${ino}` : "";
  const output = new LineOutput(2, () => (bytes, from) => {
    if (it.isGone) throw new Error("EPIPE");
    const taken = Math.min(it.room, bytes.length - from);
    it.room -= taken;
    it.text += fromUtf8(bytes.subarray(from, from + taken));
    return taken;
  });
  if (inherited === undefined) delete process.env.JOURNAL_STREAM;
  else process.env.JOURNAL_STREAM = inherited;
  return { it, output };
}

test("lines wait for a slow reader, and none is torn", async () => {
  const { it, output } = reader();
  it.room = 5;
  output.write("first\n");
  output.write("second\n");
  expect(it.text).toBe("first");
  it.room = Number.POSITIVE_INFINITY;
  await eventually("the rest is written", () => it.text === "first\nsecond\n");
});

test("without a reader, lines are dropped and counted", async () => {
  const { it, output } = reader();
  it.room = 0;
  const line = `${"x".repeat(1023)}\n`;
  for (let n = 0; n < 1000; n++) output.write(line);
  it.room = Number.POSITIVE_INFINITY;
  await eventually("the reader gets the lines that waited", () => it.text.includes("lines="));
  const kept = it.text.split(line).length - 1;
  expect(kept).toBe(256);
  expect(it.text).toEndWith(
    ` warn lines were dropped here, because nothing read them lines=${1000 - kept}\n`,
  );
  output.write("next\n");
  expect(it.text).toEndWith("\nnext\n");
});

test("lines that found no reader are counted when there is one again", () => {
  const { it, output } = reader();
  it.isGone = true;
  output.write("a\n");
  output.write("b\n");
  it.isGone = false;
  output.write("c\n");
  expect(it.text).toMatch(/^\S+ warn lines were dropped here, because nothing read them lines=2\nc\n$/);
});

test("the journal gets the count of dropped lines as a warning", () => {
  const { it, output } = reader({ isJournal: true });
  it.isGone = true;
  output.write("a\n", "error");
  it.isGone = false;
  output.write("b\n", "info");
  expect(it.text).toMatch(/^<4>\S+ warn lines were dropped .* lines=1\n<6>b\n$/);
});
