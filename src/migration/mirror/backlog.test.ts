import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { ALL_KEYS, keyOf, MirrorBacklog, type Pending } from "./backlog.ts";

const MIB = 1024 * 1024;

function start(bytesMax?: number) {
  const clock = { nowMs: 0 };
  const backlog = new MirrorBacklog(() => clock.nowMs, bytesMax);
  const change = (key: string): void => backlog.addChanged(0, utf8(key));
  /** Does what the copier does. Returns whether it has copied the key. */
  const copyLarge = (bytes: number): boolean => {
    for (const pending of backlog.takeSmall(10)) backlog.retry(Object.assign(pending, { bytes }));
    const pending = backlog.takeLarge();
    if (pending === undefined || backlog.putOff(Object.assign(pending, { bytes }))) return false;
    backlog.finish(pending);
    return true;
  };
  return { clock, backlog, change, copyLarge };
}

const keysOf = (taken: readonly Pending[]): string[] => taken.map((pending) => fromUtf8(keyOf(pending)));

test("a key is listed once, and again if it changes while it is copied", () => {
  const { backlog, change } = start();
  for (const key of ["a b", "c", "a b"]) change(key);
  const taken = backlog.takeSmall(10);
  expect(keysOf(taken)).toEqual(["a b", "c"]);
  change("c");
  expect(backlog.takeSmall(10)).toEqual([]);
  for (const pending of taken) backlog.finish(pending);
  expect(keysOf(backlog.takeSmall(10))).toEqual(["c"]);
});

test("the lag is the age of the oldest change, also during its copy, and ignores scanned keys", () => {
  const { clock, backlog, change } = start();
  backlog.addScanned(0, utf8("scanned"), false);
  clock.nowMs = 100;
  change("a");
  clock.nowMs = 300;
  change("a");
  const taken = backlog.takeSmall(10);
  expect([backlog.lagMs, backlog.scanned]).toEqual([200, 1]);
  for (const pending of taken) backlog.finish(pending);
  expect([backlog.lagMs, backlog.scanned, backlog.isEmpty]).toEqual([0, 0, true]);
});

test("a busy key of half a MiB is copied twice a second", () => {
  const { clock, change, copyLarge } = start();
  let copies = 0;
  for (; clock.nowMs < 10_000; clock.nowMs += 16) {
    change("busy");
    if (copyLarge(MIB / 2)) copies++;
  }
  expect(copies).toBe(20);
});

test.each([
  ["is quiet", 20 * MIB, false, false, 5000],
  ["has shrunk", MIB, true, false, 0],
  ["is needed for the cut-over", 20 * MIB, true, true, 0],
])("a very large, busy key is copied once, and again when it %s", (_, bytes, isBusy, isUrgent, waitMs) => {
  const { clock, backlog, change, copyLarge } = start();
  let copies = 0;
  for (; clock.nowMs < 3_600_000; clock.nowMs += 100) {
    change("list");
    if (copyLarge(20 * MIB)) copies++;
  }
  expect([copies, backlog.lagMs]).toEqual([1, 0]);
  backlog.isUrgent = isUrgent;
  for (; !copyLarge(bytes); clock.nowMs += 100) if (isBusy) change("list");
  expect(clock.nowMs - 3_600_000).toBeWithin(waitMs - 100, waitMs + 1100);
});

test("a very large key that changes now and then rests for minutes between its copies", () => {
  const { clock, change, copyLarge } = start();
  let copies = 0;
  for (; clock.nowMs < 3_600_000; clock.nowMs += 100) {
    if (clock.nowMs % 10_000 === 0) change("list");
    if (copyLarge(20 * MIB)) copies++;
  }
  expect(copies).toBe(11);
});

test("a scan takes the place of too many changed keys", () => {
  const { backlog, change } = start(100_000);
  backlog.addScanned(0, utf8("scanned"), true);
  for (let i = 0; i < 10_000; i++) {
    change(`key:${i}`);
    expect(backlog.size).toBeLessThan(1000);
  }
  expect([backlog.scans.has(ALL_KEYS), backlog.scanned]).toEqual([true, 0]);
});
