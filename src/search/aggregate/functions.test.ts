import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../../test/support/seed.ts";
import { FUNCTIONS } from "./functions.ts";

const contains = FUNCTIONS.get("contains")!.run;

test("contains counts the occurrences that overlap too, byte by byte", () => {
  expect([contains("aaaaa", "aa"), contains("\xc3\xa9\xe9", "\xe9"), contains("a", "ab")]).toEqual([4, 1, 0]);
  expect(contains("\xe9".repeat(50), "\xe9".repeat(20))).toBe(31);
});

test("contains agrees with a comparison at each position", () => {
  const word = fc.string({ unit: fc.constantFrom("a", "ab", "aab"), maxLength: 8 });
  const agrees = fc.property(fc.array(fc.nat(2), { maxLength: 12 }), word, word, (choices, part, other) => {
    const text = choices.map((choice) => [part, part.slice(-2), other][choice]).join("");
    const places = Array.from({ length: text.length + 1 }, (_, at) => text.startsWith(part, at));
    expect(contains(text, part)).toBe(places.filter(Boolean).length);
  });
  fc.assert(agrees, { seed: testSeed("contains"), numRuns: 1000 });
});

test("contains takes linear time for a part that matches or almost matches everywhere", () => {
  const half = "a".repeat(32 * 1024);
  const before = process.cpuUsage();
  expect(contains(half.repeat(4), `${half}b${half}`)).toBe(0);
  expect(contains(half.repeat(32), half.repeat(16))).toBe(16 * half.length + 1);
  // Comparing the part at each position takes seconds.
  expect(process.cpuUsage(before).user).toBeLessThan(500_000);
});
