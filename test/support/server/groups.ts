import { shardId } from "../../../protocol/ids.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { MemoryNode } from "./memory-node.ts";

/** One key for each shard, in the order of the shards. */
export function keyPerShard(shards: number, prefix = "k"): string[] {
  return Array.from({ length: shards }, (_, shard) => {
    let n = 0;
    while (shardOfSlot(slotOf(utf8(prefix + n)), shards) !== shard) n++;
    return prefix + n;
  });
}

export async function split({ handler }: MemoryNode, at: number): Promise<void> {
  await handler.send({ kind: "splitGroup", at: shardId(at), isForced: true, forwarded: false }, "boolean");
}
