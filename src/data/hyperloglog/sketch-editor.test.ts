import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { seededRandom } from "../../lib/prng.ts";
import { emptySketch, isDense, mergeRanks, REGISTERS } from "./format.ts";
import { SketchEditor } from "./sketch-editor.ts";

test("small splices reproduce each change except the conversion to dense, and the borrowed bytes stay", () => {
  const random = seededRandom(testSeed("sketch editor"));
  const expected = new Uint8Array(REGISTERS);
  let sketch = emptySketch();
  let rewrites = 0;
  for (let i = 0; i < 4000; i++) {
    const register = i % 2 === 0 ? random.below(REGISTERS) : REGISTERS - 1 - random.below(400);
    const rank = 1 + random.below(isDense(sketch) ? 51 : 2);
    let replica = Buffer.from(sketch);
    const editor = new SketchEditor(sketch);
    expect(editor.raise(register, rank)).toBe(rank > expected[register]!);
    expected[register] = Math.max(rank, expected[register]!);
    expect(replica.equals(sketch)).toBe(true);
    sketch = editor.bytes;
    if (editor.splices === undefined) rewrites++;
    for (const { offset, length, bytes } of editor.splices ?? []) {
      expect(bytes.length).toBeLessThanOrEqual(5);
      replica = Buffer.concat([replica.subarray(0, offset), bytes, replica.subarray(offset + length)]);
    }
    expect(replica.equals(sketch)).toBe(editor.splices !== undefined);
  }
  const ranks = new Uint8Array(REGISTERS);
  mergeRanks(ranks, sketch);
  expect([ranks, rewrites]).toEqual([expected, 1]);
});

test("one editor gives the same bytes as a new editor for each change", () => {
  const random = seededRandom(testSeed("one sketch editor"));
  for (const [registers, count] of [
    [40, 60],
    [600, 900],
    [REGISTERS, 2500],
  ] as const) {
    const raises = Array.from(
      { length: count },
      () => [random.below(registers), 1 + random.below(2)] as const,
    );
    for (const order of [raises, raises.toSorted(([a], [b]) => a - b)]) {
      const editor = new SketchEditor(emptySketch());
      let expected = emptySketch();
      for (const [register, rank] of order) {
        const fresh = new SketchEditor(expected);
        expect(editor.raise(register, rank)).toBe(fresh.raise(register, rank));
        expected = fresh.bytes;
      }
      expect(editor.bytes).toEqual(expected);
    }
  }
});

test("a rank that no sparse run can hold makes the sketch dense", () => {
  const editor = new SketchEditor(emptySketch());
  editor.raise(7, 32);
  expect(isDense(editor.bytes)).toBe(false);
  editor.raise(8, 33);
  const ranks = new Uint8Array(REGISTERS);
  mergeRanks(ranks, editor.bytes);
  expect([...ranks.subarray(6, 10)]).toEqual([0, 32, 33, 0]);
});
