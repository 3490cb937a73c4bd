import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { checkDistantLeaders } from "./distant-leaders.ts";
import type { Finding } from "./finding.ts";

/** The nodes lie on a line, at these round trips from its start. `null` is a node that is down. n1 leads. */
function findings(places: readonly (number | null)[], own: readonly object[] = []): Finding[] {
  const voters = places.map((_, at) => `n${at + 1}`);
  const nodes = places.map((place, at) => ({
    standing: "member",
    status:
      place === null
        ? null
        : {
            id: voters[at],
            storage: {},
            shards: [-1, 0, 1].map((shard) => ({ shard, voters, role: at === 0 ? "leader" : "follower" })),
            peers: places.map((other, to) => ({
              id: voters[to],
              roundTripMs: other === null ? undefined : Math.abs(other - place),
            })),
            ...own[at],
          },
  }));
  return [...checkDistantLeaders({ nodes } as unknown as ClusterStatus)];
}

test("a distant leader is named once, with the nearest voter", () => {
  expect(findings([0, 80, 82])).toEqual([
    {
      severity: "note",
      node: "n1",
      cause:
        "leads 2 Raft groups far from the other voters: its round trip to a majority takes 80 ms, and that of n2 takes 2.0 ms",
      remedy: expect.stringMatching(/restart n2 .* --label leader-priority=1/),
    },
  ]);
  expect(findings([0, 1, 80, 81, 82])[0]!.cause).toEndWith("n4 takes 1.0 ms");
});

test.each<[string, Parameters<typeof findings>]>([
  ["a distant follower", [[0, 2, 80]]],
  ["three regions", [[0, 80, 130]]],
  ["three zones", [[0, 5, 5.1]]],
  ["a near voter that is down", [[0, null, 80]]],
  ["a leader that reports no round trips", [[0, 80, 82], [{ peers: [] }]]],
  [
    "voters that report no round trips",
    [
      [0, 80, 82],
      [{}, { peers: [] }, { peers: [] }],
    ],
  ],
  [
    "a near node that is no voter",
    [[0, 80, 160, 120], [{ shards: [{ shard: 0, voters: ["n1", "n2", "n3"], role: "leader" }] }]],
  ],
  [
    "near voters that cannot lead",
    [
      [0, 80, 82],
      [{}, { readOnly: true }, { storage: { slowDisk: true } }],
    ],
  ],
])("there is no finding for %s", (_, input) => expect(findings(...input)).toEqual([]));

test("the remedy depends on the priorities", () => {
  const remedy = (own: readonly object[]) => findings([0, 80, 82], own)[0]!.remedy;
  expect(remedy([{ leaderPriority: 1 }])).toContain("give n1 a lower leader-priority than n2");
  expect(remedy([{}, { leaderPriority: 1 }])).toContain("n2 has a higher leader-priority");
  expect(remedy([])).toContain("--label leader-priority=1");
});
