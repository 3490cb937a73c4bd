import { afterAll, expect, spyOn, test } from "bun:test";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { connect } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { Memtable } from "../../src/storage/memtable/memtable.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const nodes = await startMemoryNodes(3, { shards: 8, groups: 1 });
const store = await connect(`127.0.0.1:${nodes[0]!.port}`);
afterAll(async () => {
  await store.close();
  for (const { node } of nodes) await node.stop();
});

test("each increment happens once while a group splits down to single shards", async () => {
  const keys = Array.from({ length: 32 }, (_, n) => `counter:${n}`);
  expect(new Set(keys.map((key) => shardOfSlot(slotOf(utf8(key)), 8))).size).toBe(8);
  // An ordered read sorts the memtable, which would pause all writes.
  using orderedReads = spyOn(Memtable.prototype, "cursor");
  let isDone = false;
  const writers = keys.map(async (key) => {
    for (let count = 1; !isDone; count++) {
      expect(Number(await store.increment(key))).toBe(count);
      expect(await store.getText(key)).toBe(String(count));
    }
  });
  try {
    for (const at of [4, 2, 6, 1, 7, 3, 5]) await store.splitGroup(at);
  } finally {
    isDone = true;
    await Promise.all(writers);
  }
  expect(orderedReads).not.toHaveBeenCalled();
});
