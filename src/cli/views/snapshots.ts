/** The progress of the Raft snapshots that leaders send, for moves, rebuilds and lagging replicas. */
import { onePerGroup, rangeOf, SYSTEM_SHARD, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { bytes } from "../../health/figures.ts";

/** One line for each snapshot of data. */
export function snapshotLines({ nodes }: Pick<ClusterStatus, "nodes">): string[] {
  return nodes.flatMap(({ id, status }) =>
    onePerGroup(status?.shards ?? [])
      .filter(({ shard }) => shard !== SYSTEM_SHARD)
      .flatMap((row) =>
        (row.snapshots ?? []).map(({ node, sentBytes, sentShards }) => {
          const width = widthOf(rangeOf(row));
          const [noun, done] = width === 1 ? ["shard", ""] : ["shards", `, ${sentShards} of ${width} shards`];
          return `copying ${noun} ${shardsLabel(row)} from ${id} to ${node}: ${bytes(sentBytes)} sent${done}`;
        }),
      ),
  );
}
