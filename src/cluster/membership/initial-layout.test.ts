import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { nodeId } from "../../../protocol/ids.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import { conflictOfGroups, initialLayout, type Offer, offerIn } from "./initial-layout.ts";

const SETTINGS = { shards: 64, replicas: 3, virtualNodes: 150 };
const AUTO: Offer = { program: THIS_PROGRAM, groups: "auto" };
const FIXED: Offer = { program: THIS_PROGRAM, groups: 4 };
const PREVIOUS: Offer = { ...AUTO, program: { version: "0.9.0", featureLevel: 9 } };

function hello(node: string, { program = THIS_PROGRAM, ...groups }: Offer, clusterId = ""): PeerHello {
  const rest = { incarnation: "i", members: [], address: "a:1", labels: {}, leaseMs: 0, promiseMs: 0 };
  return { ...rest, node: nodeId(node), clusterId, program, settings: { ...SETTINGS, ...groups } };
}

test.each<[string, Offer | undefined, "auto" | undefined, number]>([
  ["the same flags", AUTO, "auto", THIS_PROGRAM.featureLevel],
  ["--shards", { program: THIS_PROGRAM }, undefined, THIS_PROGRAM.featureLevel],
  ["the previous version", PREVIOUS, "auto", 9],
  ["an unknown version", undefined, undefined, 9],
])("the layout if another initial member has %s", (_, other, groups, level) => {
  const offers = new Map([
    [nodeId("n1"), AUTO],
    [nodeId("n2"), other],
  ]);
  const { settings, start } = initialLayout({ ...SETTINGS, groups: "auto" }, offers);
  expect([settings.groups, start.featureLevel.level]).toEqual([groups, level]);
});

test.each<[string, Offer, false | undefined]>([
  ["asks for it too", { ...AUTO, splitsOnRequest: true }, false],
  ["does not ask for it", AUTO, false],
  ["expects a group for each shard", { program: THIS_PROGRAM }, undefined],
])("a start without automatic splits if another initial member %s", (_, other, autoSplit) => {
  const offers = new Map([
    [nodeId("n1"), other],
    [nodeId("n2"), offerIn({ ...hello("n2", AUTO), splitsOnRequest: true })],
  ]);
  expect(initialLayout({ ...SETTINGS, groups: "auto" }, offers).start.autoSplit).toBe(autoSplit);
});

test("the single group of the preset is not overruled", () => {
  const members = [nodeId("n1"), nodeId("n2")];
  const whole = { ...hello("n1", AUTO), members, splitsOnRequest: true };
  const conflictWith = (offer: Offer) => conflictOfGroups({ ...hello("n2", offer), members }, whole);
  expect(conflictWith(AUTO)).toBeUndefined();
  expect(conflictWith({ program: THIS_PROGRAM })).toContain("n2 expects a Raft group for each shard");
});

test("only initial members must agree on a fixed number of groups", () => {
  const fixed = hello("n1", FIXED);
  expect(conflictOfGroups(fixed, hello("n2", FIXED))).toBeUndefined();
  expect(conflictOfGroups(hello("n2", AUTO), fixed)).toBe("n1 was started with --groups 4, n2 without it");
  expect(conflictOfGroups(fixed, hello("n2", AUTO, "joined"))).toBeUndefined();
});
