import { expect, test } from "bun:test";
import { schedule } from "./schedule.ts";

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));

test.each([
  ["busy", 0.1, 2],
  ["idle", 0.5, 4],
])("on two %s cores, all parts run in order, and the expected number at a time", async (_, idle, most) => {
  const parts = [1, 2, 3, 4, 5, 6, 7];
  const ended: number[] = [];
  const counts: number[] = [];
  let running = 0;
  const run = async (part: number): Promise<void> => {
    counts.push(++running);
    for (let turn = 0; turn < 20; turn++) await nextTurn();
    running--;
    ended.push(part);
  };
  await schedule(parts, run, { cores: 2, idleShare: () => nextTurn().then(() => idle) });
  expect(ended).toEqual(parts);
  expect(Math.max(...counts)).toBe(most);
});
