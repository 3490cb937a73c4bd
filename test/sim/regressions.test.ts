import { expect, test } from "bun:test";
import { MUTANTS } from "./mutants/all.ts";
import { FOUND_MUTANTS } from "./mutants/regressions.ts";
import { parseRegressions, readRegressions } from "./regressions.ts";

test("each regression names a planted bug", () => {
  const names = MUTANTS.map(({ name }) => name);
  expect(readRegressions().filter((name) => !names.includes(name))).toEqual([]);
});

test("each bug that the simulator has found is described", () => {
  const described = readRegressions();
  expect(FOUND_MUTANTS.map(({ name }) => name).filter((name) => !described.includes(name))).toEqual([]);
});

test("a line of regressions.txt names bugs and describes them, or is a comment", () => {
  expect(parseRegressions("# comment\n\na, b-2: A description with a #.\n")).toEqual(["a", "b-2"]);
  for (const line of ["a", "A description.", "a b: description"])
    expect(() => parseRegressions(`# comment\n${line}`)).toThrow("line 2 of regressions.txt");
});
