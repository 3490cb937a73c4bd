import { expect, test } from "bun:test";
import { onePerShard, shardRow } from "../../../protocol/client/shard-rows.ts";
import { nodeId } from "../../../protocol/ids.ts";
import type { PlacementStatus } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { placementReply } from "./placement.ts";

const PLAIN = { tables: true, colors: false };
const [n1, n2] = [nodeId("n1"), nodeId("n2")];

const placement: PlacementStatus = {
  nodes: [
    { id: n1, state: "draining", ring: 0 },
    { id: n2, state: "member", ring: 1 },
  ],
  underWay: [{ shard: 3, add: n2, remove: n1, bytes: 1024, reason: null }],
  toCome: [{ shard: 7, add: null, remove: n1, bytes: 0, reason: "drain" }],
  bytes: 1024,
  seconds: 65,
};

test("shows each move with its reason and size, and a summary", () => {
  expect(`\n${placementReply(placement).text(PLAIN)}\n`).toMatchInlineSnapshot(`
    "
    node  standing  of the ring  gains  loses
    n1    draining           0%      0      2
    n2    member           100%      1      0

    shard  from  to     size  reason
        3  n1    n2  1.0 KiB  in flight
        7  n1    -       0 B  drain
    moves: 1 in flight, 1 planned; about 1.0 KiB in 1 min 5 s
    "
  `);
  expect(placementReply(placement).json()).toEqual(placement);
});

test("lists the first of many moves", () => {
  const toCome = Array.from({ length: 60 }, (_, shard) => ({ ...placement.toCome[0]!, shard }));
  expect(placementReply({ ...placement, toCome }).text(PLAIN)).toContain("... and 21 more");
});

test("says so if there is nothing to move", () => {
  const none = placementReply({ ...placement, underWay: [], toCome: [] });
  expect(none.text(PLAIN)).toEndWith("every replica is where it belongs");
});

test("names the spares instead, and gives them no part of the ring", () => {
  const text = placementReply({
    ...placement,
    underWay: [],
    toCome: [],
    spares: [placement.nodes[0]!.id],
  }).text(PLAIN);
  expect(text).toMatch(
    /\nn1 +\w+ +- .*\n\nn1 is a spare and holds no data; to use all nodes, run: flotilla split$/s,
  );
});

test("does not report the end of the moves while groups are due to split", () => {
  const none = placementReply({ ...placement, underWay: [], toCome: [], isSplitting: true });
  expect(none.text(PLAIN)).toEndWith("\n\ngroups are splitting, and further moves may follow");
});

test("the move of a group is one line with the size of all its shards", () => {
  const move = { ...shardRow(shardRange(32, 64)), add: null, remove: null, bytes: 1024, reason: "balance" };
  const reply = placementReply({
    nodes: [],
    underWay: [],
    toCome: onePerShard([move]),
    bytes: 32 * 1024,
    seconds: 1,
  });
  expect(reply.text({ tables: false, colors: false })).toMatch(
    /reason\n +32-63 .* 32.0 KiB +balance\nmoves: 0 in flight, 1 planned/,
  );
});
