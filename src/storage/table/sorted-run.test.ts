import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { seededRandom } from "../../lib/prng.ts";
import { containsKey, endsBefore, type KeyRange } from "../key-range.ts";
import { SortedRun } from "./sorted-run.ts";
import type { Table } from "./table.ts";

test("the table of a key is the one that contains it, whatever the bounds share", () => {
  const random = seededRandom(testSeed("sorted-run"));
  for (let round = 0; round < 300; round++) {
    const prefix = new Uint8Array(random.below(6)).fill(7);
    // Few different bytes and lengths around four, so that many keys have the same four bytes behind the
    // prefix.
    const key = (): Uint8Array =>
      Buffer.concat([
        prefix,
        Uint8Array.from({ length: random.below(7) }, () => [0, 1, 255][random.below(3)]!),
      ]);
    const bounds = Array.from({ length: 2 + random.below(20) }, key).sort(Buffer.compare);
    const ranges: KeyRange[] = [];
    for (let i = 0; i + 1 < bounds.length; i += 2) {
      const [smallestKey, largestKey] = [bounds[i]!, bounds[i + 1]!];
      const differ = Buffer.compare(smallestKey, largestKey) < 0;
      const last = ranges.at(-1);
      if (last !== undefined && !endsBefore(last, smallestKey)) continue;
      ranges.push({ smallestKey, largestKey, largestKeyIncluded: !differ || random.below(3) > 0 });
    }
    const run = new SortedRun(
      1,
      ranges.map((meta) => ({ meta }) as Table),
    );
    const others = [new Uint8Array(0), Uint8Array.of(0), Uint8Array.of(7), Uint8Array.of(255, 255)];
    for (const sought of [...bounds, ...others, ...Array.from({ length: 20 }, key)]) {
      const first = ranges.findIndex((range) => !endsBefore(range, sought));
      expect(run.firstNotBelow(sought)).toBe(first === -1 ? ranges.length : first);
      expect(run.tableOf(sought)?.meta as KeyRange | undefined).toBe(
        ranges.find((range) => containsKey(range, sought)),
      );
    }
  }
});
