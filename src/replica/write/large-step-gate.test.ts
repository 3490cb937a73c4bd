import { expect, test } from "bun:test";
import { LargeStepGate } from "./large-step-gate.ts";

const [a, b, c] = [{}, {}, {}];

function waitingInOrder(...waiters: object[]) {
  const state = { ms: 0, pendingBytes: 101 };
  const gate = new LargeStepGate({ nowMs: () => state.ms }, 100, () => state.pendingBytes);
  expect(waiters.filter((waiter) => gate.admits(waiter))).toEqual([]);
  state.ms += 60_000;
  state.pendingBytes = 100;
  return { state, gate };
}

test("groups run in the order of their arrival, however long they have waited", () => {
  const { gate } = waitingInOrder(a, b);
  expect([c, b, a, a, c, b, c, a].map((waiter) => Number(gate.admits(waiter)))).toEqual([
    0, 0, 1, 0, 0, 1, 1, 1,
  ]);
});

test("a group that does not ask again loses its turn", () => {
  const { state, gate } = waitingInOrder(a, b);
  expect(gate.admits(b)).toBe(false);
  state.ms += 500;
  expect([gate.admits(b), gate.admits(c)]).toEqual([true, true]);
});
