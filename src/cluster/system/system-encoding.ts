/**
 * The system group's commands and metadata as its log, its snapshots and the engine hold them: CBOR maps,
 * with fixed property names. These names are a format. A name in the code may change, and
 * the mapping here changes with it.
 */

import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import {
  expectSupport,
  type FeatureLevel,
  FIRST_LEVEL,
  featureLevelSchema,
  programSchema,
} from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { shardId } from "../../../protocol/ids.ts";
import { REPLICAS_MAX, SHARDS_MAX } from "../../../protocol/limits.ts";
import { clusterSettingsSchema } from "../../../protocol/peer/peer-messages.ts";
import { NO_REQUIREMENTS, requirementsSchema, storedRequirements } from "../../../protocol/requirements.ts";
import {
  boolean,
  dictionary,
  list,
  node,
  oneOf,
  optional,
  record,
  type Schema,
  text,
  whole,
} from "../../../protocol/schema.ts";
import { shardRange, widthOf } from "../../../protocol/shard-range.ts";
import { storedPauseSchema } from "../../../protocol/stored-pause.ts";
import type { CommittedMembers } from "../../raft/configuration.ts";
import { type KeyspaceCommand, keyspaceMetadataSchema } from "../../replica/state/keyspaces.ts";
import { tokensSchema, type UserCommand, usersSchema } from "../../security/user-facts.ts";
import type {
  ClusterMetadata,
  NodeFact,
  ReplicaChange,
  ReplicaSet,
  RequestedSplit,
  SystemCommand,
} from "./cluster-metadata.ts";
import { groupsOf } from "./cluster-metadata.ts";
import { clusterRestoreSchema, type RestoreCommand } from "./restore-commands.ts";
import { NO_FUNCTIONS, storedFunctionsSchema } from "./stored-functions.ts";
import { storedIndexesSchema } from "./stored-indexes.ts";

type Command<Kind extends SystemCommand["kind"]> = Extract<SystemCommand, { kind: Kind }>;

type StoredCommand =
  | (Omit<Command<"bootstrap">, "kind"> & { readonly kind: "found" })
  | (Omit<Command<"changeState">, "kind"> & { readonly kind: "state" })
  | { readonly kind: "wanted"; readonly changes: readonly StoredChange[] }
  | { readonly kind: "actual"; readonly reports: Command<"reportMembers">["reports"] }
  | Command<"admit">
  | Command<"requestSplit">
  | Command<"systemVoters">
  | Command<"setReplicas">
  | Command<"setAutoSplit">
  | Command<"raiseLevel">
  | Command<"notePrograms">
  | Command<"changeRequirement">
  | Command<"changeFunctions">
  | Command<"changeIndexes">
  | RestoreCommand
  | Command<"recordBackup">
  | Command<"pauseClients">
  | Command<"noteDamage">
  | UserCommand
  | KeyspaceCommand;

interface StoredChange {
  readonly shard: number;
  readonly version: number;
  readonly wanted: readonly NodeId[];
  readonly copies?: readonly NodeId[];
  readonly promoted?: readonly NodeId[];
}

interface StoredSet extends Pick<ReplicaSet, "split" | "isPinned"> {
  /** The number of shards, if it is more than one. */
  readonly width?: number;
  readonly first: readonly NodeId[];
  readonly wanted: readonly NodeId[];
  readonly copies: readonly NodeId[];
  readonly promoted: readonly NodeId[];
  readonly version: number;
  readonly actual: CommittedMembers;
}

export interface StoredMetadata
  extends Omit<
    ClusterMetadata,
    | "shards"
    | "featureLevel"
    | "programs"
    | "users"
    | "tokens"
    | "requirements"
    | "functions"
    | "epoch"
    | "lostNodes"
  > {
  /** By group. */
  readonly shards: readonly StoredSet[];
  /** These four are missing in a dump of feature level 1. */
  readonly featureLevel?: FeatureLevel;
  readonly programs?: ClusterMetadata["programs"];
  readonly users?: ClusterMetadata["users"];
  readonly tokens?: ClusterMetadata["tokens"];
  readonly requirements?: ClusterMetadata["requirements"];
  /** Missing until the first change. */
  readonly functions?: ClusterMetadata["functions"];
  /** Both are missing while the epoch is 0. */
  readonly epoch?: number;
  readonly lostNodes?: readonly NodeId[];
}

/** What `SystemMachine` applies. Borrowed until the next call of `encodeObject`. */
export function encodeSystemCommand(command: SystemCommand): Uint8Array {
  const stored = toStored(command);
  const requires = requirementOf(command);
  return encodeObject(requires === undefined ? stored : { ...stored, requires });
}

/**
 * Reads a command from the group's own log, which is trusted. Throws `NewerVersionError` if this version
 * does not support it.
 */
export function decodeSystemCommand(bytes: Uint8Array): SystemCommand {
  const { requires, ...stored } = decodeObject(bytes) as StoredCommand & { readonly requires?: FeatureLevel };
  if (requires !== undefined) {
    expectSupport(`the command "${stored.kind}" in the log of the system group`, requires);
  }
  return fromStored(stored as StoredCommand);
}

/**
 * The level that a command gives to the cluster. A node that does not support it must not apply the command.
 */
function requirementOf(command: SystemCommand): FeatureLevel | undefined {
  if (command.kind === "raiseLevel") return command.to;
  return command.kind === "bootstrap" ? command.start?.featureLevel : undefined;
}

