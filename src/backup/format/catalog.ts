import { type FunctionLibrary, librariesSchema } from "../../../protocol/client/function-libraries.ts";
import { keyspacesSchema, type SizeLimit, sizeLimitSchema } from "../../../protocol/client/keyspaces.ts";
import { indexesSchema, type SearchIndex } from "../../../protocol/client/search-indexes.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { type ClusterRequirements, requirementsSchema } from "../../../protocol/requirements.ts";
import { boolean, keyspaceIdSchema, optional, record, type Schema, whole } from "../../../protocol/schema.ts";
import type { User } from "../../security/user.ts";
import { usersSchema } from "../../security/user-facts.ts";

/** The part of the cluster metadata that a backup saves. */
export interface Catalog {
  /** The log time of the system group's last entry: no change in this catalog is later. */
  readonly timeMs: number;
  readonly keyspaces: {
    /** The id of the next keyspace. Lower ids that are not live were dropped. */
    readonly next: KeyspaceId;
    readonly drops: number;
    /** By id, without `default`. */
    readonly live: readonly Keyspace[];
    readonly defaultLimit?: SizeLimit | undefined;
    readonly defaultRedeliver?: boolean | undefined;
  };
  /** With the hashes of their passwords. */
  readonly users: readonly User[];
  readonly requirements: ClusterRequirements;
  readonly functions: readonly FunctionLibrary[];
  /** The definitions of the search indexes. Missing if there are none. */
  readonly indexes?: readonly SearchIndex[];
  /** Whether a client has used several shards of any group atomically. */
  readonly isPinned: boolean;
}

export const count: Schema<number> = whole(0, Number.MAX_SAFE_INTEGER);

export const catalogSchema: Schema<Catalog> = record<Catalog>({
  timeMs: count,
  keyspaces: record<Catalog["keyspaces"]>({
    next: keyspaceIdSchema,
    drops: count,
    live: keyspacesSchema,
    defaultLimit: optional(sizeLimitSchema),
    defaultRedeliver: optional(boolean),
  }),
  users: usersSchema,
  requirements: requirementsSchema,
  functions: librariesSchema,
  indexes: optional(indexesSchema),
  isPinned: boolean,
});
