import { expect, test } from "bun:test";
import { DEFAULT_TIMINGS } from "../../settings/timings.ts";
import { SlowDiskDetector } from "./slow-disk-detector.ts";

const TICK_MS = DEFAULT_TIMINGS.tickMs;

/** A disk whose syncs take as long as the test says. Ticks come as time passes. */
class Disk {
  readonly pace = new SlowDiskDetector(DEFAULT_TIMINGS, TICK_MS);
  nowMs = 0;

  pass(ms: number): void {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs; ) {
      this.nowMs += TICK_MS;
      this.pace.tick(this.nowMs);
    }
  }

  sync(ms: number, times = 1): void {
    for (let i = 0; i < times; i++) {
      this.pace.syncBegan(this.nowMs);
      if (ms < TICK_MS) this.nowMs += ms;
      else this.pass(ms);
      this.pace.syncEnded(this.nowMs);
      this.pass(TICK_MS);
    }
  }
}

test("a disk with occasional slow syncs is fast", () => {
  const disk = new Disk();
  for (let i = 0; i < 20; i++) {
    disk.sync(20, 3);
    disk.sync(200);
  }
  expect(disk.pace.isSlow).toBe(false);
  expect(disk.pace.spells).toBe(0);
  expect(disk.pace.syncMs?.p50).toBeCloseTo(20, 0);
});

test("a disk that hangs is slow before its sync ends", () => {
  const disk = new Disk();
  disk.pace.syncBegan(disk.nowMs);
  disk.pass(1_950);
  expect(disk.pace.isSlow).toBe(false);
  disk.pass(50);
  expect(disk.pace.isSlow).toBe(true);
});

test("a disk is slow if most of its syncs are sluggish", () => {
  const disk = new Disk();
  disk.sync(100, 8);
  expect(disk.pace.isSlow).toBe(false);
  disk.sync(100);
  expect(disk.pace.isSlow).toBe(true);
  expect(disk.pace.spells).toBe(1);
});

test("a suspended process does not blame its disk", () => {
  const disk = new Disk();
  for (let i = 0; i < 20; i++) {
    disk.pace.syncBegan(disk.nowMs);
    disk.nowMs += 3_000;
    disk.pace.tick(disk.nowMs);
    disk.pace.syncEnded(disk.nowMs);
  }
  expect(disk.pace.spells).toBe(0);
});

test("long syncs add up, unless many fast syncs or a calm time lie between them", () => {
  const disk = new Disk();
  disk.sync(1_950);
  disk.sync(150);
  disk.pass(5_000);
  disk.sync(1_950);
  disk.sync(1, 16);
  disk.sync(1_950);
  disk.sync(1, 2);
  expect(disk.pace.spells).toBe(0);
  disk.pace.syncBegan(disk.nowMs);
  disk.pass(300);
  expect(disk.pace.isSlow).toBe(true);
});

test("a disk is suspect before it is slow, but only for a second after a sluggish sync", () => {
  const disk = new Disk();
  disk.sync(100, 6);
  expect(disk.pace.isSuspect).toBe(false);
  disk.sync(100);
  expect([disk.pace.isSuspect, disk.pace.isSlow]).toEqual([true, false]);
  disk.pass(1_000);
  expect(disk.pace.isSuspect).toBe(false);
});

test("a slow disk is fast again after a while without sluggish syncs", () => {
  const disk = new Disk();
  disk.sync(2_000);
  disk.pass(4_000);
  disk.sync(100);
  disk.pass(4_800);
  expect(disk.pace.isSlow).toBe(true);
  disk.pass(300);
  expect(disk.pace.isSlow).toBe(false);
});

test("a disk that is soon slow again needs twice as long, until it has been fast for long", () => {
  const disk = new Disk();
  const slowMs = () => {
    disk.sync(2_000);
    expect(disk.pace.isSlow).toBe(true);
    const sinceMs = disk.nowMs;
    while (disk.pace.isSlow) disk.pass(TICK_MS);
    return Math.round((disk.nowMs - sinceMs) / 1_000);
  };
  expect([slowMs(), slowMs(), slowMs()]).toEqual([5, 10, 20]);
  disk.pass(60_000);
  expect(slowMs()).toBe(5);
  expect(disk.pace.spells).toBe(4);
});

test("a failed sync does not count", () => {
  const disk = new Disk();
  disk.pace.syncBegan(disk.nowMs);
  disk.pace.syncFailed();
  disk.pass(3_000);
  expect(disk.pace.isSlow).toBe(false);
});

test("the backoff after earlier spells does not make the detector remember syncs for longer", () => {
  const disk = new Disk();
  for (const pauseMs of [6_000, 600_000]) {
    disk.sync(2_000);
    disk.pass(pauseMs);
  }
  disk.sync(1_500);
  disk.pass(8_000);
  disk.sync(1_500);
  expect(disk.pace.spells).toBe(2);
});
