import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { formatId, parseId } from "./id.ts";

test("an id prints as it was parsed, on both sides of the largest safe integer", () => {
  const halves = [0n, 9n, 10n, 1_700_000_000_000n, 2n ** 64n - 1n];
  for (let half = 2n ** 53n - 12n; half <= 2n ** 53n + 1n; half++) halves.push(half);
  for (const text of halves.flatMap((ms) => halves.map((sequence) => `${ms}-${sequence}`)))
    expect(formatId(parseId(utf8(text))!)).toBe(text);
});
