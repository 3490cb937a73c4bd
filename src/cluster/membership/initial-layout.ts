/** How the initial members agree on the feature level and the Raft groups of a new cluster. */
import type { Program } from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import type { ClusterSettings } from "../../settings/cluster-settings.ts";
import type { SystemCommand } from "../system/cluster-metadata.ts";
import { commonLevelOf } from "./feature-levels.ts";

/** What an initial member runs, and which groups it asks for. */
export interface Offer extends Pick<ClusterSettings, "groups">, Pick<PeerHello, "splitsOnRequest"> {
  readonly program: Program | undefined;
}

type Layout = Required<Pick<Extract<SystemCommand, { kind: "bootstrap" }>, "settings" | "start">>;

/**
 * `offers` has every initial member; `undefined` if the identity file lacks its offer. Such a member, or one
 * that was started with `--shards` alone, gets what it expects: one group for each shard.
 * Groups never merge, so one member that asks for no automatic splits decides for all.
 */
export function initialLayout(
  settings: ClusterSettings,
  offers: ReadonlyMap<NodeId, Offer | undefined>,
): Layout {
  const { groups, ...groupPerShard } = settings;
  const start = commonLevelOf(new Map([...offers].map(([node, offer]) => [node, offer?.program])));
  const all = [...offers.values()];
  if (all.some((offer) => offer?.groups !== groups)) return { settings: groupPerShard, start };
  const staysWhole = groups === "auto" && all.some((offer) => offer?.splitsOnRequest);
  return { settings, start: staysWhole ? { ...start, autoSplit: false } : start };
}

export function offerIn({ program, settings: { groups }, splitsOnRequest }: PeerHello): Offer {
  return { program, ...(groups !== undefined && { groups }), ...(splitsOnRequest && { splitsOnRequest }) };
}

/**
 * Why two nodes cannot bootstrap a cluster together, or `undefined`. Groups never merge, so neither `--groups
 * N` nor the single group of `--preset redis` is ever overruled.
 */
export function conflictOfGroups(own: PeerHello, other: PeerHello): string | undefined {
  if (own.clusterId !== "" || other.clusterId !== "") return undefined;
  const [fixed, second] = typeof own.settings.groups === "number" ? [own, other] : [other, own];
  const { groups } = fixed.settings;
  if (typeof groups !== "number") return conflictOfPreset(own, other) ?? conflictOfPreset(other, own);
  const offer = second.settings;
  const start = `${fixed.node} was started with --groups ${groups}`;
  if (offer.groups === groups) return undefined;
  return `${start}, ${second.node} ${typeof offer.groups === "number" ? `with --groups ${offer.groups}` : "without it"}`;
}

function conflictOfPreset(whole: PeerHello, other: PeerHello): string | undefined {
  if (
    !whole.splitsOnRequest ||
    whole.settings.groups !== "auto" ||
    whole.members.length === 0 ||
    other.members.length === 0
  )
    return undefined;

  const start = `${whole.node} was started with --preset redis`;
  return other.settings.groups === "auto"
    ? undefined
    : `${start}, but ${other.node} expects a Raft group for each shard; give it the preset too`;
}
