import { expect, test } from "bun:test";
import { type OrderedRead, ReadOrder } from "./read-order.ts";

const GET = { kind: "get", key: Uint8Array.of(1), consistency: "linearizable" } as const;

test("a response that overtakes an earlier read of its group is dropped, and its read is repeated afterwards", () => {
  const repeated: number[] = [];
  const order = new ReadOrder(({ position }: OrderedRead) => repeated.push(position));
  const [first, second, other] = [order.add(GET, 0, 1), order.add(GET, 1, 1), order.add(GET, 2, 2)];
  expect([other, second, first].map((read) => order.accepts(read))).toEqual([true, false, true]);
  expect(repeated).toEqual([]);
  order.remove(first);
  expect(repeated).toEqual([1]);
  expect(order.accepts(second)).toBe(true);
});
