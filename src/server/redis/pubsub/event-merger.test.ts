import { expect, test } from "bun:test";
import { type KeyspaceId, keyspaceId, shardId } from "../../../../protocol/ids.ts";
import { shardRange } from "../../../../protocol/shard-range.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { EventMerger, GAP_WAIT_MS, UNCONFIRMED_MS } from "./event-merger.ts";
import { decodeSegments, encodeSegments } from "./segments.ts";

interface Options {
  readonly shards?: readonly [first: number, end: number];
  readonly ageMs?: number;
  readonly keyspace?: KeyspaceId;
}

function setUp() {
  const state = { nowMs: 0, knowsKeyspaces: false };
  const seen: (number | "missed")[] = [];
  const merger = new EventMerger(2, {
    clock: { nowMs: () => state.nowMs },
    databaseOf: (keyspace) => (keyspace === undefined || state.knowsKeyspaces ? "0" : undefined),
    deliver: (events) => seen.push(...events.map(({ revision }) => revision)),
    missed: () => seen.push("missed"),
  });
  /** Reports one event in the last shard for each revision after `from`. */
  const report = (source: string, from: number, to: number, options: Options = {}): void => {
    const { shards: [first, end] = [0, 2], ageMs = Number.POSITIVE_INFINITY, keyspace } = options;
    const event = { shard: shardId(end - 1), keyspace, key: utf8("k"), name: "set", isOwn: false };
    const events = Array.from({ length: to - from }, (_, i) => ({ ...event, revision: from + i + 1 }));
    const segment = { shards: shardRange(first, end), from, to, ageMs, events };
    merger.add(source, decodeSegments(encodeSegments([segment], { isOnlyExpiry: false, extras: "" })));
  };
  const wait = (ms: number): void => {
    state.nowMs += ms;
    merger.advance();
  };
  report("follower", 8, 8);
  report("leader", 10, 10, { ageMs: 0 });
  merger.isStarted = true;
  return { merger, state, seen, report, wait };
}

test("each event arrives once, and none from before the start", () => {
  const { seen, report } = setUp();
  report("follower", 8, 11);
  report("leader", 10, 12);
  report("follower", 11, 14);
  expect(seen).toEqual([11, 12, 13, 14]);
});

test("a source that is ahead waits for another one to fill the gap", () => {
  const { seen, report, wait } = setUp();
  report("restarted", 12, 13);
  wait(GAP_WAIT_MS - 1);
  report("leader", 10, 12);
  expect(seen).toEqual([11, 12, 13]);
});

test("a gap that no source fills is reported", () => {
  const { seen, report, wait } = setUp();
  report("follower", 20, 21);
  wait(GAP_WAIT_MS);
  expect(seen).toEqual(["missed", 21]);
});

test("the groups of a split continue separately", () => {
  const { seen, report } = setUp();
  report("leader", 10, 11);
  report("leader", 11, 13, { shards: [0, 1] });
  report("follower", 10, 11);
  report("follower", 11, 12, { shards: [1, 2] });
  report("leader", 11, 12, { shards: [1, 2] });
  expect(seen).toEqual([11, 12, 13, 12]);
});

test("an event waits until the node knows its keyspace", () => {
  const { state, seen, report, wait } = setUp();
  report("leader", 10, 11, { keyspace: keyspaceId(1) });
  state.knowsKeyspaces = true;
  wait(1);
  expect(seen).toEqual([11]);
});

test("only a recent confirmation of every shard makes the stream current", () => {
  const { merger, report, wait } = setUp();
  expect(merger.isCurrent).toBe(true);
  wait(UNCONFIRMED_MS + 1);
  report("follower", 10, 10);
  report("isolated leader", 10, 10, { ageMs: UNCONFIRMED_MS + 1 });
  report("leader", 10, 10, { shards: [0, 1], ageMs: 0 });
  expect(merger.isCurrent).toBe(false);
  report("leader", 10, 10, { shards: [1, 2], ageMs: 0 });
  expect(merger.isCurrent).toBe(true);
});

test("events continue after a recovery that has lost revisions", () => {
  const { seen, report, wait } = setUp();
  wait(UNCONFIRMED_MS + 1);
  report("survivor", 5, 5, { ageMs: 0 });
  report("survivor", 5, 6);
  expect(seen).toEqual([6]);
});
