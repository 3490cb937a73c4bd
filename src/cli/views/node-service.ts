import type { NodeStatus } from "../../../protocol/messages.ts";
import { counted } from "../../lib/counted.ts";

/** Describes which requests a node can serve, and names the nodes that it waits for. */
export function serviceText({ clusterId, id, peers, readOnly, shards: groups }: NodeStatus): string {
  const missing = peers
    .filter(({ connected, state }) => !connected || state === "dead" || state === "left")
    .map((peer) => peer.id);
  const waiting = missing.length === 0 ? "" : `; waiting for ${missing.join(", ")}`;
  if (clusterId === "") return `nothing: the cluster is still forming${waiting}`;
  const shards = groups.filter(({ shard }) => shard >= 0);
  if (shards.length === 0) return `only forwarded requests: ${id} holds no shards${waiting}`;
  // An idle group remembers its leader even when the other voters are gone.
  const withoutMajority = shards.filter(({ voters, outgoing }) =>
    [voters, outgoing].some(
      (set) => set.length > 0 && set.filter((node) => missing.includes(node)).length * 2 >= set.length,
    ),
  );
  const unserved = shards.filter((shard) => shard.leader === null || withoutMajority.includes(shard)).length;
  const cause = `${withoutMajority.length > 0 ? "no majority" : "no leader"}${waiting}`;
  if (unserved === shards.length) return `only stale reads: ${cause}`;
  const service = readOnly ? "only reads: a disk is full" : "reads and writes";
  return unserved === 0 ? service : `${service}; ${counted(unserved, "shard has", "shards have")} ${cause}`;
}
