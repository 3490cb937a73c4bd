import { onePerGroup } from "../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { type Diagnosis, diagnose } from "./health.ts";

/** What the console polls: the diagnosis, and the status that it is based on. */
export interface Overview extends Diagnosis {
  /** The node that has responded. */
  readonly self: NodeId;
  /** `shards` and `moves` have one row per Raft group, and the `shards` of each node are empty. */
  readonly status: ClusterStatus;
  /** The URLs of the other nodes' HTTP ports, where known. */
  readonly urls: readonly { readonly node: NodeId; readonly url: string }[];
}

export function overviewOf(
  status: ClusterStatus,
  self: NodeId,
  urlOf: (node: NodeId) => string | undefined,
  nowMs: number,
): Overview {
  return {
    ...diagnose(status, nowMs),
    self,
    status: {
      ...status,
      nodes: status.nodes.map((node) => ({ ...node, status: node.status && { ...node.status, shards: [] } })),
      shards: onePerGroup(status.shards),
      moves: onePerGroup(status.moves),
    },
    urls: status.nodes.flatMap(({ id }) => {
      const url = urlOf(id);
      return url === undefined ? [] : { node: id, url };
    }),
  };
}
