import { expect, test } from "bun:test";
import {
  FIRST_LEVEL,
  LOWEST_LEVEL,
  type Program,
  THIS_LEVEL,
  THIS_PROGRAM,
} from "../../../protocol/feature-level.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { NO_METADATA } from "../system/cluster-metadata.ts";
import { faultOfProgram, levelCommand, upgradeOf } from "./feature-levels.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const OLD: Program = { version: "0.8.0", featureLevel: 8, stepMib: 20 };
const PREVIOUS: Program = { version: "0.9.0", featureLevel: 9 };
const PATCHED: Program = { ...THIS_PROGRAM, version: "0.10.1" };
const AT_LOWEST = {
  ...NO_METADATA,
  featureLevel: LOWEST_LEVEL,
  programs: { n1: THIS_PROGRAM, n2: PREVIOUS },
};
const known = (...programs: [NodeId, Program | undefined][]) => new Map(programs);

test.each([PREVIOUS, undefined])("the level waits for a node that runs %j", (other) => {
  const programs = known([n1, THIS_PROGRAM], [n2, other]);
  expect(levelCommand(AT_LOWEST, programs)).toBeUndefined();
  expect(upgradeOf(AT_LOWEST, programs)).toEqual({ featureLevel: THIS_LEVEL.level, waitsFor: [n2] });
});

test.each([NO_METADATA, AT_LOWEST])("the level rises once every node supports it", (metadata) => {
  const all = known([n1, THIS_PROGRAM], [n2, PATCHED]);
  expect(levelCommand(metadata, all)).toEqual({
    kind: "raiseLevel",
    to: THIS_LEVEL,
    programs: { n1: THIS_PROGRAM, n2: PATCHED },
  });
  expect(upgradeOf(metadata, all)).toEqual({ featureLevel: THIS_LEVEL.level, waitsFor: [] });
});

test.each([
  [OLD, { ...OLD, featureLevel: 9 }],
  [undefined, { version: "unknown", featureLevel: 9 }],
])("an old cluster rises to the lowest level without its absent member, which ran %j", (absent, listed) => {
  expect(levelCommand(NO_METADATA, known([n1, THIS_PROGRAM], [n2, absent]))).toEqual({
    kind: "raiseLevel",
    to: LOWEST_LEVEL,
    programs: { n1: THIS_PROGRAM, n2: listed },
  });
});

test("the metadata records new versions", () => {
  const metadata = { ...AT_LOWEST, featureLevel: THIS_LEVEL };
  const programs = known([n1, THIS_PROGRAM], [n2, PATCHED]);
  expect(levelCommand(metadata, programs)).toEqual({ kind: "notePrograms", programs: { n2: PATCHED } });
  expect(upgradeOf(metadata, programs)).toBeNull();
});

test("a node below the lowest level is refused whatever level is stored", () => {
  for (const level of [FIRST_LEVEL, LOWEST_LEVEL]) {
    expect(faultOfProgram(n2, PREVIOUS, level)).toBeUndefined();
    expect(faultOfProgram(n2, OLD, level)).toBe(
      "n2 runs Flotilla 0.8.0 (feature level 8), but Flotilla 0.10.0 works only with nodes of 0.9.0 or later: " +
        "stop every node that is older, and start it with Flotilla 0.10.0",
    );
    expect(faultOfProgram(n2, undefined, level)).toStartWith("n2 runs Flotilla 0.1.0 (feature level 1), but");
  }
  expect(faultOfProgram(n2, PREVIOUS, THIS_LEVEL)).toBe(
    "n2 runs Flotilla 0.9.0 (feature level 9), but the cluster uses feature level 10: start n2 with Flotilla 0.10.0 or later",
  );
});
