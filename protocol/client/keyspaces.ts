/** Keyspaces and their settings. */

import { DEFAULT_KEYSPACE, type KeyspaceId, keyspaceId } from "../ids.ts";
import { REPLICAS_MAX } from "../limits.ts";
import {
  boolean,
  keyspaceIdSchema,
  list,
  oneOf,
  optional,
  type RecordOf,
  record,
  type Schema,
  text,
  whole,
} from "../schema.ts";
import type { QuorumLevel } from "./data-messages.ts";

/** The order of both lists is part of the wire format. */
export const KEYSPACE_MODES = ["raft", "quorum"] as const;
export const CONFLICTS = ["lww", "siblings", "counter"] as const;

/** How a keyspace is replicated: by the Raft groups of its shards, or without leaders (`quorum`). */
export type KeyspaceMode = (typeof KEYSPACE_MODES)[number];

const quorumLevelSchema: Schema<QuorumLevel> = (value, path) =>
  typeof value === "string"
    ? oneOf("one", "quorum", "all")(value, path)
    : whole(1, REPLICAS_MAX)(value, path);

/** How a leaderless keyspace treats requests. */
export interface QuorumSettings extends RecordOf<typeof quorumSettings> {}
const quorumSettings = {
  /** How many replicas answer a read, and a write, that does not say so itself. */
  read: quorumLevelSchema,
  write: quorumLevelSchema,
  /**
   * `lww`: the last writer wins; `siblings`: concurrent values all stay; `counter`: values are numbers, and
   * increments add up.
   */
  conflicts: oneOf(...CONFLICTS),
  /**
   * Whether a hint on the coordinator's disk counts as the acknowledgement of a replica that does not answer.
   */
  sloppy: optional<boolean | undefined>(boolean),
};
export const quorumSettingsSchema = record<QuorumSettings>(quorumSettings);

/** The order is part of the wire format. */
export const WHEN_FULL = ["refuse", "evict", "evict-expiring"] as const;

export const NO_LEADERLESS_LIMIT =
  "a leaderless keyspace cannot have a size limit: its replicas may differ, and no leader could count or evict its keys";

export const NO_LEADERLESS_REDELIVERY =
  "a leaderless keyspace has no lists or sorted sets, so it has nothing to redeliver; keep queues in a keyspace of the mode raft";

/** Why redelivery cannot simply be turned off below feature level 10. */
export function howToKeepRedeliveryOff(name: string): string {
  return `the end of the upgrade would turn redelivery on again; repeat this afterwards, or start the upgraded nodes with --keep-redelivery-off ${name}`;
}

/** The size limit of a keyspace of the mode `raft`. */
export interface SizeLimit extends RecordOf<typeof sizeLimit> {}
const sizeLimit = {
  /** The maximum number of bytes of keys and values. Replicas and disk space do not count. */
  bytes: whole(1, Number.MAX_SAFE_INTEGER),
  /**
   * `refuse` writes that could add data, `evict` the keys that were used least recently, or evict only keys
   * with an expiry time.
   */
  whenFull: oneOf(...WHEN_FULL),
};
export const sizeLimitSchema = record<SizeLimit>(sizeLimit);

/** By keyspace; `undefined` is the default one. */
export type SizeLimits = ReadonlyMap<KeyspaceId | undefined, SizeLimit>;

/** A created keyspace. `default` always exists, and is in no list. */
export interface Keyspace extends RecordOf<typeof keyspace> {}
const keyspace = {
  id: keyspaceIdSchema,
  name: text,
  mode: oneOf(...KEYSPACE_MODES),
  /** Of a keyspace of the mode `quorum`. */
  quorum: optional<QuorumSettings | undefined>(quorumSettingsSchema),
  /**
   * All its keys lie in one shard, the one of `slotOfKeyspace`, so that a command can change any of them
   * together.
   */
  colocated: optional<boolean | undefined>(boolean),
  limit: optional<SizeLimit | undefined>(sizeLimitSchema),
  /**
   * If the reply to a blocking pop does not reach the client's socket, the elements return to their key. From
   * feature level 10 on, every keyspace of the mode `raft` has a value.
   */
  redeliver: optional<boolean | undefined>(boolean),
};
export const keyspacesSchema = list(record<Keyspace>(keyspace));

/** The options that the default keyspace can have. */
export type DefaultOptions = Pick<Keyspace, "limit" | "redeliver">;

/** The default keyspace, as the command line and the HTTP API list it. */
export function defaultKeyspace({ limit, redeliver }: DefaultOptions): Keyspace {
  const options = { ...(limit && { limit }), ...(redeliver !== undefined && { redeliver }) };
  return { id: keyspaceId(0), name: DEFAULT_KEYSPACE, mode: "raft", ...options };
}
