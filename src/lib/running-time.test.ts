import { expect, mock, test } from "bun:test";
import { SimulatedProcess } from "../../test/sim/world/process.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { RunningTime, runningTimeout } from "./running-time.ts";

test("running time leaves out a stall, even before the next tick", () => {
  const time = new RunningTime(1_000, 200);
  time.tick(1_100);
  expect([time.at(1_150), time.at(9_000)]).toEqual([150, 300]);
  time.tick(9_000);
  expect(time.at(9_020)).toBe(320);
});

test("a stall uses up a quarter of a timeout, which can still be cancelled", () => {
  const world = new VirtualClock();
  const process = new SimulatedProcess(world, () => {});
  const expired = mock();
  runningTimeout(process, 1_000, expired);
  const cancelled = runningTimeout(process, 1_000, expired);
  process.pause();
  world.advance(5_000);
  process.resume();
  world.advance(749);
  expect(expired).not.toBeCalled();
  cancelled.cancel();
  world.advance(1);
  expect(expired).toBeCalledTimes(1);
});
