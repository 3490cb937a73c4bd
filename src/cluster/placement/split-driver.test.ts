import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import {
  firstShardsOf,
  oneGroup,
  oneGroupAtLevel9,
  reported,
  withoutAutoSplit,
} from "../../../test/support/group-metadata.ts";
import { NO_MEMBERS } from "../../raft/configuration.ts";
import { type ClusterMetadata, groupsOf, type SystemCommand } from "../system/cluster-metadata.ts";
import { applied } from "../system/system-machine.ts";
import { placementInput } from "./placement.ts";
import { SETTLE_MS, SplitDriver } from "./split-driver.ts";
import { splitOutlook } from "./split-outlook.ts";
import { type SplitReason, splitChoice } from "./split-policy.ts";
import { decideSplit } from "./split-request.ts";

function setUp(metadata: ClusterMetadata, down = "") {
  const state = { metadata, down, nowMs: 0 };
  const isResponsive = (node: string) => node !== state.down;
  const propose = (command: SystemCommand) => {
    state.metadata = applied(state.metadata, command);
  };
  const clock = { nowMs: () => state.nowMs, wallMs: () => state.nowMs };
  const driver = new SplitDriver({
    clock,
    log: { info: () => {} },
    metadata: () => state.metadata,
    isResponsive,
    isApplied: () => true,
    propose,
  });
  driver.tick();
  return {
    state,
    /** The requested split points. */
    turnAfter(ms: number): number[] {
      state.nowMs += ms;
      driver.tick();
      return groupsOf(state.metadata.shards).flatMap(({ split }) => split?.at ?? []);
    },
    /** Returns the error message, if any. */
    force(at: number): string | undefined {
      const request = { kind: "splitGroup", at: shardId(at), isForced: true, forwarded: false } as const;
      const decision = decideSplit({ membership: state, isResponsive, deadlineMs: 5000 }, request);
      if (decision.kind === "proposal") propose(decision.command!);
      return decision.kind === "error" ? decision.message : undefined;
    },
  };
}

const DRAIN: SystemCommand = { kind: "changeState", node: nodeId("n3"), state: "draining", successor: "" };

function splitAll(nodes: number): ClusterMetadata {
  const { state, turnAfter } = setUp(oneGroup(nodes));
  expect(turnAfter(SETTLE_MS - 1)).toEqual([]);
  for (let points = turnAfter(1); points.length > 0; points = turnAfter(1)) {
    for (const at of points)
      state.metadata = reported(state.metadata, at, state.metadata.shards[at]!.shards.end);
  }
  return state.metadata;
}

test.each([
  [4, 4],
  [5, 8],
  [7, 16],
  [100, 64],
])("%i nodes get %i equal groups, as a preview of the first split says", (nodes, groups) => {
  const before = withoutAutoSplit(oneGroup(nodes));
  const heard = { stateOf: () => "alive" as const, deadSinceMs: () => undefined, loadOf: () => undefined };
  const view = placementInput(before, NO_MEMBERS, { heard, nowMs: 0, lostAfterMs: 1 });
  const outlook = splitOutlook(before, view, shardId(32));
  expect(outlook.groups).toHaveLength(groups);
  expect(outlook.nodes.filter(({ share }) => share === 1)).toHaveLength(3);
  for (const { shareAfter } of outlook.nodes)
    expect(shareAfter).toBe(Math[shareAfter > 3 / nodes ? "ceil" : "floor"]((3 * groups) / nodes) / groups);
  expect(firstShardsOf(splitAll(nodes))).toEqual(
    Array.from({ length: groups }, (_, at) => (at * 64) / groups),
  );
});

test.each<[string, ClusterMetadata, string, SplitReason]>([
  ["with three nodes", oneGroup(3), "", "enoughGroups"],
  ["for the successor of a dead node", oneGroup(4), "n3", "enoughGroups"],
  ["for the successor of a draining node", applied(oneGroup(4), DRAIN), "", "enoughGroups"],
  ["while one of eight nodes is down", splitAll(8), "n3", "enoughGroups"],
  ["while one of eight nodes is drained", applied(splitAll(8), DRAIN), "", "enoughGroups"],
  [
    "while one of eight nodes hands over to another",
    applied(splitAll(8), { ...DRAIN, successor: nodeId("n5") }),
    "",
    "enoughGroups",
  ],
  ["while a member is down", oneGroup(6), "n3", "memberDown"],
  ["with --groups", oneGroup(6, 1), "", "fixed"],
  ["with auto-split off", withoutAutoSplit(oneGroup(6)), "", "turnedOff"],
  ["during the upgrade of a cluster that has never split", oneGroupAtLevel9(6), "", "turnedOff"],
])("nothing splits %s", (_, metadata, down, reason) => {
  expect(setUp(metadata, down).turnAfter(SETTLE_MS)).toEqual([]);
  expect(splitChoice(metadata, (node) => node !== down).reason).toBe(reason);
});

/** Nine nodes whose groups begin at the shards `firsts`. */
function nineNodes(firsts: readonly number[]): ClusterMetadata {
  let metadata = oneGroup(9);
  for (const first of firsts.slice(1)) metadata = reported(metadata, first, 64);
  return metadata;
}

test.each([
  ["16 groups", Array.from({ length: 16 }, (_, at) => 4 * at)],
  ["groups that an earlier version had begun to halve", [0, 4, 8, 12, 16, 24, 32, 40, 48, 56]],
])("nine nodes keep %s", (_, firsts) => {
  const { state, turnAfter } = setUp(nineNodes(firsts));
  expect(turnAfter(SETTLE_MS)).toEqual([]);
  expect(firstShardsOf(state.metadata)).toEqual(firsts);
  expect(splitChoice(state.metadata, () => true).reason).toBe("enoughGroups");
});

test("a split that a leader of an earlier version has requested is withdrawn if the groups suffice", () => {
  const eight = nineNodes([0, 8, 16, 24, 32, 40, 48, 56]);
  const split = { at: shardId(4), isForced: false, isAutomatic: true, deadlineMs: 10_000 };
  const requested = applied(eight, { kind: "requestSplit", shards: eight.shards[0]!.shards, split });
  expect(requested.shards[0]!.split).toEqual(split);
  expect(setUp(requested).turnAfter(1)).toEqual([]);
});

test("an automatic request is withdrawn when the cluster shrinks again", () => {
  const { state, turnAfter } = setUp(oneGroup(4));
  expect(turnAfter(SETTLE_MS)).toEqual([32]);
  state.metadata = applied(state.metadata, DRAIN);
  expect(turnAfter(1)).toEqual([]);
});

test("an operator's request excludes others until it times out", () => {
  const { force, turnAfter } = setUp(oneGroup(3));
  expect(force(5)).toBeUndefined();
  expect(force(6)).toContain("another split is in progress");
  expect(turnAfter(4999)).toEqual([5]);
  expect(turnAfter(1)).toEqual([]);
});

test("a refusal names the member that is down", () => {
  expect(setUp(oneGroup(3), "n2").force(5)).toContain("its member n2 is down");
});

test("spares are listed by name, whatever the order of their joins", () => {
  const metadata = withoutAutoSplit(oneGroup(6));
  const nodes = Object.fromEntries(Object.entries(metadata.nodes).reverse());
  expect(splitChoice({ ...metadata, nodes }, () => true).spares.join()).toBe("n4,n5,n6");
});
