import { expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import {
  firstShardsOf,
  oneGroup,
  oneGroupAtLevel9,
  reported,
  VOTERS,
} from "../../../test/support/group-metadata.ts";
import { faultOf, type SystemCommand } from "./cluster-metadata.ts";
import {
  decodeSystemCommand,
  dumpMetadata,
  encodeSystemCommand,
  restoreMetadata,
  storedMetadataSchema,
} from "./system-encoding.ts";
import { applied } from "./system-machine.ts";

const request = (at: number, isForced = false): SystemCommand => ({
  kind: "requestSplit",
  shards: shardRange(0, 64),
  split: { at: shardId(at), isForced, isAutomatic: false, deadlineMs: Date.UTC(2026, 0) },
});
const PINNED = reported(applied(oneGroupAtLevel9(3), request(32, true)), 0, 64, { isPinned: true });

test("the child's report records a split, and clears the request and the pin", () => {
  expect(reported(PINNED, 0, 32, { term: 3 })).toBe(PINNED);
  const after = reported(PINNED, 32, 64);
  expect(firstShardsOf(after)).toEqual([0, 32]);
  expect(after.shards.filter(({ split, isPinned }) => split || isPinned)).toEqual([]);
});

test("reports and requests from before a split have no effect", () => {
  const after = reported(oneGroup(3), 32, 64);
  expect(reported(after, 0, 64, { index: 9, isPinned: true })).toBe(after);
  expect(faultOf(after, request(16))).toBe("no group serves exactly shards 0-63");
});

test.each([0, 64])("a group cannot split at its edge %i", (at) => {
  expect(faultOf(oneGroup(3), request(at))).toContain("cannot split");
});

test("below level 10, a pin cancels a request unless it is forced", () => {
  expect(
    reported(applied(oneGroupAtLevel9(3), request(32)), 0, 64, { isPinned: true }).shards[63]!.split,
  ).toBeUndefined();
  expect(PINNED.shards[63]).toMatchObject({ isPinned: true, split: { at: 32 } });
});

test("recovered metadata learns missed splits from a later child, and from a parent that continues alone", () => {
  expect(firstShardsOf(reported(oneGroup(3), 16, 32))).toEqual([0, 16, 32]);
  const alone = VOTERS.slice(0, 1);
  const { shards } = reported(oneGroup(3), 0, 8, { index: 9, voters: alone });
  expect([shards[7]!.current.voters, shards[8]!.current.voters]).toEqual([alone, VOTERS]);
});

test("ranges, requests and pins survive a snapshot", () => {
  for (const metadata of [PINNED, reported(PINNED, 5, 6)]) {
    const dump = decodeObject(encodeObject(dumpMetadata(metadata)).slice());
    expect(restoreMetadata(storedMetadataSchema(dump, "metadata"))).toEqual(metadata);
  }
});

test("a split request survives its encoding", () => {
  const bytes = encodeSystemCommand(request(32)).slice();
  expect(decodeSystemCommand(bytes)).toEqual(request(32));
});
