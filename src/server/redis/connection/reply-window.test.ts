import { expect, test } from "bun:test";
import { ReplyWindow } from "./reply-window.ts";

const MIB = 1024 * 1024;

test("the window grows with long responses, up to the connection's share of 4 MiB", () => {
  const window = new ReplyWindow();
  window.received(MIB / 8, 40);
  expect(window.bytesFor(1)).toBeUndefined();
  window.received(MIB / 4, 40);
  expect(window.bytesFor(1)).toBe(MIB);
  window.received(2 * MIB, 0);
  expect([1, 1 / 2, 1 / 16].map((share) => window.bytesFor(share))).toEqual([4 * MIB, 2 * MIB, undefined]);
});

test("the window shrinks to what the link carries in half a second", () => {
  const window = new ReplyWindow();
  window.received(MIB, 40);
  window.received(4 * MIB, 2000);
  expect(window.bytesFor(1)).toBe(MIB);
  window.received(MIB, 3000);
  expect(window.bytesFor(1)).toBeUndefined();
});
