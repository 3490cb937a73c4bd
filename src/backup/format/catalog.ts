import { type FunctionLibrary, librariesSchema } from "../../../protocol/client/function-libraries.ts";
import { keyspacesSchema, type SizeLimit, sizeLimitSchema } from "../../../protocol/client/keyspaces.ts";
import { indexesSchema, type SearchIndex } from "../../../protocol/client/search-indexes.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { Keyspace, NodeStatus } from "../../../protocol/messages.ts";
import { type ClusterRequirements, requirementsSchema } from "../../../protocol/requirements.ts";
import {
  boolean,
  dictionary,
  keyspaceIdSchema,
  list,
  optional,
  record,
  type Schema,
  text,
  whole,
} from "../../../protocol/schema.ts";
import type { User } from "../../security/user.ts";
import { usersSchema } from "../../security/user-facts.ts";

/** The clients that a node refuses: without a login, without TLS, or without a login from another machine. */
export const PROTECTIONS = ["auth", "tls", "remote"] as const;
export type Protection = (typeof PROTECTIONS)[number];

export function protectionsOf({ access, tls }: NodeStatus): readonly Protection[] {
  const has = {
    auth: access.requires.includes("auth"),
    tls: tls?.isRequired === true,
    remote: !(access.isExposed && (access.isOpen || access.allowsAnonymous)),
  };
  return PROTECTIONS.filter((name) => has[name]);
}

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
  /** Those of the node that has written the catalog. Missing before version 0.10.0. */
  readonly protections?: readonly string[];
  readonly functions: readonly FunctionLibrary[];
  /** The definitions of the search indexes. Missing if there are none. */
  readonly indexes?: readonly SearchIndex[];
  /** The settings that all nodes should agree on, by their flags. Missing before version 0.10.0. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Unused, but version 0.9.0 requires the field. */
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
  protections: optional(list(text)),
  functions: librariesSchema,
  indexes: optional(indexesSchema),
  settings: optional(dictionary(text, text)),
  isPinned: boolean,
});
