import { expect, test } from "bun:test";
import { memoryCheck } from "./memory-guard.ts";

test("garbage is collected near the limit, and again only after the process has grown", () => {
  let resident = 0;
  const collectedAt: number[] = [];
  const check = memoryCheck(
    1000,
    () => resident,
    () => collectedAt.push(resident),
  );
  for (resident of [100, 590, 700, 700, 740, 760, 300, 660]) check();
  expect(collectedAt).toEqual([700, 760, 660]);
});
