import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus, ShardStatus } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { EMPTY_STATUS } from "../../test/support/empty-status.ts";
import { planRecovery } from "./recovery-plan.ts";
import { recoveryText } from "./views/recovery.ts";

const [n1, n2, n3, n4, n5] = ["n1", "n2", "n3", "n4", "n5"].map(nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const LOOK_MS = Date.UTC(2026, 0, 2, 3, 4, 5, 600);

function replica(shard: number, voters: readonly NodeId[], log: Partial<ShardStatus> = {}): ShardStatus {
  return {
    shard,
    role: "follower",
    leader: null,
    term: 9,
    lastIndex: 10,
    commitIndex: 10,
    appliedIndex: 10,
    lastTerm: 3,
    logTimeMs: LOOK_MS,
    voters,
    outgoing: [],
    learners: [],
    replicas: [],
    ...log,
  };
}

/** `held`: the replicas of the nodes that answer; the others are in the given state. */
function statusOf(
  held: Record<string, readonly ShardStatus[] | "dead" | "alive">,
  shards = 1,
): ClusterStatus {
  return {
    ...EMPTY_STATUS,
    nodes: Object.entries(held).map(([id, rows]) => ({
      id: nodeId(id),
      address: `${id}:1`,
      state: rows === "dead" ? "dead" : "alive",
      standing: "member",
      lastSeenMs: null,
      load: null,
      status: typeof rows === "string" ? null : ({ version: "1", shards: rows } as unknown as NodeStatus),
      error: null,
    })),
    shards: Array.from({ length: shards }, (_, shard) => {
      return { shard, leader: null, term: 0, commitIndex: 0, appliedIndex: 0, lag: [], copies: [] };
    }),
    available: 0,
  };
}

const all = [n1, n2, n3];

test("one survivor continues all groups, the system group first", () => {
  const status = statusOf({ n1: [replica(-1, all), replica(0, all)], n2: "dead", n3: "dead" });
  expect(planRecovery(status, [])).toEqual({
    lost: [n2, n3],
    lostAddresses: ["n2:1", "n3:1"],
    survivors: ["n1:1"],
    groups: [-1, 0].map((shard) => ({
      shard,
      from: n1,
      address: "n1:1",
      completeUntilMs: LOOK_MS,
      isComplete: false,
    })),
    gone: [],
    coordinator: "n1:1",
  });
});

test("half of the voters have every acknowledged write", () => {
  const pair = [n1, n2];
  const plan = planRecovery(
    statusOf({ n1: [replica(-1, [n1], { role: "leader" }), replica(0, pair)], n2: "dead" }),
    [],
  );
  expect(plan).toMatchObject({ groups: [{ shard: 0, isComplete: true }] });
  const text = recoveryText(plan as never, { tables: true, colors: false });
  expect(text).toContain("shard 0  n1              now");
  expect(text).toContain("No acknowledged write is missing.");
  // The change to a single voter may not be committed.
  const changing = replica(0, [n1], { outgoing: [n1, n2, n3] });
  const half = planRecovery(
    statusOf({ n1: [replica(-1, [n1], { role: "leader" }), changing], n2: "dead", n3: "dead" }),
    [],
  );
  expect(half).toMatchObject({ groups: [{ shard: 0, isComplete: false }] });
});

test("the newest log wins: first the term of its last entry, then its length, learners included", () => {
  const five = [n1, n2, n3, n4, n5];
  const sourceOf = (...logs: Partial<ShardStatus>[]) => {
    const [one, two] = logs.map((log) => [replica(-1, five), replica(0, five, log)]);
    const plan = planRecovery(statusOf({ n1: one!, n2: two!, n3: "dead", n4: "dead", n5: "dead" }), []);
    return typeof plan === "string" ? plan : plan.groups.find(({ shard }) => shard === 0)?.from;
  };
  expect(sourceOf({ lastTerm: 3, lastIndex: 90 }, { lastTerm: 4, lastIndex: 5 })).toBe(n2);
  expect(sourceOf({ lastTerm: 3, lastIndex: 9 }, { lastTerm: 3, lastIndex: 10 })).toBe(n2);
  expect(sourceOf({}, {})).toBe(n1);
  // A new learner without members has nothing yet.
  expect(sourceOf({}, { lastTerm: 9, voters: [] })).toBe(n1);
  const learner = replica(0, [n2, n3], { learners: [n1] });
  const plan = planRecovery(statusOf({ n1: [replica(-1, all), learner], n2: "dead", n3: "dead" }), []);
  expect(plan).toMatchObject({ groups: [{ shard: -1 }, { shard: 0, from: n1 }] });
});

test("a replica without data is no source, and its newer log is not passed over", () => {
  const five = [...all, n4, n5];
  const planWith = (lastIndex: number) =>
    planRecovery(
      statusOf({
        n1: [replica(-1, five), replica(0, five, { lacksData: true, lastIndex })],
        n2: [replica(-1, five), replica(0, five)],
        n3: "dead",
        n4: "dead",
        n5: "dead",
      }),
      [],
    );
  expect(planWith(10)).toMatchObject({ groups: [{ shard: -1 }, { shard: 0, from: n2 }] });
  expect(planWith(11)).toStartWith("n1 has the newest log of shard 0, but has set its damaged data aside.");
});

test("groups with a majority are left alone", () => {
  const rows = (voters: NodeId[]) => [replica(-1, all, { role: "leader" }), replica(0, voters)];
  const status = statusOf({
    n1: rows([n1, n4, n5]),
    n2: rows([n1, n2, n4]),
    n3: rows([n3]),
    n4: "dead",
    n5: "dead",
  });
  expect(planRecovery(status, [])).toMatchObject({ groups: [{ shard: 0, from: n1 }] });
  const one = statusOf({ n1: rows(all), n2: rows(all), n3: "dead" });
  expect(planRecovery(one, [])).toContain("every shard still has a majority");
});

test("a node that may still have newer data is not passed over", () => {
  const rows = [replica(-1, all), replica(0, all)];
  const status = statusOf({ n1: rows, n2: "dead", n3: "dead" });
  expect(planRecovery(status, ["n2"])).toContain("every shard still has a majority");
  const five = [replica(-1, [n1, n2, n3, n4, n5]), replica(0, [n1, n2, n3, n4, n5])];
  const silent = statusOf({ n1: five, n2: "dead", n3: "dead", n4: "dead", n5: "dead" });
  expect(planRecovery(silent, ["n2", "n3", "n4"])).toContain("n5 is down, and may have newer data");
  expect(planRecovery(status, ["n1"])).toBe("n1 responds, so it is not lost.");
  expect(planRecovery(status, ["n9"])).toBe("there is no node n9.");
  expect(planRecovery(statusOf({ n1: rows, n2: "alive", n3: "dead" }), [])).toContain(
    "Try again in a few seconds",
  );
});

test("a recovery that was interrupted continues without the nodes that it has removed", () => {
  // The system group has gone on, and does not list n2 and n3 any more.
  const alone = replica(-1, [n1], { role: "leader" });
  expect(planRecovery(statusOf({ n1: [alone, replica(0, all)] }), [])).toMatchObject({
    lost: [n2, n3],
    groups: [{ shard: 0, from: n1 }],
  });
});

test("a shard without any replica starts again on the leader of the system group", () => {
  const status = statusOf({ n1: [replica(-1, all, { role: "leader" })], n2: [replica(-1, all)], n3: "dead" });
  expect(planRecovery(status, [])).toMatchObject({ groups: [], gone: [0], coordinator: "n1:1" });
  const four = statusOf({ n1: [replica(-1, all)], n2: [replica(-1, all)], n3: "dead", n4: "dead" });
  expect(planRecovery(four, ["n3"])).toContain("n4 is down, and may have shard 0");
});

test("says what may be missing, and what is gone", () => {
  const rows = [
    replica(-1, all),
    replica(0, all),
    replica(1, all, { logTimeMs: LOOK_MS + 60_000 }),
    replica(2, all),
    replica(3, all, { logTimeMs: 0 }),
  ];
  const plan = planRecovery(statusOf({ n1: rows, n2: "dead", n3: "dead" }, 5), []);
  expect(`\n${recoveryText(plan as never, { tables: true, colors: false })}\n`).toMatchInlineSnapshot(`
    "
    n2, n3 are down, and 5 groups have no majority without them.

    group         continues from  complete until
    system group  n1              2026-01-02T03:04:05Z
    shard 0, 2    n1              2026-01-02T03:04:05Z
    shard 1       n1              2026-01-02T03:05:05Z
    shard 3       n1              no writes

    Writes that were acknowledged after these times may be missing.
    Nothing is left of shard 4: all keys in it are lost, and it starts empty.
    n2, n3 can never come back, not even with their old disks. If you can start enough of them again, do that instead.
    "
  `);
});

const BOTH = shardRange(0, 2);
const unsplit = [0, 1].map((shard) => replica(shard, all, { group: BOTH, lastIndex: 9 }));

test.each<[string, ShardStatus[], ShardStatus[], boolean, object]>([
  [
    "a child wins over its parent",
    unsplit,
    [replica(1, all, { lastTerm: 2 })],
    true,
    { groups: [{}, { from: n1 }, { from: n4 }] },
  ],
  [
    "a parent wins over an empty child",
    unsplit,
    [replica(1, all, { lastIndex: 0 })],
    true,
    { groups: [{}, { from: n1 }, { from: n1 }], gone: [] },
  ],
  [
    "an empty child alone is reported as lost",
    [replica(0, all), replica(1, all, { lastIndex: 0 })],
    [],
    true,
    { gone: [1] },
  ],
  ["a parent waits until its child is recorded", unsplit, [replica(1, all)], false, { deferred: [0] }],
  [
    "a child is not lost while a parent may still split",
    unsplit,
    [replica(0, all)],
    true,
    { deferred: [1], gone: [] },
  ],
])("%s", (_, onN1, onN4, isRecorded, expected) => {
  const status = statusOf({ n1: [replica(-1, all), ...onN1], n2: "dead", n3: "dead", n4: onN4 }, 2);
  const shards = status.shards.map((row) => (isRecorded ? row : { ...row, group: BOTH }));
  expect(planRecovery({ ...status, shards }, [])).toMatchObject(expected);
});
