import { describe, expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { DECLINE_REASONS, type DeclineReason } from "../../protocol/peer/candidacy.ts";
import { type Candidate, canWrite, chooseSuccessor, MOTIVES, type Motive } from "./successor.ts";

const [N1, N2, N3, N4, N5] = ["n1", "n2", "n3", "n4", "n5"].map(nodeId);
const FIVE = [N1!, N2!, N3!, N4!, N5!];
const ALL_MOTIVES = Object.keys(MOTIVES) as Motive[];
const ALL_REASONS = [undefined, ...DECLINE_REASONS];
const RELUCTANT = ["pausing", "buildingIndexes"] as const;

/** The reasons that each motive tolerates in a successor, as `decisions/raft.md` states them. */
const TOLERATED: Record<Motive, readonly DeclineReason[]> = {
  balance: [],
  removal: RELUCTANT,
  slowDisk: RELUCTANT,
  damaged: [...RELUCTANT, "slowDisk"],
  stopping: [...RELUCTANT, "slowDisk"],
  stalledDisk: [...RELUCTANT, "slowDisk", "blocked"],
  cutOff: [...RELUCTANT, "slowDisk", "blocked"],
  fullDisk: [...RELUCTANT, "slowDisk", "blocked"],
  lacksData: DECLINE_REASONS,
};

function candidate(node = N2!, traits: Partial<Candidate> = {}): Candidate {
  const reaches = FIVE.filter((other) => other !== node);
  return { node, reason: undefined, priority: 0, log: "committed", reaches, failures: 0, ...traits };
}

function choose(motive: Motive, ...candidates: Candidate[]) {
  return chooseSuccessor({ motive, leader: N1!, voterSets: [FIVE], candidates, pausing: [], rotation: 0 });
}

describe.each(ALL_MOTIVES)("the motive %s", (motive) => {
  test.each(ALL_REASONS)("and a voter whose reason to decline is %s", (reason) => {
    const isTolerated = reason === undefined || TOLERATED[motive].includes(reason);
    expect(choose(motive, candidate(N2, { reason }))).toBe(isTolerated ? N2 : undefined);
    if (reason !== undefined)
      expect(choose(motive, candidate(N2, { reason, priority: 9 }), candidate(N3, { log: "near" }))).toBe(N3);
  });

  test("takes a voter that lacks the entries of a round trip, but none that is far behind", () => {
    expect(choose(motive, candidate(N2, { log: "near" }))).toBe(N2);
    expect(choose(motive, candidate(N2, { log: "near" }), candidate(N3))).toBe(N3);
    expect(choose(motive, candidate(N2, { log: "behind" }))).toBeUndefined();
  });

  test("prefers a reluctant voter that reaches a majority to a willing one that does not", () => {
    const cutOff = candidate(N2, { reaches: [N1!], priority: 9 });
    expect(choose(motive, cutOff, candidate(N3, { reason: "pausing" }))).toBe(
      motive === "balance" ? undefined : N3,
    );
    expect(choose(motive, cutOff)).toBe(motive === "fullDisk" || motive === "lacksData" ? N2 : undefined);
  });

  test("tries another voter after a failed transfer, and waits only if the leader still serves", () => {
    const failed = candidate(N2, { failures: 1, priority: 9 });
    expect(choose(motive, failed, candidate(N3))).toBe(N3);
    const serves = ["balance", "removal", "slowDisk", "damaged"].includes(motive);
    expect(choose(motive, failed)).toBe(serves ? undefined : N2);
  });
});

test("leadership cannot move in a circle of nodes that each have a motive", () => {
  // These motives are also their node's reason to decline.
  const states = DECLINE_REASONS.filter((reason) => reason in MOTIVES) as (Motive & DeclineReason)[];
  expect(states).toHaveLength(5);
  const successorsOf = (state: Motive) => states.filter((reason) => choose(state, candidate(N2, { reason })));
  for (const start of states) {
    const reached = new Set(successorsOf(start));
    for (const state of reached) for (const next of successorsOf(state)) reached.add(next);
    expect([...reached]).not.toContain(start);
  }
});

test("a leader that cannot write stays only for voters that cannot serve either", () => {
  for (const motive of ["fullDisk", "stalledDisk"] as const) {
    const refused = ALL_REASONS.filter((reason) => !choose(motive, candidate(N2, { reason })));
    expect(refused.filter(canWrite)).toEqual(["damaged", "stopping", "unknown"]);
  }
});

test("a leader with a slow disk stays if every commit would still need that disk", () => {
  const needsLeader = candidate(N2, { reaches: [N1!, N3!] });
  expect(choose("slowDisk", needsLeader)).toBeUndefined();
  expect(choose("stalledDisk", needsLeader)).toBeUndefined();
  expect(choose("stopping", needsLeader)).toBe(N2);
});

test("during a change of members, a successor must reach a majority of both sets", () => {
  const voterSets = [FIVE.slice(0, 3), FIVE.slice(2)];
  const chooseWith = (reaches: typeof FIVE) =>
    chooseSuccessor({
      motive: "balance",
      leader: N1!,
      voterSets,
      candidates: [candidate(N3, { reaches })],
      pausing: [],
      rotation: 0,
    });
  expect([chooseWith([N1!, N2!]), chooseWith([N1!, N5!])]).toEqual([undefined, N3]);
});

test("only the balancer distrusts the links of a successor to pausing voters", () => {
  const choice = { leader: N1!, voterSets: [FIVE], candidates: [candidate(N2)], rotation: 0 };
  const pausing = FIVE.slice(2);
  expect(ALL_MOTIVES.filter((motive) => !chooseSuccessor({ ...choice, motive, pausing }))).toEqual([
    "balance",
  ]);
  expect(chooseSuccessor({ ...choice, motive: "balance", pausing: pausing.slice(1) })).toBe(N2);
});

test("the groups of a node spread over equal voters, and all go to a higher priority", () => {
  const chosen = (candidates: Candidate[]) =>
    [0, 1, 2, 3].map((rotation) =>
      chooseSuccessor({
        motive: "stopping",
        leader: N1!,
        voterSets: [FIVE],
        candidates,
        pausing: [],
        rotation,
      }),
    );
  expect(chosen([candidate(N2), candidate(N3)])).toEqual([N2, N3, N2, N3]);
  expect(chosen([candidate(N2), candidate(N3, { priority: 1 })])).toEqual([N3, N3, N3, N3]);
});
