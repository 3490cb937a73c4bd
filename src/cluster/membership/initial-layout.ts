/** How the initial members agree on the feature level and the Raft groups of a new cluster. */
import type { Program } from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import type { ClusterSettings } from "../../settings/cluster-settings.ts";
import type { SystemCommand } from "../system/cluster-metadata.ts";
import { commonLevelOf } from "./feature-levels.ts";

/** What an initial member runs, and whether it asks for automatic splits. */
export interface Offer extends Pick<PeerHello, "splitsOnRequest"> {
  readonly program: Program | undefined;
}

/**
 * `offers` has every initial member; `undefined` if the identity file lacks its offer. Groups never merge, so
 * they split automatically only if every member asks for it.
 */
export function initialState(
  { groups }: ClusterSettings,
  offers: ReadonlyMap<NodeId, Offer | undefined>,
): NonNullable<Extract<SystemCommand, { kind: "bootstrap" }>["start"]> {
  return {
    ...commonLevelOf(new Map([...offers].map(([node, offer]) => [node, offer?.program]))),
    autoSplit: groups === "auto" && [...offers.values()].every((offer) => offer && !offer.splitsOnRequest),
  };
}

export function offerIn({ program, splitsOnRequest }: PeerHello): Offer {
  return { program, ...(splitsOnRequest && { splitsOnRequest }) };
}

/** Why two nodes cannot bootstrap a cluster together, or `undefined`. */
export function conflictOfGroups(own: PeerHello, other: PeerHello): string | undefined {
  const both = [own, other];
  const areBootstrapping = both.every(({ clusterId, members }) => clusterId === "" && members.length > 0);
  if (!areBootstrapping || own.settings.groups === other.settings.groups) return undefined;
  return both.map((hello) => `${hello.node} was started ${flagsIn(hello)}`).join(", and ");
}

function flagsIn({ settings: { groups }, splitsOnRequest }: PeerHello): string {
  if (groups === undefined) return "by an earlier version, for one Raft group per shard";
  return splitsOnRequest ? "without --groups" : `with --groups ${groups}`;
}
