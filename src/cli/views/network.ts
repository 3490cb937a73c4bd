/** The part of `status` that shows the round trips and the traffic between the nodes. */
import type { ClusterStatus, PeerStatus } from "../../../protocol/messages.ts";
import { bytes, NONE, roundTrip } from "../../health/figures.ts";
import type { Look } from "../look.ts";
import { plainTable } from "../table.ts";

/** Of more peers, only the nearest and the farthest are listed. */
const PEERS_SHOWN_MAX = 4;

/** Returns no table for a single node. */
export function networkText({ nodes }: ClusterStatus, look: Look): readonly string[] {
  const reporting = nodes.flatMap(({ status }) => status ?? []).filter(({ peers }) => peers.length > 0);
  if (reporting.length === 0) return [];
  const head = ["node", "priority", "to peers", "from peers", "round trips"];
  const table = plainTable(head, look, { right: [1, 2, 3], optional: [3, 2] });
  for (const { id, leaderPriority = 0, peers } of reporting) {
    const total = (field: "sentBytes" | "receivedBytes"): string =>
      bytes(peers.reduce((sum, peer) => sum + peer[field], 0));
    table.push([
      id,
      String(leaderPriority),
      total("sentBytes"),
      total("receivedBytes"),
      roundTripsText(peers),
    ]);
  }
  return [table.toString()];
}

function roundTripsText(peers: readonly PeerStatus[]): string {
  const measured = peers.filter(({ roundTripMs }) => roundTripMs !== undefined);
  const text = ({ id, roundTripMs }: PeerStatus): string => `${id} ${roundTrip(roundTripMs)}`;
  if (measured.length <= PEERS_SHOWN_MAX) return measured.map(text).join(", ") || NONE;
  measured.sort((a, b) => a.roundTripMs! - b.roundTripMs!);
  return `nearest ${text(measured[0]!)}, farthest ${text(measured.at(-1)!)}`;
}
