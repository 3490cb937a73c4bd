/** The reply to `ring`. The text counts the replicas of Raft groups, and JSON counts shards. */

import { shardRow, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import { groupRanges } from "../../../protocol/client/slot-location.ts";
import { SLOTS } from "../../../protocol/limits.ts";
import type { ShardPlace, Topology } from "../../../protocol/messages.ts";
import { counted } from "../../lib/counted.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";

export function ringReply(topology: Topology): Reply {
  const { nodes, shards } = topology;
  const groups = groupRanges(topology);
  const title = `${counted(shards.length, "shard")} of ${SLOTS / shards.length} slots`;
  const isGrouped = groups.length < shards.length;
  return {
    ok: true,
    text: (look) =>
      [
        isGrouped ? `${title} in ${counted(groups.length, "Raft group")}` : title,
        nodesTable(topology, look),
        ...(isGrouped ? [groupsTable(topology, look)] : []),
      ].join("\n\n"),
    json: () => ({
      shards: shards.length,
      groups,
      nodes: nodes.map(({ id, address }) => ({ id, address, ...countsOf(shards, id) })),
    }),
  };
}

function countsOf(places: readonly ShardPlace[], node: string): { held: number; led: number } {
  return {
    held: places.filter(({ replicas }) => replicas.some((id) => id === node)).length,
    led: places.filter(({ leader }) => leader === node).length,
  };
}

function nodesTable(topology: Topology, look: Look): string {
  const { nodes, shards } = topology;
  const groups = groupRanges(topology).map(({ first }) => shards[first]!);
  const share = (count: number): string => `${((100 * count) / shards.length).toFixed(1)}%`;
  const head = ["node", "address", "replicas", "of all keys", "leads", "of all keys"];
  const table = plainTable(head, look, { right: [2, 3, 4, 5], optional: [1] });
  for (const { id, address } of nodes) {
    const { held, led } = countsOf(groups, id);
    const ofShards = countsOf(shards, id);
    table.push([id, address, String(held), share(ofShards.held), String(led), share(ofShards.led)]);
  }
  return table.toString();
}

function groupsTable(topology: Topology, look: Look): string {
  const slotsPerShard = SLOTS / topology.shards.length;
  const table = plainTable(["shards", "slots", "leader", "replicas"], look, { right: [0, 1] });
  for (const range of groupRanges(topology)) {
    const { leader, replicas } = topology.shards[range.first]!;
    const slots = `${range.first * slotsPerShard}-${range.end * slotsPerShard - 1}`;
    table.push([shardsLabel(shardRow(range)), slots, leader ?? "none", replicas.join(", ")]);
  }
  return table.toString();
}
