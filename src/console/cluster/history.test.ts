import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { WEAKER_ORDER } from "../../health/growth.ts";
import { groupChanges } from "./history.ts";

function withGroups(length: number): ClusterStatus {
  return {
    shards: Array.from({ length }, (_, shard) => ({ shard, leader: "n1", term: 1 })),
  } as unknown as ClusterStatus;
}

test("only the event of the first split warns of the weaker order", () => {
  const event = "Raft groups split; the cluster now has 4.";
  expect([...groupChanges(withGroups(1), withGroups(4))]).toEqual([`${event} ${WEAKER_ORDER}`]);
  expect([...groupChanges(withGroups(2), withGroups(4))]).toEqual([event]);
});
