import { describe, expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import type { PlacementView, PlanNode } from "./plan.ts";
import {
  concernedIndexes,
  isDesired,
  isFulfilled,
  planRequest,
  type ReplicaAction,
  type ReplicaRequest,
} from "./replica-requests.ts";

type Conditions = Readonly<Record<string, PlanNode["health"] | "leaving">>;

/** A group with its current and desired voters; `n3*` is a requested learner. */
interface Row {
  readonly members: string;
  /** The current replicas, if they differ. */
  readonly current?: string;
}

const UP: Conditions = { n1: "up", n2: "up", n3: "up", n4: "up", n5: "up" };

function split(members: string): {
  readonly voters: readonly NodeId[];
  readonly desiredLearners: readonly NodeId[];
} {
  const all = members.split(" ");
  const voters = all.filter((name) => !name.endsWith("*")).map(nodeId);
  return {
    voters,
    desiredLearners: all.filter((name) => name.endsWith("*")).map((name) => nodeId(name.slice(0, -1))),
  };
}

function viewOf(conditions: Conditions, rows: readonly Row[], replicas = 3): PlacementView {
  return {
    nodes: Object.entries(conditions).map(([id, condition]) => {
      const isLeaving = condition === "leaving";
      return {
        ...{ id: nodeId(id), host: id, zone: "", weight: 1, isLeaving },
        health: isLeaving ? "up" : condition,
      };
    }),
    groups: rows.map(({ members, current = members }) => {
      const { voters, desiredLearners } = split(members);
      const now = split(current);
      return {
        ...{ desiredVoters: voters, desiredLearners, bytes: 1 },
        current: { voters: now.voters, outgoing: [], learners: now.desiredLearners },
      };
    }),
    ring: { virtualNodes: 10, replicas },
  };
}

const request = (action: ReplicaAction, node: string, groupIndex?: number): ReplicaRequest => ({
  ...{ action, node: nodeId(node), groupIndex },
});

/** The changes, each as `groupIndex: members`, or why there are none. */
function planned(view: PlacementView, ...of: Parameters<typeof request>): string | readonly string[] {
  const plan = planRequest(view, request(...of));
  if (plan.kind !== "changes") return `${plan.kind}: ${plan.message}`;
  return plan.changes.map(
    ({ groupIndex, desiredVoters, desiredLearners }) =>
      `${groupIndex}: ${[...desiredVoters, ...desiredLearners.map((id) => `${id}*`)].join(" ")}`,
  );
}

describe("a learner", () => {
  const view = viewOf(UP, [{ members: "n1 n2 n3" }, { members: "n4 n5 n1 n2*" }, { members: "n2 n3 n4" }]);

  test("is added to one group, or to all in which the node has no replica", () => {
    expect(planned(view, "add", "n4", 0)).toEqual(["0: n1 n2 n3 n4*"]);
    expect(planned(view, "add", "n3", 1)).toEqual(["1: n4 n5 n1 n2* n3*"]);
    expect(planned(view, "add", "n5")).toEqual(["0: n1 n2 n3 n5*", "2: n2 n3 n4 n5*"]);
  });

  test("is there already, or the node is a voter", () => {
    expect(planned(view, "add", "n2", 1)).toEqual([]);
    expect(planned(view, "add", "n4", 1)).toBe("refused: n4 is already a voter of shard 1");
  });

  test("is removed from one group or from all, without changing votes", () => {
    expect(planned(view, "remove", "n2", 1)).toEqual(["1: n4 n5 n1"]);
    expect(planned(view, "remove", "n5", 0)).toEqual([]);
    expect(planned(view, "remove", "n2")).toEqual(["1: n4 n5 n1"]);
  });

  test("needs a node that stays and a group that exists", () => {
    const leaving = viewOf({ ...UP, n4: "leaving" }, [{ members: "n1 n2 n3" }]);
    expect(planned(leaving, "add", "n4", 0)).toBe(
      "refused: n4 is draining or removed, and its replicas move to other nodes",
    );
    expect(planned(view, "add", "n9", 0)).toBe("refused: there is no node n9");
    expect(planned(view, "add", "n1", 3)).toBe("refused: there is no shard 3");
  });

  test("can be added while votes move, and on a silent node", () => {
    const moving = viewOf({ ...UP, n5: "down" }, [{ members: "n1 n2 n4", current: "n1 n2 n3" }]);
    expect(planned(moving, "add", "n5", 0)).toEqual(["0: n1 n2 n4 n5*"]);
  });
});

describe("a vote", () => {
  test("replaces the one on the node furthest above its share, never one that was just requested", () => {
    const rows = [{ members: "n1 n2 n3 n4*" }, { members: "n1 n2 n4" }, { members: "n1 n4 n5" }];
    const after = planned(viewOf(UP, rows), "promote", "n4", 0);
    expect(after).toEqual(["0: n2 n3 n4 n4*"]);
  });

  test("replaces that of a leaving or lost node first", () => {
    const rows = [{ members: "n1 n2 n3 n4*" }, { members: "n1 n4 n5" }];
    expect(planned(viewOf({ ...UP, n2: "lost" }, rows), "promote", "n4", 0)).toEqual(["0: n1 n3 n4 n4*"]);
    expect(planned(viewOf({ ...UP, n3: "leaving" }, rows), "promote", "n4", 0)).toEqual(["0: n1 n2 n4 n4*"]);
  });

  test("is added if there are too few voters", () => {
    expect(planned(viewOf(UP, [{ members: "n1 n2 n3*" }]), "promote", "n3", 0)).toEqual(["0: n1 n2 n3 n3*"]);
  });

  test("needs a replica, a node that is up, and a live majority", () => {
    const rows = [{ members: "n1 n2 n3 n4*" }];
    expect(planned(viewOf(UP, rows), "promote", "n5", 0)).toBe("refused: n5 has no replica of shard 0");
    expect(planned(viewOf(UP, rows), "promote", "n5")).toBe("refused: n5 has no replica of any shard");
    expect(planned(viewOf(UP, rows), "promote", "n3", 0)).toEqual([]);
    expect(planned(viewOf({ ...UP, n4: "down" }, rows), "promote", "n4", 0)).toBe(
      "later: n4 is down and can't get a vote in shard 0; try again when it is up",
    );
    expect(planned(viewOf({ ...UP, n1: "down", n2: "down" }, rows), "promote", "n4", 0)).toBe(
      "later: too few voters of shard 0 are up to change them; try again when a majority is",
    );
  });

  test("moves to a node without a replica when it is given up, and the learner stays or goes", () => {
    const view = viewOf(UP, [{ members: "n1 n2 n3 n4*" }]);
    expect(planned(view, "demote", "n2", 0)).toEqual(["0: n1 n3 n5 n4* n2*"]);
    expect(planned(view, "remove", "n2", 0)).toEqual(["0: n1 n3 n5 n4*"]);
    expect(planned(view, "demote", "n4", 0)).toEqual([]);
  });

  test("stays if no other node can take it: never fewer voters than replicas, never none", () => {
    const why = "in shard 0: one is needed that is up and has no replica of it";
    const three = { n1: "up", n2: "up", n3: "up" } as const;
    for (const action of ["demote", "remove"] as const) {
      expect(planned(viewOf(three, [{ members: "n1 n2 n3" }]), action, "n2", 0)).toBe(
        `refused: no other node can vote in place of n2 ${why}`,
      );
      expect(planned(viewOf({ ...three, n4: "down" }, [{ members: "n1 n2 n3" }]), action, "n2", 0)).toBe(
        `refused: no other node can vote in place of n2 ${why}`,
      );
      expect(planned(viewOf({ ...three, n4: "up" }, [{ members: "n1 n2 n3 n4*" }]), action, "n2", 0)).toBe(
        `refused: no other node can vote in place of n2 ${why}`,
      );
      expect(planned(viewOf({ n1: "up" }, [{ members: "n1" }]), action, "n1", 0)).toBe(
        `refused: no other node can vote in place of n1 ${why}`,
      );
    }
  });

  test("held for lack of other nodes keeps the learner request, which can be changed", () => {
    const view = viewOf(UP, [{ members: "n1 n2 n4 n4*", current: "n1 n2 n4" }]);
    expect(planned(view, "add", "n4", 0)).toEqual([]);
    // Only the request changes.
    expect(planned(view, "promote", "n4", 0)).toEqual(["0: n1 n2 n4 n4*"]);
    expect(planned(view, "remove", "n4")).toEqual(["0: n1 n2 n4"]);
    expect(planned(view, "remove", "n4", 0)).toEqual(["0: n1 n2 n5"]);
    expect(planned(view, "demote", "n4", 0)).toEqual(["0: n1 n2 n5 n4*"]);
    const row = view.groups[0]!;
    const come = (action: ReplicaAction, at?: number) => isFulfilled(request(action, "n4", at), row);
    expect([come("add", 0), come("promote", 0), come("remove"), come("demote", 0)]).toEqual([
      ...[true, false, false, false],
    ]);
  });

  test("waits while the group is moving", () => {
    const moving = viewOf(UP, [{ members: "n1 n2 n4", current: "n1 n2 n3" }]);
    expect(planned(moving, "demote", "n1", 0)).toBe(
      "later: the group of shard 0 is moving to other nodes; try again when that is done",
    );
  });

  test("can be changed in all groups at once, evenly", () => {
    const rows = Array.from({ length: 10 }, () => ({ members: "n1 n2 n3" }));
    const plan = planRequest(viewOf(UP, rows), request("demote", "n1"));
    if (plan.kind !== "changes") throw new Error(plan.message);
    const votes = (id: string) =>
      plan.changes.filter(({ desiredVoters }) => desiredVoters.includes(nodeId(id))).length;
    expect([votes("n1"), votes("n4"), votes("n5")]).toEqual([0, 5, 5]);
  });
});

test("a request is fulfilled when the group's leader reports it", () => {
  const row = (members: string, current: string) => viewOf(UP, [{ members, current }]).groups[0]!;
  const states = [row("n1 n2 n4*", "n1 n2"), row("n1 n2 n4*", "n1 n2 n4*"), row("n1 n4", "n1 n4")];
  const seen = (look: typeof isDesired) =>
    (["add", "promote", "demote", "remove"] as const).map((action) =>
      states.map((state) => (look(request(action, "n4", 0), state) ? 1 : 0)).join(""),
    );
  expect(seen(isDesired)).toEqual(["110", "001", "110", "000"]);
  expect(seen(isFulfilled)).toEqual(["010", "001", "010", "000"]);
  const gone = row("n1 n2", "n1 n2 n4*");
  expect([
    isDesired(request("remove", "n4", 0), gone),
    isFulfilled(request("remove", "n4", 0), gone),
  ]).toEqual([true, false]);
});

test("a request without a group covers those in which the node has a part; adding a learner covers all", () => {
  const { groups } = viewOf(UP, [{ members: "n1 n2 n3" }, { members: "n2 n3 n1*" }, { members: "n2 n3" }]);
  expect(concernedIndexes(request("add", "n1"), groups)).toEqual([0, 1, 2]);
  expect(concernedIndexes(request("promote", "n1"), groups)).toEqual([0, 1]);
  expect(concernedIndexes(request("remove", "n1", 2), groups)).toEqual([2]);
});
