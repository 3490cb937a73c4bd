/**
 * The keyspaces, which are a part of the system group's metadata. A keyspace has an id, which prefixes its
 * keys in every shard and is never used again, and a name, which can be reused after a drop.
 *
 * A drop takes effect when the system group commits it: requests with the id fail from then on. The shards
 * delete the keys later. The leader of each shard notices that the metadata counts more drops than its shard
 * has applied, and proposes the list of live keyspaces to its log (`keyspace-gate.ts`).
 */

import { quorumSettingsSchema, type SizeLimit, sizeLimitSchema } from "../../../protocol/client/keyspaces.ts";
import { DEFAULT_KEYSPACE, isKeyspaceName, type KeyspaceId, keyspaceId } from "../../../protocol/ids.ts";
import { KEYSPACES_MAX } from "../../../protocol/limits.ts";
import type { KeepKeyspaces } from "../../../protocol/log/log-command.ts";
import type { Keyspace, QuorumLevel, QuorumSettings } from "../../../protocol/messages.ts";
import {
  boolean,
  keyspaceIdSchema,
  list,
  oneOf,
  optional,
  record,
  type Schema,
  text,
  whole,
} from "../../../protocol/schema.ts";

export interface KeyspaceFact extends Keyspace {
  /**
   * The random token of the request that created it. The same request, sent again, creates no second
   * keyspace.
   */
  readonly token: number;
}

export interface KeyspaceMetadata {
  /** Grows by one with every change. */
  readonly version: number;
  /** The id of the next keyspace. */
  readonly next: KeyspaceId;
  /** The number of drops so far. */
  readonly drops: number;
  /** The existing keyspaces by id, without `default`. */
  readonly live: readonly KeyspaceFact[];
  readonly defaultLimit?: SizeLimit | undefined;
  readonly defaultRedeliver?: boolean | undefined;
}

export type KeyspaceCommand =
  /** No effect if `faultOfKeyspace` finds a fault. */
  | {
      readonly kind: "createKeyspace";
      readonly name: string;
      readonly token: number;
      /** Of a leaderless keyspace. */
      readonly quorum?: QuorumSettings | undefined;
      readonly colocated?: boolean | undefined;
      readonly redeliver?: boolean | undefined;
    }
  /** No effect if the keyspace does not exist. */
  | { readonly kind: "dropKeyspace"; readonly id: KeyspaceId }
  /** The same, and if it is leaderless. Without `id`, it is the default keyspace. */
  | {
      readonly kind: "limitKeyspace";
      readonly id?: KeyspaceId | undefined;
      readonly limit?: SizeLimit | undefined;
    }
  /** No effect if the keyspace does not exist, or is leaderless. Without `id`, it is the default keyspace. */
  | { readonly kind: "setRedelivery"; readonly id?: KeyspaceId | undefined; readonly isOn: boolean }
  /** No effect if the keyspace does not exist, or is not leaderless. */
  | {
      readonly kind: "changeKeyspace";
      readonly id: KeyspaceId;
      readonly read: QuorumLevel;
      readonly write: QuorumLevel;
    };

export const NO_KEYSPACES: KeyspaceMetadata = { version: 0, next: keyspaceId(1), drops: 0, live: [] };

const count = whole(0, Number.MAX_SAFE_INTEGER);
/** Checks the part of a dump that another node sent. */
export const keyspaceMetadataSchema: Schema<KeyspaceMetadata> = record<KeyspaceMetadata>({
  version: count,
  next: keyspaceIdSchema,
  drops: count,
  live: list(
    record<KeyspaceFact>({
      id: keyspaceIdSchema,
      name: text,
      mode: oneOf("raft", "quorum"),
      quorum: optional(quorumSettingsSchema),
      colocated: optional(boolean),
      limit: optional(sizeLimitSchema),
      redeliver: optional(boolean),
      token: count,
    }),
  ),
  defaultLimit: optional(sizeLimitSchema),
  defaultRedeliver: optional(boolean),
});

