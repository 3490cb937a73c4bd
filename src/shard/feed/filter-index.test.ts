import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../../test/support/seed.ts";
import { FilterIndex } from "./filter-index.ts";

const seed = testSeed(import.meta.file);
const text = fc
  .tuple(fc.constantFrom("", "a".repeat(255)), fc.stringMatching(/^[ab\0]{0,3}$/))
  .map((parts) => parts.join(""));

test("finds exactly the filters that match a key and were not deleted", () => {
  const filter = fc.record({ text, isPrefix: fc.boolean(), isDeleted: fc.boolean() });
  fc.assert(
    fc.property(fc.array(filter, { size: "medium" }), text, (filters, key) => {
      const index = new FilterIndex<number>();
      const added = filters.map(({ text, isPrefix }, n) =>
        index.add({ key: Buffer.from(text), isPrefix }, n),
      );
      for (const [n, { isDeleted }] of filters.entries()) if (isDeleted) index.delete(added[n]!);
      const expected = filters.flatMap(({ text, isPrefix, isDeleted }, n) =>
        !isDeleted && (isPrefix ? key.startsWith(text) : key === text) ? [n] : [],
      );
      const found: number[] = [];
      expect(index.match(Buffer.from(key), (n) => found.push(n))).toBe(expected.length > 0);
      expect(found.sort((a, b) => a - b)).toEqual(expected);
    }),
    { seed },
  );
});
