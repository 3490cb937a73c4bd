import { expect, test } from "bun:test";
import { logIndex, nodeId } from "../../../protocol/ids.ts";
import { QuorumSets, repliesNeeded } from "./replica-sets.ts";

const [a, b, c, d] = ["a", "b", "c", "d"].map(nodeId) as [never, never, never, never];
const stable = new QuorumSets({ voters: [a, b, c], outgoing: [], learners: [] }, logIndex(1));
const bits = (sets: QuorumSets, ...nodes: never[]) => nodes.reduce((all, node) => all | sets.bitOf(node), 0);

test.each([
  ["one", 3, 1],
  ["quorum", 3, 2],
  ["quorum", 4, 3],
  ["all", 3, 3],
  [2, 3, 2],
] as const)("%p of %p replicas is %p", (level, replicas, needed) => {
  expect(repliesNeeded(level, replicas)).toBe(needed);
});

test("a majority is enough, and two failures of three are hopeless", () => {
  expect(stable.isEnough("quorum", bits(stable, a))).toBe(false);
  expect(stable.isEnough("quorum", bits(stable, a, c))).toBe(true);
  expect(stable.canBeEnough("quorum", bits(stable, b))).toBe(true);
  expect(stable.canBeEnough("quorum", bits(stable, b, c))).toBe(false);
  expect(stable.canBeEnough(4, 0)).toBe(false);
});

test("other nodes and repeated answers do not count", () => {
  expect(stable.bitOf(d)).toBe(0);
  expect(stable.isEnough("quorum", bits(stable, a, a, d))).toBe(false);
});

test("while the replicas change, both sets count on their own", () => {
  const joint = new QuorumSets({ voters: [b, c, d], outgoing: [a, b, c], learners: [] }, logIndex(2));
  expect(joint.nodes).toHaveLength(4);
  expect(joint.isEnough("quorum", bits(joint, a, b))).toBe(false);
  expect(joint.isEnough("quorum", bits(joint, a, b, d))).toBe(true);
  expect(joint.isEnough("quorum", bits(joint, b, c))).toBe(true);
  expect(joint.canBeEnough("quorum", bits(joint, c, d))).toBe(false);
  expect([1, 2, "quorum" as const].map((level) => joint.overlaps(level))).toEqual([false, true, true]);
});
