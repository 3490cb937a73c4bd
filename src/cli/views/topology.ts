/** The reply to `topology`. */

import { groupRanges } from "../../../protocol/client/slot-location.ts";
import type { Topology } from "../../../protocol/messages.ts";
import { clusterName } from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { ranges } from "./many-shards.ts";
import { memberWord } from "./state-word.ts";

export function topologyReply(topology: Topology): Reply {
  return { ok: true, text: (look) => topologyTable(topology, look), json: () => topology };
}

function topologyTable(topology: Topology, look: Look): string {
  const head = ["node", "address", "state", "replicas", "learner of", "leads", "shards it leads"];
  const table = plainTable(head, look, { right: [3, 4, 5], optional: [4] });
  const groups = groupRanges(topology).map(({ first }) => topology.shards[first]!);
  for (const node of topology.nodes) {
    const led = topology.shards.flatMap(({ leader }, shard) => (leader === node.id ? [shard] : []));
    const held = groups.filter(({ replicas }) => replicas.includes(node.id)).length;
    const leads = groups.filter(({ leader }) => leader === node.id).length;
    const copies = groups.filter((place) => place.copies.includes(node.id)).length;
    const state = memberWord(node.isUp ? "alive" : "dead", node.standing, look);
    table.push([node.id, node.address, state, String(held), String(copies), String(leads), ranges(led)]);
  }
  const unled = topology.shards.flatMap(({ leader }, shard) => (leader === null ? [shard] : []));
  const note = unled.length === 0 ? "" : `\nwithout a leader: ${ranges(unled)}`;
  const grouping =
    groups.length < topology.shards.length ? ` in ${counted(groups.length, "Raft group")}` : "";
  return `${clusterName(topology.clusterId)}, ${counted(topology.shards.length, "shard")}${grouping}\n\n${table.toString()}${note}`;
}
