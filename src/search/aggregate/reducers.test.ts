import { expect, test } from "bun:test";
import { seededRandom } from "../../lib/prng.ts";
import { Words } from "../words.ts";
import { parseReducer } from "./reducers.ts";
import type { Value } from "./values.ts";

const random = seededRandom(1);

/** Reduces each part alone, as a leader does, and merges the states. */
function reduce(text: string, parts: readonly (readonly Value[])[]): Value {
  const [name, ...args] = text.split(" ");
  const reducer = parseReducer(name!, new Words(args, name!), () => "x");
  const merged = reducer.create();
  for (const part of parts) {
    const state = reducer.create();
    for (const value of part) reducer.add(state, new Map([["x", value]]), () => {}, random);
    reducer.merge(merged, reducer.export(state), random);
  }
  return reducer.result(merged);
}

test.each([
  ["SUM", Number.NaN],
  ["AVG", Number.NaN],
  ["MIN", Number.POSITIVE_INFINITY],
  ["MAX", Number.NEGATIVE_INFINITY],
  ["QUANTILE 0.5", Number.NaN],
  ["STDDEV", 0],
])("%s of no numbers is %d", (text, result) => {
  expect(reduce(text, [["word"], [null]])).toBe(result);
});

test("STDDEV and QUANTILE take the items of lists, and TOLIST keeps null", () => {
  expect(reduce("STDDEV", [[["1", "x", "3"]], [5]])).toBe(2);
  expect(reduce("QUANTILE 0.5 100", [[["1", "x", "3"]], [5]])).toBe(3);
  expect(reduce("TOLIST", [[null, "a"], [null]])).toEqual([null, "a"]);
});

test("a merged STDDEV keeps small differences between large numbers", () => {
  const parts = [[2, 4, 4], [], [4], [5, 5, 7, 9]].map((part) => part.map((number) => 1e9 + number));
  expect(reduce("STDDEV", parts)).toBeCloseTo(Math.sqrt(32 / 7), 5);
});

test("a merged RANDOM_SAMPLE has each value with the same probability", () => {
  const parts = [[0], [1, 2, 3, 4, 5, 6], [7, 8], [9, 10, 11]];
  const counts: number[] = Array(12).fill(0);
  for (let round = 0; round < 6000; round++)
    for (const value of new Set(reduce("RANDOM_SAMPLE 2", parts) as number[])) counts[value]!++;
  for (const count of counts) expect(count).toBeWithin(880, 1120);
});
