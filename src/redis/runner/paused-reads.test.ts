import { expect, test } from "bun:test";
import { memoryAccount } from "../../../test/support/memory-account.ts";
import { seededRandom } from "../../lib/prng.ts";
import { STALL_MS_MAX } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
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

test("a large sort that an abandoned transaction has crowded out succeeds at the next attempt", () => {
  const MIB = 1024 * 1024;
  const account = memoryAccount(100 * MIB);
  const reads = new PausedReads({ nowMs: () => 0, timer: () => ({ cancel() {} }) }, seededRandom(1), account);
  const abandoned = account.open({
    movedBytes: 0,
    queuedBytes: 0,
    awaitsClient: true,
    disconnect: () => abandoned.close(),
  });
  abandoned.add(USE.transactions, 90 * MIB);
  for (let nowMs = 0; nowMs <= STALL_MS_MAX; nowMs += 100) account.sweep(nowMs);

  expect(() => reads.admit(MIB)).not.toThrow();
  expect(() => reads.admit(20 * MIB)).toThrow(`clients hold ${90 * MIB} bytes`);
  account.sweep(STALL_MS_MAX);
  expect(() => reads.admit(20 * MIB)).not.toThrow();
});
