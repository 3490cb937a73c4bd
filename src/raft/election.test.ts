import { expect, test } from "bun:test";
import type { NodeId } from "../../protocol/ids.ts";
import { n1, n2, n3, Solo, voteRequest } from "../../test/support/raft/solo.ts";

/** How long n1 waits for the silent leader n2, if `preferred` gets a priority after the election of n2. */
function ticksUntilCampaign(term: number, preferred?: NodeId): number {
  let current: NodeId | undefined;
  const solo = new Solo({ priorityOf: (node) => Number(node === current) });
  solo.hearFrom(n2, term);
  current = preferred;
  let ticks = 0;
  for (; solo.core.role === "follower"; ticks++) solo.tick(1);
  return ticks;
}

test("priorities fix the order of the campaigns, and add no time", () => {
  const waits = (preferred?: NodeId) => [2, 3].map((term) => ticksUntilCampaign(term, preferred));
  expect(waits()).toEqual([11, 13]);
  expect(waits(n1)).toEqual([11, 11]);
  expect(waits(n3)).toEqual([13, 13]);
  expect(waits(n2)).toEqual([11, 13]);
});

test.each([0, 8])("a pause does not excuse a former leader that asks for votes (lease %d)", (lease) => {
  const solo = new Solo({ lease, isExcused: () => true });
  solo.hearFrom(n2, 2);
  solo.tick(30);
  expect(solo.core.leader).toBe(n2);
  solo.core.step(voteRequest(n2, 3, { preVote: true }));
  solo.tick(9);
  expect(solo.core.role).toBe("follower");
  solo.tick(11);
  expect(solo.core.role).toBe("preCandidate");
});

test.each([
  [n1, "preCandidate"],
  [undefined, "preCandidate"],
  [n2, "follower"],
] as const)("of two pre-candidates, only the preferred one (%s) continues", (preferred, role) => {
  const solo = new Solo({ priorityOf: (node) => Number(node === preferred) });
  solo.tick(19);
  solo.core.step(voteRequest(n2, solo.core.term + 1, { preVote: true }));
  expect(solo.core.role).toBe(role);
});

test("a voter that has granted the pre-vote of a preferred one waits for its election", () => {
  const solo = new Solo({ priorityOf: (node) => Number(node === n3) });
  solo.hearFrom(n2, 2);
  solo.tick(12);
  solo.core.step(voteRequest(n3, 3, { preVote: true }));
  solo.tick(4);
  expect(solo.core.role).toBe("follower");
  solo.tick(1);
  expect(solo.core.role).toBe("preCandidate");
});
