/** How a restore and a recovery change the cluster metadata. */

import type { FeatureLevel } from "../../../protocol/feature-level.ts";
import { keyspaceId, type NodeId } from "../../../protocol/ids.ts";
import { KEYSPACE_ID_MAX } from "../../../protocol/limits.ts";
import type { RestoreCatalog } from "../../../protocol/messages.ts";
import { boolean, record, whole } from "../../../protocol/schema.ts";
import { faultOfKeyspace, type KeyspaceFact, type KeyspaceMetadata } from "../../replica/state/keyspaces.ts";
import { type ClusterRestore, RESTORE_REPLACED } from "../../replica/state/restore-state.ts";
import { faultOfName, type User } from "../../security/user.ts";
import { afterFunctionChange, type StoredFunctions } from "./stored-functions.ts";
import { type StoredIndexes, withRestoredIndexes } from "./stored-indexes.ts";

/** The part of the cluster metadata that these commands use. */
export interface RestorableMetadata {
  readonly featureLevel: FeatureLevel;
  readonly settings: { readonly shards: number };
  readonly keyspaces: KeyspaceMetadata;
  /** Sorted by name. */
  readonly users: readonly User[];
  readonly functions: StoredFunctions;
  /** Missing until the first search index is created. */
  readonly indexes?: StoredIndexes;
  /**
   * Rises when a recovery or a restore breaks the history of the groups' logs; 0 until then. It rises to at
   * least the time in milliseconds, because a recovery may lose the metadata of an earlier one.
   */
  readonly epoch: number;
  /** The nodes that recoveries have declared lost. */
  readonly lostNodes: readonly NodeId[];
  readonly restore?: ClusterRestore | undefined;
}

export interface Catalog extends RestoreCatalog {
  readonly users: readonly User[];
}

export type RestoreCommand =
  | { readonly kind: "noteRecovery"; readonly lost: readonly NodeId[]; readonly timeMs: number }
  | { readonly kind: "beginRestore"; readonly token: number; readonly timeMs: number }
  | { readonly kind: "restoreKeyspaces"; readonly token: number; readonly catalog: Catalog }
  | { readonly kind: "finishRestore"; readonly token: number; readonly catalog: Catalog }
  | { readonly kind: "abandonRestore"; readonly token: number };

const count = whole(0, Number.MAX_SAFE_INTEGER);
export const clusterRestoreSchema = record<ClusterRestore>({
  epoch: count,
  token: count,
  isRunning: boolean,
  hasKeyspaces: boolean,
  finishedEpoch: count,
  isPinned: boolean,
});

/** Why a command has no effect, or `undefined`. */
export function faultOfRestore(metadata: RestorableMetadata, command: RestoreCommand): string | undefined {
  const { restore, keyspaces } = metadata;
  if (command.kind === "noteRecovery") return undefined;
  if (command.kind === "beginRestore") {
    if (restore?.token === command.token) return RESTORE_REPLACED.message;
    // Clients may still hold the number of a dropped keyspace, which the backup gives to another one.
    if (restore?.isRunning || (keyspaces.live.length === 0 && keyspaces.drops === 0)) return undefined;
    return "the cluster has had keyspaces or databases other than 0, and a restore needs a new cluster; start nodes with empty data directories, or put keys back with flotilla restore --prefix";
  }
  if (!restore?.isRunning || restore.token !== command.token) return RESTORE_REPLACED.message;
  if (command.kind === "abandonRestore") return undefined;
  if (metadata.epoch !== restore.epoch) return "the cluster was recovered during the restore; run it again";
  if (restore.hasKeyspaces !== (command.kind === "finishRestore"))
    return "a restore must add its keyspaces once, before it finishes";
  return faultOfCatalog(metadata, command.catalog);
}

