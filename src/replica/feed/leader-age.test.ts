import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { initialConfiguration } from "../../raft/configuration.ts";
import { leaderAgeMs } from "./leader-age.ts";

const VOTERS = ["n1", "n2", "n3"].map(nodeId);

test.each([
  ["an active leader", true, false, [0, 9_000, 9_000], 5],
  ["a quiescent leader that hears a majority", true, true, [0, 20, 9_000], 20],
  ["a quiescent leader that is cut off", true, true, [0, 8_000, 9_000], 8_000],
  ["a follower", false, true, [0, 0, 0], Number.POSITIVE_INFINITY],
])("the age of %s", (_case, isLeader, isQuiescent, silences, ageMs) => {
  const replica = {
    isLeader,
    isQuiescent,
    members: initialConfiguration(VOTERS),
    age: { currentMs: () => 5 },
  };
  const silentMs = (node: NodeId): number => silences[VOTERS.indexOf(node)]!;
  expect(leaderAgeMs(replica, 0, silentMs)).toBe(ageMs);
});
