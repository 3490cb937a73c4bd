import { expect, test } from "bun:test";
import { memoryAccount } from "../../../test/support/memory-account.ts";
import { seededRandom } from "../../lib/prng.ts";
import { PausedReads } from "./paused-reads.ts";

test("abandoned reads soon make room for new ones", () => {
  let nowMs = 0;
  let released = 0;
  const reads = new PausedReads(
    { nowMs: () => nowMs, timer: () => ({ cancel() {} }) },
    seededRandom(1),
    memoryAccount(),
  );
  const snapshot = { resume: () => true, release: () => void released++ };
  const add = () => reads.add({ resumable: (function* () {})(), snapshot, user: undefined, heldBytes: 0 });
  for (let i = 0; i < 10; i++) add();
  nowMs = 4000;
  while (reads.makeRoom()) add();
  expect(released).toBe(0);
  nowMs = 6000;
  expect([reads.makeRoom(), released]).toEqual([true, 10]);
});
