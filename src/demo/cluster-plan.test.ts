import { expect, test } from "bun:test";
import { faultOfSettings, ownLimits } from "../node/machine-sizes.ts";
import { memoryFlags } from "./cluster-plan.ts";

const MACHINE = { openFilesMax: 1024, memoryBytes: 6 * 2 ** 30 };

test("the launcher divides the machine among its nodes, unless the user has set their memory", () => {
  expect(memoryFlags({ memory: {} }, 3, MACHINE.memoryBytes)).toEqual(["--memory-mib", "2048"]);
  expect(memoryFlags({ memory: { memoryMib: 600 } }, 3, MACHINE.memoryBytes)).toEqual([]);
});

test("every block cache that fits the machine fits the launcher's share", () => {
  for (const blockCacheMib of [1, 512, 513, 1536]) {
    const memoryMib = Number(memoryFlags({ memory: { blockCacheMib } }, 3, MACHINE.memoryBytes)[1]);
    expect(faultOfSettings(ownLimits(MACHINE, { memoryMib }), { blockCacheMib })).toBeUndefined();
  }
});