/** Why the cluster cannot take what a backup holds besides keys, or `undefined`. */
export function faultOfCatalog(metadata: RestorableMetadata, catalog: Catalog): string | undefined {
  const { shards } = metadata.settings;
  if (catalog.shards !== shards) {
    return `the backup has ${catalog.shards} shards, and the cluster has ${shards}; start a new cluster with --shards ${catalog.shards}`;
  }
  const live: KeyspaceFact[] = [];
  for (const keyspace of catalog.keyspaces) {
    const { id, name, mode, quorum } = keyspace;
    const fault = faultOfKeyspace({ ...metadata.keyspaces, live }, name);
    if (fault !== undefined) return fault;
    if (
      id <= (live.at(-1)?.id ?? 0) ||
      id >= catalog.nextKeyspace ||
      (mode === "quorum") !== (quorum !== undefined)
    )
      return `keyspace ${name} of the backup is invalid`;
    live.push({ ...keyspace, token: 0 });
  }
  if (Math.max(catalog.nextKeyspace, metadata.keyspaces.next) + live.length > KEYSPACE_ID_MAX)
    return "the keyspace numbers of the backup are too high";
  const functions = withLibraries(metadata, catalog);
  if (typeof functions === "string") return `cannot restore the functions: ${functions}`;
  const indexes = withRestoredIndexes(metadata, catalog.indexes ?? [], metadata.epoch);
  if (typeof indexes === "string")
    return `cannot restore the search indexes: ${indexes.replace(/^ERR /, "")}; drop those of the new cluster`;
  return catalog.users.map(({ name }) => faultOfName(name)).find((fault) => fault !== undefined);
}

/** The metadata after a command without a fault. */
export function afterRestoreCommand<Metadata extends RestorableMetadata>(
  metadata: Metadata,
  command: RestoreCommand,
): Metadata {
  const { keyspaces, lostNodes } = metadata;
  const restore = metadata.restore!;
  const withoutKeyspaces = { ...keyspaces, version: keyspaces.version + 1, live: [] };
  switch (command.kind) {
    case "noteRecovery": {
      const lost = command.lost.filter((node) => !lostNodes.includes(node));
      if (lost.length === 0) return metadata;
      return { ...metadata, epoch: nextEpoch(metadata, command), lostNodes: [...lostNodes, ...lost] };
    }
    case "beginRestore": {
      const epoch = nextEpoch(metadata, command);
      const { finishedEpoch = 0, isPinned = false } = metadata.restore ?? {};
      const { token } = command;
      const begun = { epoch, token, isRunning: true, hasKeyspaces: false, finishedEpoch, isPinned };
      return { ...metadata, epoch, keyspaces: withoutKeyspaces, restore: begun };
    }
    case "restoreKeyspaces": {
      const restored = restoredKeyspaces(keyspaces, command.catalog);
      return { ...metadata, keyspaces: restored, restore: { ...restore, hasKeyspaces: true } };
    }
    case "finishRestore": {
      const { catalog } = command;
      const byName = new Map([...catalog.users, ...metadata.users].map((user) => [user.name, user]));
      return {
        ...metadata,
        users: [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
        functions: withLibraries(metadata, catalog) as StoredFunctions,
        ...(catalog.indexes && {
          indexes: withRestoredIndexes(metadata, catalog.indexes, restore.epoch) as StoredIndexes,
        }),
        restore: { ...restore, isRunning: false, finishedEpoch: restore.epoch, isPinned: catalog.isPinned },
      };
    }
    case "abandonRestore":
      return { ...metadata, keyspaces: withoutKeyspaces, restore: { ...restore, isRunning: false } };
  }
}

function nextEpoch({ epoch }: RestorableMetadata, { timeMs }: { readonly timeMs: number }): number {
  return Math.max(epoch + 1, timeMs);
}

/**
 * A leaderless keyspace gets a new number if an earlier attempt may have used its own: a node may still have
 * those records.
 */
function restoredKeyspaces(before: KeyspaceMetadata, catalog: Catalog): KeyspaceMetadata {
  let next = Math.max(before.next, catalog.nextKeyspace);
  const live = catalog.keyspaces.map((keyspace) => {
    const isUsed = keyspace.mode === "quorum" && keyspace.id < before.next;
    return { ...keyspace, id: isUsed ? keyspaceId(next++) : keyspace.id, token: 0 };
  });
  live.sort((a, b) => a.id - b.id);
  const { defaultLimit, defaultRedeliver } = catalog;
  const { defaultLimit: _, defaultRedeliver: __, ...others } = before;
  return {
    ...others,
    version: before.version + 1,
    next: keyspaceId(next),
    live,
    ...(defaultLimit && { defaultLimit }),
    ...(defaultRedeliver && { defaultRedeliver }),
  };
}

function withLibraries(
  { functions, epoch }: RestorableMetadata,
  { libraries }: Catalog,
): StoredFunctions | string {
  if (libraries.length === 0) return functions;
  return afterFunctionChange(functions, {
    token: `restore-${epoch}-${functions.tokens.length}`,
    action: "replace",
    libraries,
  });
}
