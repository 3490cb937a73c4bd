import { expect, test } from "bun:test";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { LargeInputs } from "./large-inputs.ts";

const LARGE = 512 * 1024;

test("in each turn one connection may receive a large chunk and read on, and the others are released one by one", async () => {
  const clock = new VirtualClock();
  const inputs = new LargeInputs(clock);
  const released: string[] = [];
  const connection = (name: string) => ({ release: () => void released.push(name) });
  expect(inputs.mustHold(connection("a"), LARGE)).toBe(false);
  expect(inputs.mustHold(connection("b"), LARGE)).toBe(true);
  expect(inputs.mustHold(connection("c"), LARGE)).toBe(true);
  expect(inputs.mustHold(connection("small"), 1000)).toBe(false);
  expect(released).toEqual([]);
  clock.advance(1);
  expect(released).toEqual(["b"]);
  clock.advance(1);
  expect(released).toEqual(["b", "c"]);
  await clock.step();
  expect(inputs.mustHold(connection("d"), LARGE)).toBe(false);
  expect(inputs.mustHold(connection("e"), LARGE)).toBe(true);
});
