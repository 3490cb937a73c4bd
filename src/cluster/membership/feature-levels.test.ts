import { expect, test } from "bun:test";
import { FIRST_RELEASE, featureLevel, type Program } from "../../../protocol/features.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { NO_METADATA } from "../system/cluster-metadata.ts";
import { levelCommand, upgradeOf } from "./feature-levels.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const SECOND: Program = { version: "0.2.0", featureLevel: 2 };
const PATCHED: Program = { version: "0.2.1", featureLevel: 2 };
const AT_SECOND = { ...NO_METADATA, featureLevel: featureLevel(2), programs: { n1: SECOND, n2: SECOND } };
const known = (...programs: [NodeId, Program | undefined][]) => new Map(programs);

test("the level rises once every node is known to support it", () => {
  for (const other of [FIRST_RELEASE, undefined]) {
    const programs = known([n1, SECOND], [n2, other]);
    expect(levelCommand(NO_METADATA, programs)).toBeUndefined();
    expect(upgradeOf(NO_METADATA, programs)).toEqual({ featureLevel: 2, waitsFor: [n2] });
  }
  const all = known([n1, SECOND], [n2, PATCHED]);
  expect(levelCommand(NO_METADATA, all)).toEqual({
    kind: "raiseLevel",
    to: featureLevel(2),
    programs: { n1: SECOND, n2: PATCHED },
  });
  expect(upgradeOf(NO_METADATA, all)).toEqual({ featureLevel: 2, waitsFor: [] });
});

test("above the first level, the metadata records new versions", () => {
  expect(levelCommand(AT_SECOND, known([n1, SECOND], [n2, undefined]))).toBeUndefined();
  expect(levelCommand(AT_SECOND, known([n1, SECOND], [n2, PATCHED]))).toEqual({
    kind: "notePrograms",
    programs: { n2: PATCHED },
  });
  expect(upgradeOf(AT_SECOND, known([n1, SECOND], [n2, PATCHED]))).toBeNull();
});
