/**
 * The defaults that the metadata stores. From feature level 10 on, redelivery is on unless an operator turns
 * it off, and the first split needs an operator's request.
 *
 * Below that level, a missing value meant the opposite. The command that gives a cluster the level therefore
 * writes a value wherever one is missing, and earlier entries of the log keep their meaning.
 */

import { isDefaultKeyspace } from "../../../protocol/databases.ts";
import { type FeatureLevel, LEVEL_10, type Program } from "../../../protocol/feature-level.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { withRedelivery } from "../../replica/state/keyspaces.ts";
import { type ClusterMetadata, groupsOf } from "./cluster-metadata.ts";

/** Whether the metadata stores "off" for redelivery, and has a value for every default. */
export function storesDefaults({ featureLevel }: { readonly featureLevel: FeatureLevel }): boolean {
  return featureLevel.level >= LEVEL_10.level;
}

/** Whether groups split as the cluster grows. Below level 10, this is the value that the rise will store. */
export function isAutoSplitOn({ autoSplit, shards }: Pick<ClusterMetadata, "autoSplit" | "shards">): boolean {
  return !shards[0]?.isPinned && (autoSplit ?? groupsOf(shards).length > 1);
}

/** Whether one of the nodes names the keyspace in `--keep-redelivery-off`. */
export function keepsRedeliveryOff(programs: Iterable<Program | undefined>, name: string): boolean {
  return [...programs]
    .flatMap((program) => program?.keepRedeliveryOff ?? [])
    .some((kept) => (isDefaultKeyspace(kept) ? DEFAULT_KEYSPACE : kept) === name);
}

/**
 * `after` is the result of a command that sets the level. Stores the defaults if it has reached level 10.
 * `programs` must be those of the command. The stored ones can differ between replicas, because 0.9.0 drops
 * the fields that it does not know.
 */
export function withDefaultsOfLevel(
  before: ClusterMetadata,
  after: ClusterMetadata,
  programs: ClusterMetadata["programs"] = {},
): ClusterMetadata {
  if (storesDefaults(before) || !storesDefaults(after)) return after;
  const keyspaces = withRedelivery(
    after.keyspaces,
    (name) => !keepsRedeliveryOff(Object.values(programs), name),
  );
  // Only the sole group of a cluster can be pinned.
  const first = after.shards[0]!;
  return {
    ...after,
    keyspaces: { ...keyspaces, version: keyspaces.version + 1 },
    autoSplit: isAutoSplitOn(after),
    shards: first.isPinned ? [...after.shards].fill({ ...first, isPinned: undefined }) : after.shards,
  };
}
