import { expect, test } from "bun:test";
import {
  checkCursor,
  compareEntries,
  entryOf,
  type TestEntry,
} from "../../../test/support/sorted-entries.ts";
import { seededRandom } from "../../lib/prng.ts";
import { Block, BlockCursor } from "./block.ts";
import { BlockBuilder } from "./block-builder.ts";

/**
 * Keys that share prefixes of all lengths, and end within or just behind them, some with several versions.
 */
function similarEntries(seed: number, count: number, valueBytesMax: number): TestEntry[] {
  const random = seededRandom(seed);
  const prefix = new Uint8Array(random.below(6)).fill(7);
  const entries = Array.from({ length: count }, (_, i) => ({
    key: Buffer.concat([
      prefix,
      Uint8Array.from({ length: random.below(9) }, () => [0, 1, 255][random.below(3)]!),
    ]),
    sequence: i + 1,
    value: new Uint8Array(random.below(valueBytesMax)),
  }));
  return entries.sort(compareEntries);
}

test("a block that is searched repeatedly finds each key among similar ones", () => {
  for (const valueBytesMax of [1, 150]) {
    for (let seed = 1; seed <= 12; seed++) {
      const entries = similarEntries(seed, 60, valueBytesMax);
      const builder = new BlockBuilder(seed % 2 === 0 ? 16 : 3);
      for (const entry of entries) builder.add(entryOf(entry));
      const block = new Block(builder.finish().slice());
      const cursor = new BlockCursor();
      cursor.reset(block);
      checkCursor(cursor, entries);
      expect(block.samples).toBeDefined();
    }
  }
});
