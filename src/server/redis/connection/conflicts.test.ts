import { expect, test } from "bun:test";
import { utf8 } from "../../../lib/bytes.ts";
import { findCommand } from "../commands/command-table.ts";
import { SENT_AT_ONCE } from "../commands/scatter-gather.ts";
import { ConflictTracker } from "./conflicts.ts";

function tracked(slots = 1024) {
  const conflicts = new ConflictTracker(slots);
  /** Starts `command` in `slot`, with the oldest command in slot 0. */
  const starts = (slot: number, command: string): boolean => {
    const args = command.split(" ").map(utf8);
    return conflicts.start(slot, 0, findCommand(args[0]!)!, args);
  };
  return { conflicts, starts };
}

test("reads of a key run together, writes of a key run together, but not both", () => {
  const { conflicts, starts } = tracked();
  expect(starts(0, "GET a")).toBe(true);
  expect(starts(1, "GET a")).toBe(true);
  expect(starts(2, "SET a 1")).toBe(false);
  expect(starts(2, "SET b 1")).toBe(true);
  expect(starts(3, "SET b 2")).toBe(true);
  expect(starts(4, "GET b")).toBe(false);
  conflicts.end(0);
  expect(starts(4, "SET a 1")).toBe(false);
  conflicts.end(1);
  expect(starts(4, "SET a 1")).toBe(true);
});

test("commands on several keys wait only for commands on the same keys", () => {
  const { conflicts, starts } = tracked();
  expect(starts(0, "MSET a 1 b 1")).toBe(true);
  expect(starts(1, "DEL b c")).toBe(true);
  expect(starts(2, "MGET x c")).toBe(false);
  expect(starts(2, "MGET x y")).toBe(true);
  expect(starts(3, "MSET z 1 y 1")).toBe(false);
  expect(starts(3, "GET 1")).toBe(true);
  conflicts.end(1);
  expect(starts(4, "EXISTS c")).toBe(true);
  expect(starts(5, "EXISTS b")).toBe(false);
});

test("no two different keys conflict, however many commands are in flight", () => {
  const { starts } = tracked();
  for (let i = 0; i < 1000; i++) {
    expect(starts(i, i % 2 === 0 ? `SET user:${i}:name x` : `MGET user:${i}:name user:${i}:mail`)).toBe(true);
  }
  expect(starts(1000, "GET user:500:name")).toBe(false);
  expect(starts(1000, "SET user:501:mail x")).toBe(false);
});

test("a command that may read any key waits for all writes, and writes wait for it", () => {
  const { conflicts, starts } = tracked();
  expect(starts(0, "SET a 1")).toBe(true);
  expect(starts(1, "DBSIZE")).toBe(false);
  conflicts.end(0);
  expect(starts(1, "DBSIZE")).toBe(true);
  expect(starts(2, "SCAN 0")).toBe(true);
  expect(starts(3, "GET a")).toBe(true);
  expect(starts(4, "SET b 1")).toBe(false);
  conflicts.end(1);
  conflicts.end(2);
  expect(starts(4, "SET b 1")).toBe(true);
});

test("a write that may only read waits for writes of its key, and they wait for it", () => {
  const { conflicts, starts } = tracked();
  expect(starts(0, "SET a 1")).toBe(true);
  expect(starts(1, "GETEX a")).toBe(false);
  conflicts.end(0);
  expect(starts(1, "GETEX a")).toBe(true);
  expect(starts(2, "SET a 1")).toBe(false);
});

test("later writes do not overtake a write that has requests to send", () => {
  const { starts } = tracked();
  const keys = Array.from({ length: SENT_AT_ONCE + 1 }, (_, i) => `k${i}`);
  expect(starts(0, `DEL ${keys.slice(1).join(" ")}`)).toBe(true);
  expect(starts(1, `DEL ${keys.join(" ")}`)).toBe(false);
  expect(starts(1, "SET k5 1")).toBe(true);
  const { starts: others } = tracked();
  expect(others(0, `DEL ${keys.join(" ")}`)).toBe(true);
  expect(others(1, "SET k5 1")).toBe(false);
  expect(others(1, "SET other 1")).toBe(true);
});

test("ending a command twice, or one that never started, has no effect", () => {
  const { conflicts, starts } = tracked();
  conflicts.end(5);
  expect(starts(0, "GET a")).toBe(true);
  expect(starts(1, "GET a")).toBe(true);
  conflicts.end(0);
  conflicts.end(0);
  expect(starts(2, "SET a 1")).toBe(false);
});
