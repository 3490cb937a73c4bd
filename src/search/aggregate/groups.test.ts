import { expect, test } from "bun:test";
import { seededRandom } from "../../lib/prng.ts";
import { Groups } from "./groups.ts";
import { COUNT } from "./reducers.ts";
import type { Grouping } from "./steps.ts";

test("a row finds its group among thousands, whether that came early or late", () => {
  const grouping: Grouping = { kind: "group", properties: ["n"], reducers: new Map([["count", COUNT]]) };
  const groups = new Groups(grouping, seededRandom(1));
  const numbers = Array.from({ length: 5000 }, (_, n) => n);
  for (const n of [...numbers, ...numbers]) groups.add(new Map([["n", n]]), () => {});
  expect(groups.count).toBe(numbers.length);
  expect(numbers.map((n) => groups.export(n))).toEqual(numbers.map((n) => [n, 2]));
});
