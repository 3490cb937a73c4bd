import { expect, test } from "bun:test";
import { logIndex } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { PendingChanges } from "./pending-changes.ts";

test("the changes are complete only up to the time that the slowest group has reached", () => {
  const groups = [shardRange(0), shardRange(1)];
  const changes = new PendingChanges(
    groups.map((shards) => ({ shards, index: logIndex(1), timeMs: 10 })),
    10,
  );
  const completeAfter = (group: number, completeMs: number): number => {
    const from = { shards: groups[group]!, index: 2, offset: 0 };
    changes.addPage({ history: "", from, next: [from], completeMs, records: [] });
    return changes.completeMs;
  };
  expect([completeAfter(0, 50), completeAfter(1, 30), completeAfter(1, 70)]).toEqual([10, 30, 50]);
});
