import { onePerGroup, rangeOf } from "../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { formatRange, widthOf } from "../../protocol/shard-range.ts";
import { bytes } from "./figures.ts";

/**
 * Warns if a node could not receive a snapshot of the largest group that it holds or joins. A replica keeps
 * its old data until the transfer has ended. The size of a group is estimated from the average shard on its
 * leader's node.
 */
export function snapshotSpaceWarning(
  { nodes, shards, moves }: ClusterStatus,
  { id, status }: ClusterStatus["nodes"][number],
): string | undefined {
  const freeBytes = status?.storage.disk?.freeBytes;
  if (freeBytes === undefined || status?.readOnly) return undefined;
  const joins = new Set(moves.filter(({ joining }) => joining.includes(id)).map(({ shard }) => shard));
  const [largest] = onePerGroup(shards)
    .filter(({ shard, lag }) => joins.has(shard) || lag.some(({ node }) => node === id))
    .map((row) => {
      const source = nodes.find((node) => node.id === row.leader)?.status ?? status!;
      const { tableBytes, memtableBytes } = source.storage;
      // The first row is that of the system group.
      const shardBytes = (tableBytes + memtableBytes) / Math.max(1, source.shards.length - 1);
      return { range: rangeOf(row), size: shardBytes * widthOf(rangeOf(row)) };
    })
    .sort((a, b) => b.size - a.size);
  if (largest === undefined || largest.size <= freeBytes) return undefined;
  return `no room for a snapshot of ${formatRange(largest.range)} (about ${bytes(largest.size)}, ${bytes(freeBytes)} free)`;
}