function toStored(command: SystemCommand): StoredCommand {
  switch (command.kind) {
    case "bootstrap":
      return { ...command, kind: "found" };
    case "changeState":
      return { ...command, kind: "state" };
    case "changeReplicas":
      return { kind: "wanted", changes: command.changes.map(toStoredChange) };
    case "reportMembers":
      return { kind: "actual", reports: command.reports };
    default:
      return command;
  }
}

function fromStored(command: StoredCommand): SystemCommand {
  switch (command.kind) {
    case "found":
      return { ...command, kind: "bootstrap" };
    case "state":
      return { ...command, kind: "changeState" };
    case "wanted":
      return { kind: "changeReplicas", changes: command.changes.map(fromStoredChange) };
    case "actual":
      return { kind: "reportMembers", reports: command.reports };
    default:
      return command;
  }
}

function toStoredChange(change: ReplicaChange): StoredChange {
  const { shard, version, desiredVoters, desiredLearners, promoted } = change;
  return {
    shard,
    version,
    wanted: desiredVoters,
    ...(desiredLearners === undefined ? {} : { copies: desiredLearners }),
    ...(promoted === undefined ? {} : { promoted }),
  };
}

function fromStoredChange({ shard, version, wanted, copies, promoted }: StoredChange): ReplicaChange {
  return {
    shard,
    version,
    desiredVoters: wanted,
    ...(copies === undefined ? {} : { desiredLearners: copies }),
    ...(promoted === undefined ? {} : { promoted }),
  };
}

/** The metadata as plain data for a snapshot. */
export function dumpMetadata({
  requirements,
  functions,
  epoch,
  lostNodes,
  ...metadata
}: ClusterMetadata): StoredMetadata {
  return {
    ...metadata,
    shards: groupsOf(metadata.shards).map(toStoredSet),
    ...storedRequirements(requirements),
    ...(functions.tokens.length > 0 && { functions }),
    ...(epoch > 0 && { epoch, lostNodes }),
  };
}

export function restoreMetadata(dump: StoredMetadata): ClusterMetadata {
  const {
    featureLevel = FIRST_LEVEL,
    programs = {},
    users = [],
    tokens = [],
    requirements = NO_REQUIREMENTS,
    functions = NO_FUNCTIONS,
    epoch = 0,
    lostNodes = [],
  } = dump;
  return {
    ...dump,
    shards: fromStoredSets(dump.shards),
    featureLevel,
    programs,
    users,
    tokens,
    requirements,
    functions,
    epoch,
    lostNodes,
  };
}

function toStoredSet(set: ReplicaSet): StoredSet {
  return {
    first: set.initialVoters,
    wanted: set.desiredVoters,
    copies: set.desiredLearners,
    promoted: set.promoted,
    version: set.version,
    actual: set.current,
    ...(widthOf(set.shards) > 1 && { width: widthOf(set.shards) }),
    ...(set.split && { split: set.split }),
    ...(set.isPinned && { isPinned: true }),
  };
}

function fromStoredSets(stored: readonly StoredSet[]): ReplicaSet[] {
  const sets: ReplicaSet[] = [];
  for (const group of stored) {
    const set = fromStoredSet(group, sets.length);
    while (sets.length < set.shards.end) sets.push(set);
  }
  return sets;
}

function fromStoredSet(set: StoredSet, firstShard: number): ReplicaSet {
  return {
    shards: shardRange(firstShard, firstShard + (set.width ?? 1)),
    split: set.split,
    isPinned: set.isPinned,
    initialVoters: set.first,
    desiredVoters: set.wanted,
    desiredLearners: set.copies,
    promoted: set.promoted,
    version: set.version,
    current: set.actual,
  };
}

const nodes = list(node);
const count = whole(0, Number.MAX_SAFE_INTEGER);

/** Checks a dump that another node sent. */
export const storedMetadataSchema: Schema<StoredMetadata> = record<StoredMetadata>({
  version: count,
  clusterId: text,
  settings: clusterSettingsSchema,
  replicas: optional(whole(1, REPLICAS_MAX)),
  autoSplit: optional(boolean),
  initialGroups: optional(whole(1, SHARDS_MAX)),
  incarnations: dictionary(node, text),
  nodes: dictionary(
    node,
    record<NodeFact>({
      address: text,
      labels: dictionary(text, text),
      state: oneOf("member", "draining", "removed"),
      successor: (value, path) => (value === "" ? "" : node(value, path)),
      replaces: optional(node),
    }),
  ),
  shards: list(
    record<StoredSet>({
      width: optional(whole(2, SHARDS_MAX)),
      split: optional(
        record<RequestedSplit>({
          at: (value, path) => shardId(count(value, path)),
          isForced: boolean,
          isAutomatic: boolean,
          deadlineMs: count,
        }),
      ),
      isPinned: optional(boolean),
      first: nodes,
      wanted: nodes,
      copies: nodes,
      promoted: nodes,
      version: count,
      actual: record<CommittedMembers>({
        term: count,
        index: count,
        voters: nodes,
        outgoing: nodes,
        learners: nodes,
      }),
    }),
  ),
  systemVoters: nodes,
  keyspaces: keyspaceMetadataSchema,
  featureLevel: optional(featureLevelSchema),
  programs: optional(dictionary(node, programSchema)),
  users: optional(usersSchema),
  tokens: optional(tokensSchema),
  requirements: optional(requirementsSchema),
  functions: optional(storedFunctionsSchema),
  indexes: optional(storedIndexesSchema),
  epoch: optional(count),
  lostNodes: optional(nodes),
  restore: optional(clusterRestoreSchema),
  backupMs: optional(count),
  pause: optional(storedPauseSchema),
  damagedNodes: optional(nodes),
  rebuildingNode: optional(node),
  olderThanSalvage: optional(nodes),
});
