import { expect, test } from "bun:test";
import { areNear } from "./nearness.ts";

test("pauses while it tries many choices of positions", () => {
  const common = Array.from({ length: 100 }, (_, position) => position);
  const job = areNear([...Array<number[]>(100).fill(common), [9000]], { slop: 0, isOrdered: false });
  let [pauses, step] = [0, job.next()];
  for (; !step.done; step = job.next()) pauses++;
  expect(step.value).toBe(false);
  expect(pauses).toBeGreaterThan(100);
});
