/** Predicts the groups and their replicas after a split, with the rules that would then apply. */
import type { SplitPreview } from "../../../protocol/client/split-preview.ts";
import type { NodeId, ShardId } from "../../../protocol/ids.ts";
import { hasShard, type ShardRange, shardRange, widthOf } from "../../../protocol/shard-range.ts";
import { afterMove, neededMoves, type PlacementView, type PlanGroup } from "../../placement/plan.ts";
import type { ClusterMetadata } from "../system/cluster-metadata.ts";
import { isAutoSplitOn } from "../system/stored-defaults.ts";
import { splitChoice } from "./split-policy.ts";

export interface SplitOutlook extends Pick<SplitPreview, "nodes"> {
  readonly groups: readonly ShardRange[];
}

export function splitOutlook(metadata: ClusterMetadata, view: PlacementView, at: ShardId): SplitOutlook {
  const { shards, groups: setting } = metadata.settings;
  const isUp = (id: NodeId): boolean => view.nodes.some((node) => node.id === id && node.health === "up");
  // The first split turns auto-split on.
  const continues = setting === "auto" && (view.groups.length === 1 || isAutoSplitOn(metadata));
  const widthMax = continues ? shards / splitChoice(metadata, isUp).targetGroups : shards;
  const divided = (range: ShardRange): ShardRange[] => {
    const middle = range.first + Math.floor(widthOf(range) / 2);
    const cut = hasShard(range, at) && at > range.first ? at : widthOf(range) > widthMax ? middle : undefined;
    return cut === undefined
      ? [range]
      : [shardRange(range.first, cut), shardRange(cut, range.end)].flatMap(divided);
  };
  // Each part of a group begins with the group's replicas.
  const groups = view.groups.flatMap((group) =>
    divided(group.range!).map((range) => {
      return { ...group, range, bytes: (group.bytes * widthOf(range)) / widthOf(group.range!) };
    }),
  );
  const ranges = groups.map(({ range }) => range);
  for (const move of neededMoves({ ...view, groups, ring: { ...view.ring, widths: ranges.map(widthOf) } })) {
    const group = groups[move.groupIndex]!;
    group.desiredVoters = afterMove(group.desiredVoters, move);
  }
  const loadOf = (held: readonly PlanGroup[]): readonly [share: number, bytes: number] => [
    held.reduce((sum, { range }) => sum + widthOf(range!), 0) / shards,
    Math.round(held.reduce((sum, { bytes }) => sum + bytes, 0)),
  ];
  const nodes = view.nodes.map(({ id }) => {
    const [share, bytes] = loadOf(
      view.groups.filter(({ current }) => current.voters.includes(id) || current.learners.includes(id)),
    );
    const [shareAfter, bytesAfter] = loadOf(
      groups.filter((group) => group.desiredVoters.includes(id) || group.desiredLearners.includes(id)),
    );
    return { id, share, bytes, shareAfter, bytesAfter };
  });
  return { groups: ranges, nodes };
}
