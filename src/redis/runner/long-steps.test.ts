import { expect, test } from "bun:test";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { CpuLimitExceeded } from "../../data/work-meter.ts";
import { LongSteps } from "./long-steps.ts";

test("the log has both lines of ten long steps in each minute, and the number of the others", async () => {
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const steps = new LongSteps(clock, { begin() {}, restMs: () => 0 }, log);
  const run = (count: number): void => {
    for (let i = 0; i < count; i++) {
      steps.admit("command SORT", clock.nowMs() - 900, new CpuLimitExceeded("command", 900), 0);
      steps.end(undefined);
    }
  };
  const begun = "a long step has begun, and all clients of this node wait for it";
  const pair = [
    `${begun} {"step":"command SORT"}`,
    'a long step has ended {"step":"command SORT","durationMs":900}',
  ];
  run(50);
  expect(log.lines.splice(0)).toEqual(Array(10).fill(pair).flat());
  await clock.until(() => log.lines.length > 0);
  run(1);
  expect(log.lines).toEqual([`${begun} {"omitted":40}`, ...pair]);
});
