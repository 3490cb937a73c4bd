import { expect, test } from "bun:test";
import type { DiskLoad } from "../../../protocol/client/status-messages.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { IDLE_DISK } from "../../../test/support/idle-disk.ts";
import { checkDiskLimits } from "../../health/disk-limits.ts";
import { DurationHistogram } from "../../lib/duration-histogram.ts";
import { DiskLoadMonitor } from "./disk-load-monitor.ts";

const TICK_MS = 50;

/** What happens in each tick. */
interface Load {
  readonly inFlight?: number;
  readonly fetchMs?: number;
  readonly blockedMs?: number;
  readonly heldMs?: number;
  readonly unsupportedReads?: number;
}

/** The status after loads that last the given number of seconds each. */
function after(...phases: readonly (readonly [seconds: number, load: Load])[]): DiskLoad {
  const [fetches, blockingReads] = [new DurationHistogram(), new DurationHistogram()];
  const reads = { inFlight: 0, queued: 0, unsupportedReads: 0, fetches, blockingReads };
  const pacer = { heldMs: 0 };
  let nowMs = 5000;
  const monitor = new DiskLoadMonitor(reads, pacer, nowMs);
  for (const [seconds, load] of phases) {
    for (let tick = 0; tick < (seconds * 1000) / TICK_MS; tick++) {
      reads.inFlight = load.inFlight ?? 0;
      reads.unsupportedReads += load.unsupportedReads ?? 0;
      pacer.heldMs += load.heldMs ?? 0;
      if (load.fetchMs) fetches.record(load.fetchMs * 1000);
      if (load.blockedMs) blockingReads.record(load.blockedMs * 1000);
      nowMs += TICK_MS;
      monitor.tick(nowMs);
    }
  }
  return monitor.status(nowMs);
}

function advice(diskLoad: DiskLoad): string[] {
  const status = { id: "n1", storage: { diskLoad } } as NodeStatus;
  return Array.from(checkDiskLimits(status), ({ cause, remedy }) => `${cause}. ${remedy}`);
}

test("the figures cover only the last minute", () => {
  const old = [100, { inFlight: 100, fetchMs: 40, blockedMs: 50, heldMs: 50 }] as const;
  expect(after(old, [30, {}], [30, { inFlight: 9, fetchMs: 1, blockedMs: 5, heldMs: 25 }])).toEqual({
    ...IDLE_DISK,
    readsInFlight: 9,
    readMs: 3,
    busyShare: 0.5,
    blockedShare: 0.05,
    heldShare: 0.25,
  });
  expect(after(old, [60, {}])).toEqual(IDLE_DISK);
});

test.each<[string, Load, RegExp]>([
  ["many reads in flight", { inFlight: 128 }, /limits reads.* 100% .*more memory/],
  ["blocking reads", { blockedMs: 40 }, /blocked all clients for 80% .*scans/],
  ["a system whose reads always block", { blockedMs: 40, unsupportedReads: 1 }, /blocked .*Linux/],
  ["held writes", { heldMs: 45 }, /limits writes.* 90% .*faster disk/],
])("doctor warns of %s while that lasts, and not after a burst", (_, load, expected) => {
  expect(advice(after([60, load]))).toEqual([expect.stringMatching(expected)]);
  expect(advice(after([60, load], [45, {}]))).toEqual([]);
  expect(advice(after([15, load]))).toEqual([]);
});

test("doctor is silent about light reads, also where they always block", () => {
  expect(advice(after([120, { inFlight: 3, fetchMs: 1, heldMs: 2 }]))).toEqual([]);
  expect(advice(after([120, { unsupportedReads: 1000, blockedMs: 2 }]))).toEqual([]);
});