/** Why a keyspace with this name can't be created, or `undefined`. */
export function faultOfKeyspace({ live }: KeyspaceMetadata, name: string): string | undefined {
  if (!isKeyspaceName(name)) {
    return `a keyspace name must start with a letter or a digit and have 1 to 64 of A-Z a-z 0-9 . _ -, found "${name}"`;
  }
  // Redis clients select the default keyspace by the number 0.
  if (name === DEFAULT_KEYSPACE || /^0+$/.test(name))
    return `${name} is the default keyspace, which always exists`;
  if (live.some((one) => one.name === name)) return `keyspace ${name} exists already`;
  return live.length >= KEYSPACES_MAX
    ? `a cluster can have ${KEYSPACES_MAX} keyspaces, and all exist already`
    : undefined;
}

/**
 * The metadata after `command`: the same object if it has no effect. `redeliversByDefault` holds from feature
 * level 10 on. Below that level, "off" is stored as a missing value.
 */
export function afterCommand(
  metadata: KeyspaceMetadata,
  command: KeyspaceCommand,
  redeliversByDefault: boolean,
): KeyspaceMetadata {
  const { version, next, drops, live } = metadata;
  const stores = (isOn: boolean): boolean => isOn || redeliversByDefault;
  if (command.kind === "createKeyspace") {
    const { name, quorum, colocated, redeliver = redeliversByDefault, token } = command;
    if (faultOfKeyspace(metadata, name) !== undefined) return metadata;
    const fact: KeyspaceFact =
      quorum === undefined
        ? {
            id: next,
            name,
            mode: "raft",
            token,
            ...(colocated && { colocated }),
            ...(stores(redeliver) && { redeliver }),
          }
        : { id: next, name, mode: "quorum", quorum, token };
    return { ...metadata, version: version + 1, next: keyspaceId(next + 1), live: [...live, fact] };
  }
  if (command.kind === "changeKeyspace") {
    const { id, read, write } = command;
    const at = live.findIndex((keyspace) => keyspace.id === id);
    const { quorum } = live[at] ?? {};
    if (quorum === undefined || (quorum.read === read && quorum.write === write)) return metadata;
    const changed = live.with(at, { ...live[at]!, quorum: { ...quorum, read, write } });
    return { ...metadata, version: version + 1, live: changed };
  }
  if (command.kind === "limitKeyspace") {
    const { id, limit } = command;
    const { defaultLimit: _, ...others } = metadata;
    if (id === undefined) return { ...others, version: version + 1, ...(limit && { defaultLimit: limit }) };
    const at = live.findIndex((keyspace) => keyspace.id === id && keyspace.mode === "raft");
    if (at < 0) return metadata;
    const { limit: __, ...fact } = live[at]!;
    return { ...metadata, version: version + 1, live: live.with(at, { ...fact, ...(limit && { limit }) }) };
  }
  if (command.kind === "setRedelivery") {
    const { id, isOn } = command;
    const { defaultRedeliver: _, ...others } = metadata;
    if (id === undefined)
      return { ...others, version: version + 1, ...(stores(isOn) && { defaultRedeliver: isOn }) };
    const at = live.findIndex((keyspace) => keyspace.id === id && keyspace.mode === "raft");
    if (at < 0) return metadata;
    const { redeliver: __, ...fact } = live[at]!;
    const changed = live.with(at, { ...fact, ...(stores(isOn) && { redeliver: isOn }) });
    return { ...metadata, version: version + 1, live: changed };
  }
  const left = live.filter(({ id }) => id !== command.id);
  return left.length === live.length
    ? metadata
    : { ...metadata, version: version + 1, drops: drops + 1, live: left };
}

/** Gives every keyspace of the mode `raft` that has no value for redelivery the result of `isOn`. */
export function withRedelivery(
  metadata: KeyspaceMetadata,
  isOn: (name: string) => boolean,
): KeyspaceMetadata {
  return {
    ...metadata,
    defaultRedeliver: metadata.defaultRedeliver ?? isOn(DEFAULT_KEYSPACE),
    live: metadata.live.map((fact) =>
      fact.mode === "raft" ? { ...fact, redeliver: fact.redeliver ?? isOn(fact.name) } : fact,
    ),
  };
}

/** The command that tells a shard of all drops. */
export function keepCommand({ drops, next, live }: KeyspaceMetadata): KeepKeyspaces {
  return { kind: "keepKeyspaces", drops, next, live: live.map(({ id }) => id) };
}
