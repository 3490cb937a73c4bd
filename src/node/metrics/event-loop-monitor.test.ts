import { expect, test } from "bun:test";
import type { EventLoopLoad } from "../../../protocol/client/status-messages.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { checkSaturation } from "../../health/saturation.ts";
import { DurationHistogram } from "../../lib/duration-histogram.ts";
import { WORK, type WorkKind } from "../../time/kinds.ts";
import { EventLoopMonitor } from "./event-loop-monitor.ts";

const TICK_MS = 50;

/** What happens in each tick. */
interface Load {
  readonly kind?: WorkKind;
  readonly workMs?: number;
  readonly cpuMs?: number;
  readonly isSaturated?: boolean;
  readonly waitMs?: number;
}

const FAN_OUT: Load = { kind: WORK.messages, workMs: 40, cpuMs: 50, isSaturated: true, waitMs: 100 };

/** The status after loads that last the given number of seconds each. */
function after(...phases: readonly (readonly [seconds: number, load: Load])[]): EventLoopLoad {
  const totals = new Map<WorkKind, number>();
  const measuredMs = (kind: WorkKind): number => totals.get(kind) ?? 0;
  const time = { measuredMs, saturatedMs: 0, waits: new DurationHistogram() };
  let [nowMs, threadMs] = [5000, 700];
  const clock = { nowMs: () => nowMs, cpuMs: () => threadMs };
  const monitor = new EventLoopMonitor({ clock, time, backlog: { length: 0, ageMs: 0 }, tickMs: TICK_MS });
  for (const [seconds, { kind = WORK.writes, workMs = 0, cpuMs = 0, isSaturated, waitMs }] of phases) {
    for (let tick = 0; tick < (seconds * 1000) / TICK_MS; tick++) {
      totals.set(kind, measuredMs(kind) + workMs);
      threadMs += cpuMs;
      if (isSaturated) time.saturatedMs += TICK_MS;
      if (waitMs) time.waits.record(waitMs * 1000);
      nowMs += TICK_MS;
      monitor.tick(nowMs);
    }
  }
  return monitor.status();
}

function causes(eventLoop: EventLoopLoad | undefined): string[] {
  return Array.from(checkSaturation({ id: "n1", eventLoop } as NodeStatus), ({ cause }) => cause);
}

test("the figures cover only the last minute, and CPU time outside the kinds counts as other", () => {
  const old = { workMs: 50, cpuMs: 50, isSaturated: true, waitMs: 5000 };
  expect(after([100, old], [30, {}], [30, FAN_OUT])).toMatchObject({
    busyShare: 0.5,
    saturatedShare: 0.5,
    work: { messages: 0.4, writes: 0, other: 0.1 },
    // The bucket of 100 ms spans 65.5 to 131 ms.
    waitMs: { p50: expect.closeTo(98.3, 1), p99: expect.closeTo(130.4, 1) },
  });
  expect(after([100, old], [60, {}])).toMatchObject({ busyShare: 0, saturatedShare: 0, waitMs: null });
});

test("work that waits for a core does not reduce the other time", () => {
  expect(after([30, { cpuMs: 10 }], [30, { workMs: 50, cpuMs: 5 }]).work.other).toBe(0.1);
});

test("doctor names a node that stays saturated, but not a burst or a merely busy node", () => {
  expect(causes(after([45, FAN_OUT]))).toEqual([
    "saturated for 75% of the last minute; main work: messages (60% of the time); waits: p50 98 ms, p99 130 ms",
  ]);
  expect(causes(after([20, FAN_OUT]))).toEqual([]);
  expect(causes(after([60, { workMs: 50, cpuMs: 50 }]))).toEqual([]);
});
