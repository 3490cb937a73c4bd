import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import { type GroupView, redundancyOf } from "./redundancy.ts";

/**
 * A group whose first voter leads. `behind`: how many entries each of the others is behind; `undefined`: it
 * is down.
 */
function group(voters: number, behind: readonly (number | undefined)[], outgoing: string[] = []): GroupView {
  const ids = Array.from({ length: voters }, (_, at) => nodeId(`n${at + 1}`));
  const view: ShardStatus = {
    shard: 0,
    role: "leader",
    leader: ids[0]!,
    term: 1,
    lastIndex: 10_000,
    commitIndex: 10_000,
    appliedIndex: 10_000,
    lastTerm: 1,
    logTimeMs: 0,
    voters: ids,
    outgoing: outgoing.map(nodeId),
    learners: [],
    replicas: behind.map((entries, at) => {
      return { node: ids[at + 1]!, matchIndex: 10_000 - (entries ?? 0), active: entries !== undefined };
    }),
  };
  return {
    view,
    claimant: ids[0],
    leader: ids[0],
    holders: new Map(
      ids.filter((_, at) => at === 0 || behind[at - 1] !== undefined).map((id) => [id, 10_000]),
    ),
  };
}

const unserved = (held: GroupView, ...holders: string[]): GroupView => {
  return {
    ...held,
    claimant: undefined,
    leader: undefined,
    holders: new Map(holders.map((id) => [nodeId(id), 10_000])),
  };
};

test.each([
  ["all replicas work", group(3, [0, 3]), { missing: 0, toleratedFailures: 1, toleratedLosses: 1 }],
  ["one node is down", group(3, [0, undefined]), { missing: 1, toleratedFailures: 0, toleratedLosses: 1 }],
  ["one node was drained", group(2, [0]), { missing: 1, toleratedFailures: 0, toleratedLosses: 1 }],
  ["one node is left", group(1, []), { missing: 2, toleratedFailures: 0, toleratedLosses: 0 }],
  ["one node is far behind", group(3, [0, 5000]), { missing: 1, toleratedFailures: 0, toleratedLosses: 1 }],
  ["five replicas", group(5, [0, 0, 0, 0]), { missing: 0, toleratedFailures: 2, toleratedLosses: 2 }],
  ["no majority", unserved(group(3, [0, 0]), "n1"), { missing: 2, toleratedFailures: 0, toleratedLosses: 0 }],
])("%s", (_, one, expected) => {
  const replicas = one.view!.voters.length > 3 ? 5 : 3;
  expect(redundancyOf(replicas, [one], group(5, [0, 0, 0, 0]), [])).toEqual({ replicas, ...expected });
});

test.each([
  ["n2", group(3, [0, 0]), { missing: 1, toleratedFailures: 1, toleratedLosses: 1 }],
  ["n2 n3", group(3, [0, 0]), { missing: 2, toleratedFailures: 0, toleratedLosses: 0 }],
  ["n2", group(3, [0, undefined]), { missing: 2, toleratedFailures: 0, toleratedLosses: 0 }],
])("the damaged replicas of %s vote, but are no copies", (damaged, one, expected) => {
  const found = redundancyOf(3, [one], group(3, [0, 0]), [], damaged.split(" ").map(nodeId));
  expect(found).toEqual({ replicas: 3, ...expected });
});

test("a replica on a full disk takes no writes", () => {
  const whole = group(3, [0, 0]);
  const expected = { missing: 1, toleratedFailures: 0, toleratedLosses: 1 };
  expect(redundancyOf(3, [whole], whole, [nodeId("n3")])).toEqual({ replicas: 3, ...expected });
});

test("a learner that keeps up is a copy, as in the system group of two nodes", () => {
  const alone = group(1, []);
  const replicas = [{ node: nodeId("n2"), matchIndex: 10_000, active: true }];
  const system = { ...alone, view: { ...alone.view!, learners: [nodeId("n2")], replicas } };
  const expected = { missing: 1, toleratedFailures: 0, toleratedLosses: 1 };
  expect(redundancyOf(3, [group(2, [0])], system, [])).toEqual({ replicas: 3, ...expected });
});

test("the weakest group counts, and during a change both sets of voters", () => {
  const whole = group(3, [0, 0]);
  const system = group(3, [0, undefined]);
  expect(redundancyOf(3, [whole, whole], system, [])).toMatchObject({ missing: 0, toleratedFailures: 0 });
  expect(redundancyOf(3, [whole, group(3, [0, 0], ["n1", "n9"])], whole, [])).toMatchObject({
    toleratedFailures: 0,
  });
  expect(redundancyOf(3, [whole, { ...unserved(whole), view: undefined }], whole, [])).toEqual({
    replicas: 3,
    missing: 3,
    toleratedFailures: 0,
    toleratedLosses: 0,
  });
});
