import { expect, test } from "bun:test";
import { MemoryLog } from "../../test/support/server/memory-log.ts";
import { RefusalLog } from "./refusal-log.ts";

test("a host gets one line a minute for each reason", () => {
  let nowMs = 0;
  const log = new MemoryLog();
  const refusals = new RefusalLog({ clock: { nowMs: () => nowMs }, log });
  const linesAfter = (remote: string, reason: string) => {
    refusals.warn("refused", { remote, reason });
    return log.lines.length;
  };
  expect(linesAfter("10.0.0.1:1000", "old")).toBe(1);
  expect(linesAfter("10.0.0.1:1001", "old")).toBe(1);
  expect(linesAfter("10.0.0.2:1000", "old")).toBe(2);
  expect(linesAfter("10.0.0.1:1002", "unknown")).toBe(3);
  nowMs = 60_000;
  expect(linesAfter("10.0.0.1:1003", "old")).toBe(4);
});
