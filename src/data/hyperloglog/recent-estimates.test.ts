import { expect, test } from "bun:test";
import { denseOf, emptySketch, REGISTERS } from "./format.ts";
import { estimateOf } from "./recent-estimates.ts";

test("an estimate follows a sketch that is changed in place", () => {
  const key = Uint8Array.of(1);
  const sketch = denseOf(new Uint8Array(REGISTERS), emptySketch());
  const counts = [0, 0, 4, 4, 0].map((lastByte) => {
    sketch[sketch.length - 1] = lastByte;
    return estimateOf(key, sketch);
  });
  expect(counts).toEqual([0n, 0n, 1n, 1n, 0n]);
});
