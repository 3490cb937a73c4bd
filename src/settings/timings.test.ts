import { expect, test } from "bun:test";
import fc from "fast-check";
import { completeTimings, DEFAULT_TIMING_OPTIONS, faultOfTimings, timingsOf } from "./timings.ts";

const fault = (options: Partial<typeof DEFAULT_TIMING_OPTIONS>) => faultOfTimings(completeTimings(options));

test("the defaults are valid, and so are timings for a slow network", () => {
  expect(fault({})).toBeUndefined();
  expect(
    fault({ heartbeatMs: 500, electionTimeoutMs: 5_000, requestTimeoutMs: 20_000, idleMs: 10_000 }),
  ).toBeUndefined();
  expect(fault({ tickMs: 10, heartbeatMs: 30, electionTimeoutMs: 90, idleMs: 90 })).toBeUndefined();
});

test("the election timeout can be set alone, and given timings stay", () => {
  for (const electionTimeoutMs of [150, 250, 1_300, 2_050, 100_000, 21_600_000])
    expect(fault({ electionTimeoutMs })).toBeUndefined();
  const patient = completeTimings({ electionTimeoutMs: 6_000, idleMs: 7_000 });
  expect(patient).toMatchObject({ requestTimeoutMs: 30_000, idleMs: 7_000 });
  expect(timingsOf(patient)).toMatchObject({ peerSilentMs: 12_000, slowSyncMs: 12_000 });
  expect(completeTimings()).toEqual(DEFAULT_TIMING_OPTIONS);
});

test("timings that were valid with the defaults of 0.6.0 stay valid, and keep their leases", () => {
  const near = fc.constantFrom(300, 500, 950, 1_000, 1_250, 2_000, 3_950, 4_000, 9_000);
  const timings = {
    tickMs: fc.constantFrom(1, 10, 25, 100, 125),
    heartbeatMs: fc.constantFrom(10, 50, 125, 150, 300),
    leaseDriftPercent: fc.constantFrom(0, 1, 40),
    ...{ electionTimeoutMs: near, requestTimeoutMs: near, idleMs: near, lostAfterMs: near },
  };
  const property = fc.property(fc.record(timings, { requiredKeys: [] }), (given) => {
    const released = { ...DEFAULT_TIMING_OPTIONS, electionTimeoutMs: 500, ...given };
    fc.pre(faultOfTimings(released) === undefined);
    expect(fault(given)).toBeUndefined();
    const { leaseMs, promiseMs } = timingsOf(released);
    expect(timingsOf(completeTimings(given))).toMatchObject({ leaseMs, promiseMs });
  });
  fc.assert(property, { numRuns: 500 });
});

test("a broken rule is reported with the flags and their values", () => {
  const broken: [Partial<typeof DEFAULT_TIMING_OPTIONS>, string][] = [
    [{ tickMs: 0 }, "--tick-ms must be a whole number of milliseconds from 1 to 86400000, found 0"],
    [{ requestTimeoutMs: 1.5 }, "--request-timeout-ms must be a whole number"],
    [{ idleMs: 86_400_001 }, "--idle-ms must be a whole number"],
    [{ heartbeatMs: 120 }, "--heartbeat-ms (120) must be a multiple of --tick-ms (50)"],
    [{ tickMs: 80, heartbeatMs: 80 }, "--election-timeout-ms (1000) must be a multiple of --tick-ms (80)"],
    [{ heartbeatMs: 350 }, "--election-timeout-ms (1000) must be at least 3 times --heartbeat-ms (350)"],
    [
      { electionTimeoutMs: 1_300, requestTimeoutMs: 5_000 },
      "--request-timeout-ms (5000) must be at least 4 times --election-timeout-ms",
    ],
    [
      { leaseDriftPercent: 41 },
      "--lease-drift-percent must be a whole number from 1 to 40, or 0 for no leases, found 41",
    ],
    [
      { tickMs: 1, leaseDriftPercent: 10 },
      "--lease-drift-percent (10) leaves no time for a lease within --election",
    ],
    [{ idleMs: 450 }, "--idle-ms (450) must be at least --election-timeout-ms (500)"],
    [{ lostAfterMs: 1999 }, "--lost-after-ms (1999) must be at least 4 times --election-timeout-ms (500)"],
  ];
  for (const [options, message] of broken) expect(fault(options)).toContain(message);
});

test("a lease by the slowest clock ends before a promise by the fastest clock", () => {
  expect(timingsOf(DEFAULT_TIMING_OPTIONS)).toMatchObject({ leaseMs: 0, promiseMs: 0 });
  for (const leaseDriftPercent of [1, 10, 40]) {
    const { leaseMs, promiseMs } = timingsOf({ ...DEFAULT_TIMING_OPTIONS, leaseDriftPercent });
    const drift = leaseDriftPercent / 100;
    expect(leaseMs).toBeGreaterThan(0);
    expect(leaseMs / (1 - drift)).toBeLessThanOrEqual(promiseMs / (1 + drift));
    expect(promiseMs).toBeLessThanOrEqual(
      DEFAULT_TIMING_OPTIONS.electionTimeoutMs - DEFAULT_TIMING_OPTIONS.tickMs,
    );
  }
});

test("a graceful stop outlasts every request, and a quiescent group waits longer than an active one", () => {
  for (const electionTimeoutMs of [300, 500, 1_200]) {
    const timings = timingsOf({ ...DEFAULT_TIMING_OPTIONS, electionTimeoutMs });
    expect(timings.stopMsMax).toBeGreaterThan(timings.requestTimeoutMs);
    expect(timings.silentLeaderMs).toBeGreaterThan(electionTimeoutMs);
    expect(timings.silentLeaderMs).toBeLessThan(2 * electionTimeoutMs);
    expect(timings.electionTicks * timings.tickMs).toBe(electionTimeoutMs);
  }
});
