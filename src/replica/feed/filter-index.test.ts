import { expect, test } from "bun:test";
import fc from "fast-check";
import { keyspaceId } from "../../../protocol/ids.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { FilterIndex } from "./filter-index.ts";

const seed = testSeed(import.meta.file);
const text = fc
  .tuple(fc.constantFrom("", "a".repeat(255)), fc.stringMatching(/^[ab\0]{0,3}$/))
  .map((parts) => parts.join(""));
const keyspace = fc.constantFrom(undefined, keyspaceId(1));

test("finds exactly the filters that match a key and were not deleted", () => {
  const filter = fc.record({ text, isPrefix: fc.boolean(), isDeleted: fc.boolean(), keyspace });
  fc.assert(
    fc.property(fc.array(filter, { size: "medium" }), keyspace, text, (filters, written, key) => {
      const index = new FilterIndex<number>();
      const added = filters.map(({ text, isPrefix, keyspace }, n) =>
        index.add(keyspace, { key: Buffer.from(text), isPrefix }, n),
      );
      for (const [n, { isDeleted }] of filters.entries()) if (isDeleted) index.delete(added[n]!);
      const expected = filters.flatMap(({ text, isPrefix, isDeleted, keyspace }, n) =>
        !isDeleted && keyspace === written && (isPrefix ? key.startsWith(text) : key === text) ? [n] : [],
      );
      const found: number[] = [];
      expect(index.match(written, Buffer.from(key), (n) => found.push(n))).toBe(expected.length > 0);
      expect(found.sort((a, b) => a - b)).toEqual(expected);
    }),
    { seed },
  );
});

test("a write does not visit the filters of another keyspace, or of a shorter key", () => {
  const index = new FilterIndex<undefined>();
  let visits = 0;
  for (const [keyspace, isPrefix] of [
    [keyspaceId(1), true],
    [undefined, false],
  ] as const) {
    const indexed = index.add(keyspace, { key: Buffer.from("job"), isPrefix }, undefined);
    Object.defineProperty(indexed, "keyspace", { get: () => ++visits });
  }
  expect([index.match(undefined, Buffer.from("job:1")), visits]).toEqual([false, 0]);
});
