import { expect, test } from "bun:test";
import { seededRandom } from "../lib/prng.ts";
import { MessageDates } from "./message-dates.ts";

function setUp() {
  const time = { nowMs: 1000, suspendedMs: 0 };
  const clock = {
    nowMs: () => time.nowMs,
    wallMs: () => time.nowMs + time.suspendedMs,
    timer: () => ({ cancel: () => {} }),
    endOfTurn: () => {},
  };
  const dates = (seed: number) => new MessageDates({ clock, random: seededRandom(seed) });
  return { time, here: dates(1), there: dates(2) };
}

test("a message is dated by the last number that its sender had received", () => {
  const { time, here, there } = setUp();
  there.received(here.header());
  time.nowMs += 10;
  const early = there.header();
  there.received(here.header());
  time.nowMs += 10;
  const late = there.header();
  time.nowMs += 5000;
  expect(here.received(early)).toBe(1000);
  expect(here.received(late)).toBe(1010);
});

test("without a number of this node there is no date", () => {
  const { here, there } = setUp();
  expect(here.received(there.header())).toBe(Number.NEGATIVE_INFINITY);
  there.received(here.header());
  there.reset();
  expect(here.received(there.header())).toBe(Number.NEGATIVE_INFINITY);
});

test("old numbers are forgotten, and never taken for new ones", () => {
  const { time, here, there } = setUp();
  there.received(here.header());
  const old = there.header();
  for (let i = 0; i < 70_000; i++) {
    time.nowMs += 2;
    here.header();
    if (i % 7000 === 0) there.received(here.header());
  }
  expect(here.received(there.header())).toBe(Number.NEGATIVE_INFINITY);
  there.received(here.header());
  expect(here.received(there.header())).toBe(time.nowMs);
  expect(here.received(old)).toBe(Number.NEGATIVE_INFINITY);
});

test("a message from before a suspension of this machine has no date", () => {
  const { time, here, there } = setUp();
  there.received(here.header());
  const early = there.header();
  time.suspendedMs += 60_000;
  expect(here.received(early)).toBe(Number.NEGATIVE_INFINITY);
  there.received(here.header());
  expect(here.received(there.header())).toBe(time.nowMs);
});
