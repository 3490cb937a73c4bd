import { expect, test } from "bun:test";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { Departures } from "./departures.ts";

test("a client gives up after 250 ms, of which a stall of the node counts only 100", () => {
  const clock = new VirtualClock();
  const departures = new Departures(clock);
  const heardMs = departures.at(clock.nowMs());
  const after = (ms: number): boolean => {
    clock.advance(ms);
    departures.tick(clock.nowMs());
    return departures.isLate(heardMs);
  };
  expect([5000, 100, 49, 1].map(after)).toEqual([false, false, false, true]);
});

test("for a second after a cancellation, three of four choices go to the newest request", () => {
  const clock = new VirtualClock();
  const departures = new Departures(clock);
  const newest = (): number => Array.from({ length: 8 }).filter(() => departures.prefersNewest()).length;
  expect(newest()).toBe(0);
  departures.noteCancellation();
  expect(newest()).toBe(6);
  clock.advance(1000);
  expect(newest()).toBe(0);
});
