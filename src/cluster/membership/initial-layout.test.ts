import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { nodeId } from "../../../protocol/ids.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import { conflictOfGroups, initialState, type Offer } from "./initial-layout.ts";

const SETTINGS = { shards: 64, replicas: 3, virtualNodes: 150 };
const MEMBERS = [nodeId("n1"), nodeId("n2")];
const AUTO: Offer = { program: THIS_PROGRAM };

function hello(node: string, groups: number | "auto" | undefined, more: Partial<PeerHello> = {}): PeerHello {
  const rest = { incarnation: "i", address: "a:1", labels: {}, leaseMs: 0, promiseMs: 0, clusterId: "" };
  const settings = { ...SETTINGS, ...(groups && { groups }) };
  return { ...rest, node: nodeId(node), members: MEMBERS, settings, ...more };
}

test.each<[string, Offer | undefined, boolean, number]>([
  ["--groups auto too", AUTO, true, THIS_PROGRAM.featureLevel],
  ["no --groups", { ...AUTO, splitsOnRequest: true }, false, THIS_PROGRAM.featureLevel],
  ["the previous version", { program: { version: "0.9.0", featureLevel: 9 } }, true, 9],
  ["an unknown version", undefined, false, 9],
])("the start with --groups auto if another initial member has %s", (_, other, autoSplit, level) => {
  const offers = new Map([
    [nodeId("n1"), AUTO],
    [nodeId("n2"), other],
  ]);
  const start = initialState({ ...SETTINGS, groups: "auto" }, offers);
  expect([start.autoSplit, start.featureLevel.level]).toEqual([autoSplit, level]);
});

test("a single group is not overruled by a node of 0.9.0 with --shards", () => {
  const whole = hello("n1", "auto", { splitsOnRequest: true });
  expect(conflictOfGroups(whole, hello("n2", "auto"))).toBeUndefined();
  expect(conflictOfGroups(whole, hello("n2", undefined))).toBe(
    "n1 was started without --groups, and n2 was started by an earlier version, for one Raft group per shard",
  );
});

test("only initial members must agree on a fixed number of groups", () => {
  const fixed = hello("n1", 4);
  expect(conflictOfGroups(fixed, hello("n2", 4))).toBeUndefined();
  expect(conflictOfGroups(fixed, hello("n2", "auto"))).toBe(
    "n1 was started with --groups 4, and n2 was started with --groups auto",
  );
  expect(conflictOfGroups(fixed, hello("n2", "auto", { clusterId: "joined" }))).toBeUndefined();
  expect(conflictOfGroups(fixed, hello("n3", "auto", { members: [] }))).toBeUndefined();
});
