/** The requests with which `flotilla restore` fills an empty cluster. `docs/decisions/restore.md` explains their order. */

import { errorResponse } from "../errors.ts";
import type { KeyspaceId, ShardId } from "../ids.ts";
import type { Keyspace } from "./admin-messages.ts";
import type { InKeyspace, SessionStamp } from "./data-messages.ts";
import type { FunctionLibrary } from "./function-libraries.ts";

export const RESTORE_CHANGES = ["check", "begin", "addKeyspaces", "finish", "abandon"] as const;
export const RESTORE_STEPS = ["check", "begin", "add", "replay", "readPages", "merge"] as const;

/** Changes the restoring state of the cluster. */
export interface ChangeRestore {
  readonly kind: "changeRestore";
  /** `check` changes nothing, and fails if `begin` would. `begin` replaces a running restore, and returns the new epoch. */
  readonly action: (typeof RESTORE_CHANGES)[number];
  /** A random number that identifies one run of the command. With `abandon`, 0 stands for any. */
  readonly token: number;
  /** `undefined` with `abandon`. */
  readonly catalog: RestoreCatalog | undefined;
  readonly forwarded: boolean;
}

/** What a backup holds besides keys. */
export interface RestoreCatalog {
  readonly shards: number;
  readonly isPinned: boolean;
  readonly nextKeyspace: KeyspaceId;
  /** Sorted by id. */
  readonly keyspaces: readonly Keyspace[];
  /** As the cluster metadata stores them. The system group's leader validates them. */
  readonly users: readonly unknown[];
  readonly libraries: readonly FunctionLibrary[];
}

/** A step of a restore in the group of `shard`. Each can be repeated. */
export interface RestoreData extends InKeyspace {
  readonly kind: "restoreData";
  readonly stamp: SessionStamp;
  readonly shard: ShardId;
  /** The response to the `begin` of `changeRestore`. */
  readonly epoch: number;
  /**
   * - `check`, `begin`: fail if the group has keys, and return the end of its range of shards. `begin` closes the group to clients, deletes
   *   what an earlier restore wrote, and raises the revision above `position`.
   * - `add`, `replay`: `data` holds mutations, and `position` counts the group's earlier ones. They return how many the group has now, and
   *   the client sends the rest again. With `add`, all keys are new.
   * - `readPages`: `data` holds a `copyPages` mutation. Returns `putPage` mutations with the same effect, from the page `position` on.
   * - `merge`: `data` holds keys and records of a leaderless keyspace.
   */
  readonly step: (typeof RESTORE_STEPS)[number];
  readonly position: number;
  readonly data: Uint8Array;
}

export const RESTORING = errorResponse(
  "RESTORING",
  "the cluster is being restored from a backup; nothing was done. If the restore was interrupted, run it again or run: flotilla restore --abandon",
);
