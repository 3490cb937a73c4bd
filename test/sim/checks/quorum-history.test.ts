import { expect, test } from "bun:test";
import { faultOfCounter, faultOfRegister, faultOfSiblings } from "./quorum-history.ts";

const write = (value: string | undefined, startedAt: number, endedAt: number) => ({
  value,
  startedAt,
  endedAt,
});
const read = (value: string | undefined, startedAt: number, endedAt = startedAt + 1) => ({
  value,
  startedAt,
  endedAt,
});
const UNKNOWN = Number.POSITIVE_INFINITY;

test("a register may return the latest value or a concurrent one", () => {
  const writes = [write("a", 0, 1), write("b", 4, 9), write(undefined, 20, UNKNOWN)];
  const reads = [
    read(undefined, 0),
    read("a", 2),
    read("b", 5),
    read("b", 10),
    read("b", 21),
    read(undefined, 30),
  ];
  expect(faultOfRegister(writes, reads)).toBeUndefined();
  // A write that is sent again wins over a concurrent one that was seen meanwhile.
  expect(
    faultOfRegister(
      [{ ...write("a", 0, 9), mayRepeat: true }, write("b", 1, 9)],
      [read("a", 2), read("b", 4), read("a", 6)],
    ),
  ).toBeUndefined();
});

test.each([
  ["a lost write", [write("a", 0, 1), write("b", 2, 3)], [read("a", 4)]],
  ["a deletion that comes undone", [write("a", 0, 1), write(undefined, 2, 3)], [read("a", 4)]],
  ["a value that was never written", [write("a", 0, 1)], [read("b", 4)]],
  [
    "a write that takes effect twice",
    [write("a", 0, 9), write("b", 1, 9)],
    [read("a", 2), read("b", 4), read("a", 6)],
  ],
  ["a missing value", [write("a", 0, 1)], [read(undefined, 4)]],
  ["a read that goes back", [write("a", 0, 1), write("b", 2, UNKNOWN)], [read("b", 4), read("a", 6)]],
  [
    "a deletion that was read, and then not",
    [write("a", 0, 1), write(undefined, 2, UNKNOWN)],
    [read(undefined, 4), read("a", 6)],
  ],
])("a register may not have %s", (_, writes, reads) => {
  expect(faultOfRegister(writes, reads)).toBeDefined();
});

test("pipelined writes keep their order", () => {
  const first = write("a", 0, 5);
  const writes = [first, { ...write("b", 1, 4), follows: first }];
  expect(faultOfRegister(writes, [read("a", 2), read("b", 6)])).toBeUndefined();
  expect(faultOfRegister(writes, [read("a", 6)])).toContain("had replaced it");
});

test("a counter includes every acknowledged increment, each once", () => {
  const add = (delta: bigint, startedAt: number, endedAt: number) => ({ delta, startedAt, endedAt });
  const sum = (value: bigint, startedAt: number) => ({ value, startedAt, endedAt: startedAt + 1 });
  const increments = [add(1n, 0, 1), add(2n, 2, UNKNOWN)];
  expect(faultOfCounter(increments, [sum(1n, 4), sum(3n, 6)])).toBeUndefined();
  expect(faultOfCounter(increments, [sum(0n, 4)])).toBeDefined();
  expect(faultOfCounter(increments, [sum(5n, 4)])).toBeDefined();
  expect(faultOfCounter(increments, [sum(3n, 4), sum(1n, 6)])).toBeDefined();
});

test("a concurrent value stays until it is replaced", () => {
  const put = (value: string, startedAt: number, replaces: string[] = []) => ({
    value,
    replaces,
    startedAt,
    endedAt: startedAt + 1,
  });
  const found = (values: string[], startedAt: number) => ({ values, startedAt, endedAt: startedAt + 1 });
  const writes = [put("a", 0), put("b", 2), put("c", 6, ["a"])];
  expect(faultOfSiblings(writes, [found(["a", "b"], 4), found(["b", "c"], 8)])).toBeUndefined();
  expect(faultOfSiblings(writes, [found(["a"], 4)])).toContain("b was missing");
  expect(faultOfSiblings(writes, [found(["a", "b", "c"], 8)])).toContain("had replaced it");
  expect(faultOfSiblings(writes, [found(["a", "b", "x"], 4)])).toContain("not written");
});
