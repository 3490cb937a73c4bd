/**
 * The metadata that the system group agrees on: the cluster's id and settings, its nodes, and the replicas of
 * each shard. Every node has them. They hold the desired replicas. The leaders of the shards create these,
 * and report the current ones back.
 *
 * `version` grows by one with every change. All limits are checked here and depend on the metadata alone, so
 * every node accepts and refuses the same commands.
 */

import type { FunctionChange } from "../../../protocol/client/function-libraries.ts";
import { RESTORING } from "../../../protocol/client/restore-messages.ts";
import type { IndexChange } from "../../../protocol/client/search-indexes.ts";
import { type FeatureLevel, FIRST_LEVEL, type Program } from "../../../protocol/feature-level.ts";
import type { NodeId, ShardId } from "../../../protocol/ids.ts";
import { REPLICAS_MAX } from "../../../protocol/limits.ts";
import { CONFIGURATION_NODES_MAX } from "../../../protocol/peer/configuration-codec.ts";
import type { ConfigurationReport } from "../../../protocol/peer/peer-messages.ts";
import {
  type ClusterRequirements,
  NO_REQUIREMENTS,
  type Requirement,
  type RequirementState,
} from "../../../protocol/requirements.ts";
import { evenRangeOf, formatRange, type ShardRange, shardRange } from "../../../protocol/shard-range.ts";
import type { StoredPause } from "../../../protocol/stored-pause.ts";
import { howToEndReplacement } from "../../health/replacements.ts";
import { SYSTEM_VOTERS_MAX } from "../../placement/system-voters.ts";
import type { CommittedMembers } from "../../raft/configuration.ts";
import {
  faultOfKeyspace,
  type KeyspaceCommand,
  type KeyspaceMetadata,
  NO_KEYSPACES,
} from "../../replica/state/keyspaces.ts";
import type { User } from "../../security/user.ts";
import { faultOfUser, type JoinToken, type UserCommand } from "../../security/user-facts.ts";
import { type ClusterSettings, faultOfLabels, faultOfSettings } from "../../settings/cluster-settings.ts";
import { faultOfRestore, type RestorableMetadata, type RestoreCommand } from "./restore-commands.ts";
import { NO_FUNCTIONS, type StoredFunctions } from "./stored-functions.ts";
import type { PauseCommand } from "./stored-pause.ts";

/**
 * `draining`: the node gets no new replicas, and its replicas move to other nodes. `removed`: the same, and
 * once it has no replicas the others disconnect. Its name is never used again.
 */
export type NodeState = "member" | "draining" | "removed";

export interface NodeFact {
  /** `host:port` where clients and other nodes reach it. */
  readonly address: string;
  /** Its failure domains (`host`, `zone`), and its capacity relative to the others (`weight`). */
  readonly labels: Readonly<Record<string, string>>;
  readonly state: NodeState;
  /** The node that gets its replicas when it leaves; "": placement chooses. */
  readonly successor: NodeId | "";
  /** The node in whose place it joined. See `replacedBy`. */
  readonly replaces?: NodeId;
}

export interface RequestedSplit {
  /** The first shard of the new group. */
  readonly at: ShardId;
  /** Whether a node of 0.9.0 should split the group even if it is pinned. */
  readonly isForced: boolean;
  /** `false`: an operator asked for it. */
  readonly isAutomatic: boolean;
  /**
   * No attempt starts after this time, in milliseconds since the epoch, even if a leader has missed the
   * withdrawal.
   */
  readonly deadlineMs: number;
}

/** A Raft group of shards. */
export interface ReplicaSet {
  readonly shards: ShardRange;
  /** The split that the group's leader should carry out. */
  readonly split?: RequestedSplit | undefined;
  /** Only below feature level 10: a node of 0.9.0 has reported that the group must not split by itself. */
  readonly isPinned?: boolean | undefined;
  /** The first voters of the group. They never change. */
  readonly initialVoters: readonly NodeId[];
  /** The voters that the group should have. The first one should lead it. */
  readonly desiredVoters: readonly NodeId[];
  /**
   * The learners that operators asked for. One that is also among the desired voters had to take over a vote,
   * because no other node could. It becomes a learner again when another node can vote.
   */
  readonly desiredLearners: readonly NodeId[];
  /**
   * The nodes in both lists that an operator promoted. Once such a node is a voter, it leaves
   * `desiredLearners`.
   */
  readonly promoted: readonly NodeId[];
  /** The version of the metadata at the last change of the desired replicas. */
  readonly version: number;
  readonly current: CommittedMembers;
}

export interface ClusterMetadata extends RestorableMetadata {
  /** 0: the cluster is not bootstrapped yet. */
  readonly version: number;
  /** Hexadecimal; empty until the cluster is bootstrapped. */
  readonly clusterId: string;
  /**
   * The settings at the cluster's creation. They never change, because nodes compare them when they connect.
   * See `currentSettings`.
   */
  readonly settings: ClusterSettings;
  /** The number of voters that each group should have, once an operator has changed it. */
  readonly replicas?: number;
  /**
   * `false`: groups split only on request. Below feature level 10, it may be missing. See `isAutoSplitOn`.
   */
  readonly autoSplit?: boolean;
  /** By node: the id of its data directory. */
  readonly incarnations: Readonly<Record<string, string>>;
  readonly nodes: Readonly<Record<string, NodeFact>>;
  /** By shard. The shards of a group share one object. */
  readonly shards: readonly ReplicaSet[];
  /** The number of groups at the bootstrap. Missing: one for each shard. */
  readonly initialGroups?: number;
  /** The voters that the system group should have. All other nodes are learners. */
  readonly systemVoters: readonly NodeId[];
  readonly keyspaces: KeyspaceMetadata;
  /**
   * What the cluster may use (`protocol/feature-level.ts`). Every node that receives this group's log
   * supports it. It never falls.
   */
  readonly featureLevel: FeatureLevel;
  /** By node: what last ran there, as far as it was noted. Empty at level 1. */
  readonly programs: Programs;
  /** Sorted by name. Empty: the cluster knows no users, and checks nothing. */
  readonly users: readonly User[];
  readonly tokens: readonly JoinToken[];
  readonly requirements: ClusterRequirements;
  readonly functions: StoredFunctions;
  /** The latest time that a complete backup covers, in milliseconds since the epoch. */
  readonly backupMs?: number;
  /** Missing until the first CLIENT PAUSE. */
  readonly pause?: StoredPause;
  /** The nodes whose tables are damaged or incomplete. Missing if there are none. */
  readonly damagedNodes?: readonly NodeId[];
  /** The only node that may rebuild itself now. */
  readonly rebuildingNode?: NodeId;
  /** The nodes that were members when another one was salvaged. They may have data that it has lost. */
  readonly olderThanSalvage?: readonly NodeId[];
}

export type Programs = Readonly<Record<string, Program>>;

export const NO_METADATA: ClusterMetadata = {
  version: 0,
  clusterId: "",
  settings: { shards: 0, replicas: 0, virtualNodes: 0 },
  incarnations: {},
  nodes: {},
  shards: [],
  systemVoters: [],
  keyspaces: NO_KEYSPACES,
  featureLevel: FIRST_LEVEL,
  programs: {},
  users: [],
  tokens: [],
  requirements: NO_REQUIREMENTS,
  functions: NO_FUNCTIONS,
  epoch: 0,
  lostNodes: [],
};

export type SystemCommand =
  /** Creates the cluster. Only the first of these commands has an effect. */
  | {
      readonly kind: "bootstrap";
      readonly clusterId: string;
      readonly settings: ClusterSettings;
      readonly nodes: Readonly<Record<string, NodeFact>>;
      readonly incarnations: Readonly<Record<string, string>>;
      /** Without it, the cluster starts at the first feature level, with one group for each shard. */
      readonly start?: {
        readonly featureLevel: FeatureLevel;
        readonly programs: Programs;
        readonly autoSplit?: boolean;
      };
      /** By group. The groups divide the shards evenly. */
      readonly sets: readonly (readonly NodeId[])[];
      readonly systemVoters: readonly NodeId[];
    }
  /** Admits a node and binds its name to its data directory, or updates its address and labels. */
  | {
      readonly kind: "admit";
      readonly node: NodeId;
      readonly incarnation: string;
      readonly address: string;
      readonly labels: Readonly<Record<string, string>>;
      /** The hash of the token with which the node joins. It is used up. */
      readonly token?: string;
      /** Has no effect on a node that is a member already. */
      readonly replaces?: NodeId;
    }
  | {
      readonly kind: "changeState";
      readonly node: NodeId;
      readonly state: NodeState;
      readonly successor: NodeId | "";
    }
  /** Changes the desired replicas of shards. A change that is based on an old version is ignored. */
  | { readonly kind: "changeReplicas"; readonly changes: readonly ReplicaChange[] }
  | { readonly kind: "systemVoters"; readonly voters: readonly NodeId[] }
  /** Sets the number of voters that each group should have. */
  | { readonly kind: "setReplicas"; readonly replicas: number }
  | { readonly kind: "setAutoSplit"; readonly isOn: boolean }
  /** Asks the group with exactly these shards to split. Without `split`, withdraws the request. */
  | { readonly kind: "requestSplit"; readonly shards: ShardRange; readonly split?: RequestedSplit }
  /**
   * Records the current members of groups, and the children of splits. Old reports are ignored.
   */
  | { readonly kind: "reportMembers"; readonly reports: readonly ConfigurationReport[] }
  /**
   * Raises the feature level. `programs` has every node that receives the log; all of them support the level.
   */
  | { readonly kind: "raiseLevel"; readonly to: FeatureLevel; readonly programs: Programs }
  | { readonly kind: "notePrograms"; readonly programs: Programs }
  /**
   * Has an effect only in the state `from`, so that a repeated proposal cannot undo an administrator's
   * change.
   */
  | {
      readonly kind: "changeRequirement";
      readonly name: Requirement;
      readonly from: RequirementState;
      readonly to: RequirementState;
    }
  | { readonly kind: "changeFunctions"; readonly change: FunctionChange }
  | { readonly kind: "changeIndexes"; readonly change: IndexChange }
  | { readonly kind: "recordBackup"; readonly timeMs: number }
  /** Records what a node reports about its disk, and grants or ends its rebuild. */
  | {
      readonly kind: "noteDamage";
      readonly node: NodeId;
      readonly isDamaged: boolean;
      readonly wantsRebuild: boolean;
      readonly isSalvaged: boolean;
    }
  | KeyspaceCommand
  | PauseCommand
  | RestoreCommand
  | UserCommand;

export interface ReplicaChange {
  readonly shard: number;
  /** The version of the replica set that the change is based on. */
  readonly version: number;
  readonly desiredVoters: readonly NodeId[];
  /** Default: unchanged. */
  readonly desiredLearners?: readonly NodeId[];
  /** The desired learners that an operator promoted to voters. */
  readonly promoted?: readonly NodeId[];
}

/** The maximum number of node names that a cluster ever uses, including those of removed nodes. */
export const NAMES_MAX = 8192;
/** A node's copy of the metadata counts as current while it is younger than this. */
export const METADATA_AGE_MS_MAX = 2000;
const ADDRESS_CHARACTERS_MAX = 262;

/** Why a command is invalid, or `undefined`. Outdated parts of a command are ignored, and no fault. */
export function faultOf(metadata: ClusterMetadata, command: SystemCommand): string | undefined {
  if (command.kind === "bootstrap") return faultOfBootstrap(metadata, command);
  if (metadata.clusterId === "") return "the cluster is not bootstrapped yet";
  switch (command.kind) {
    case "admit":
      return faultOfAdmission(metadata, command);
    case "changeState":
      return faultOfState(metadata, command);
    case "changeReplicas":
      for (const { shard, desiredVoters, desiredLearners = [] } of command.changes) {
        if (metadata.shards[shard] === undefined) return `there is no shard ${shard}`;
        const fault =
          faultOfNodes(metadata, desiredVoters, REPLICAS_MAX) ?? faultOfLearners(metadata, desiredLearners);
        if (fault !== undefined) return `shard ${shard}: ${fault}`;
      }
      return undefined;
    case "requestSplit": {
      const { shards, split } = command;
      const current = metadata.shards[shards.first]?.shards;
      if (current?.first !== shards.first || current.end !== shards.end)
        return `no group serves exactly ${formatRange(shards)}`;
      const isInside = split === undefined || (split.at > shards.first && split.at < shards.end);
      return isInside ? undefined : `cannot split ${formatRange(shards)} before shard ${split.at}`;
    }
    case "systemVoters":
      return faultOfNodes(metadata, command.voters, SYSTEM_VOTERS_MAX);
    case "setReplicas":
      return faultOfReplicas(metadata, command.replicas);
    case "reportMembers": {
      const unknown = command.reports.find(({ shard }) => metadata.shards[shard] === undefined);
      return unknown === undefined ? undefined : `there is no shard ${unknown.shard}`;
    }
    case "createKeyspace":
      return metadata.restore?.isRunning
        ? RESTORING.message
        : faultOfKeyspace(metadata.keyspaces, command.name);
    case "changeKeyspace":
    case "limitKeyspace":
    case "setRedelivery":
    case "dropKeyspace":
      return metadata.restore?.isRunning ? RESTORING.message : undefined;
    case "noteRecovery":
    case "beginRestore":
    case "restoreKeyspaces":
    case "finishRestore":
    case "abandonRestore":
      return faultOfRestore(metadata, command);
    case "raiseLevel":
      return faultOfLevel(metadata, command);
    case "changeUser":
      return faultOfUser(metadata.users, command.user, command.rules);
    case "noteDamage":
      return faultOfNames(metadata, [command.node]);
    case "setAutoSplit":
    case "notePrograms":
    case "addToken":
    case "changeRequirement":
    case "changeFunctions":
    case "changeIndexes":
    case "recordBackup":
    case "pauseClients":
      return undefined;
  }
}

function faultOfBootstrap(
  metadata: ClusterMetadata,
  { settings, nodes, sets, systemVoters, start }: Extract<SystemCommand, { kind: "bootstrap" }>,
): string | undefined {
  if (metadata.clusterId !== "") return "the cluster is bootstrapped already";
  const bootstrapped = { ...metadata, nodes };
  const fault = faultOfSettings(settings) ?? faultOfNodes(bootstrapped, systemVoters, SYSTEM_VOTERS_MAX);
  if (fault !== undefined) return fault;
  if (sets.length > settings.shards || sets.length < (start === undefined ? settings.shards : 1))
    return `${settings.shards} shards need as many replica sets, found ${sets.length}`;
  for (const set of sets) {
    const wrong = faultOfNodes(bootstrapped, set, REPLICAS_MAX);
    if (wrong !== undefined) return wrong;
  }
  return undefined;
}

export const USED_TOKEN = "the token was used already";

function faultOfAdmission(
  { nodes, incarnations, tokens }: ClusterMetadata,
  { node, incarnation, address, labels, token, replaces }: Extract<SystemCommand, { kind: "admit" }>,
): string | undefined {
  const isUsed = incarnations[node] !== incarnation && !tokens.some(({ hash }) => hash === token);
  if (token !== undefined && isUsed) return USED_TOKEN;
  const known = nodes[node];
  if (known?.state === "removed") {
    return `${node} was removed from the cluster, and its name can't be used again; choose another name`;
  }
  const bound = incarnations[node];
  if (bound !== undefined && bound !== incarnation) {
    return `${node} is already a member, at ${known?.address}, with another data directory (incarnation ${bound}, not ${incarnation})`;
  }
  if (address === "" || address.length > ADDRESS_CHARACTERS_MAX)
    return `the address of ${node} must have 1 to ${ADDRESS_CHARACTERS_MAX} characters, found "${address}"`;
  if (known === undefined) {
    const members = Object.values(nodes).filter(({ state }) => state !== "removed").length;
    if (members >= CONFIGURATION_NODES_MAX) {
      return `a cluster can have ${CONFIGURATION_NODES_MAX} nodes, and all are in use`;
    }
    if (Object.keys(nodes).length >= NAMES_MAX) {
      return `a cluster can use ${NAMES_MAX} node names, including those of removed nodes, and all are used`;
    }
    const fault = replaces === undefined ? undefined : faultOfReplacing(nodes, replaces);
    if (fault !== undefined) return fault;
  }
  return faultOfLabels(labels);
}

/** Why no new node can join in place of `old`. A node takes part in one replacement at a time. */
function faultOfReplacing(nodes: ClusterMetadata["nodes"], old: NodeId): string | undefined {
  if (!Object.hasOwn(nodes, old)) {
    const members = Object.keys(nodes).filter((id) => nodes[id]!.state !== "removed");
    return `there is no node ${old} to replace; the members are ${members.sort().join(", ")}`;
  }
  if (nodes[old]!.state === "removed") return `${old} is already removed; join without --replaces`;
  return unfinishedReplacement(nodes, old) ?? unfinishedReplacement(nodes, replacedBy(nodes, old));
}

/** Says how to end the replacement of `old`, if a node other than `except` has begun one. */
function unfinishedReplacement(
  nodes: ClusterMetadata["nodes"],
  old: NodeId | undefined,
  except = "",
): string | undefined {
  const next = old && Object.keys(nodes).find((id) => id !== except && replacedBy(nodes, id) === old);
  return next && howToEndReplacement(old, next);
}

function faultOfLevel(
  { nodes, featureLevel }: ClusterMetadata,
  { to: { level }, programs }: Extract<SystemCommand, { kind: "raiseLevel" }>,
): string | undefined {
  if (level <= featureLevel.level) return `the feature level is already ${featureLevel.level}`;
  const lacking = Object.keys(nodes).find(
    (node) => nodes[node]!.state !== "removed" && (programs[node]?.featureLevel ?? 0) < level,
  );
  return lacking === undefined ? undefined : `${lacking} is not known to support feature level ${level}`;
}

function faultOfReplicas(metadata: ClusterMetadata, replicas: number): string | undefined {
  const settings = currentSettings(metadata);
  const fault = faultOfSettings({ ...settings, replicas });
  if (fault !== undefined || replicas >= settings.replicas) return fault;
  for (const { name, quorum } of metadata.keyspaces.live) {
    for (const access of ["read", "write"] as const) {
      const level = quorum?.[access];
      if (typeof level === "number" && level > replicas)
        return `each ${access} in the keyspace ${name} needs ${level} replicas; lower that level first`;
    }
  }
  return undefined;
}

function faultOfState(
  { nodes }: ClusterMetadata,
  { node, state, successor }: Extract<SystemCommand, { kind: "changeState" }>,
): string | undefined {
  const known = Object.hasOwn(nodes, node) ? nodes[node] : undefined;
  if (known === undefined) return `there is no node ${node}`;
  if (known.state === "removed") return `${node} is already removed`;
  if (known.state === state && known.successor === successor)
    return `${node} is already ${state === "member" ? "a member" : state}`;
  if (successor !== "" && nodes[successor] === undefined) {
    return `there is no node ${successor} to replace ${node}: start it with --join and --replaces ${node} first`;
  }
  if (successor !== "" && (successor === node || nodes[successor]?.state !== "member")) {
    return `${successor} can't replace ${node}: the replacement must be another node that neither drains nor is removed`;
  }
  const unfinished = successor === "" ? undefined : unfinishedReplacement(nodes, node, successor);
  if (unfinished !== undefined) return unfinished;
  // This would end two replacements with one removal, and the additional node would split the groups.
  if (replacedBy(nodes, node) !== undefined && replacedBy(nodes, successor) !== undefined)
    return unfinishedReplacement(nodes, replacedBy(nodes, successor));
  if (state === "member") return undefined;
  const hasOther = Object.keys(nodes).some((other) => other !== node && nodes[other]!.state === "member");
  return hasOther ? undefined : `${node} is the last member: no other node could take its data`;
}

/** Why `list` can't be a set of voters, or `undefined`. */
function faultOfNodes(metadata: ClusterMetadata, list: readonly NodeId[], max: number): string | undefined {
  if (list.length === 0 || list.length > max)
    return `the number of voters must be from 1 to ${max}, found ${list.length}`;
  return faultOfNames(metadata, list);
}

/** Why `list` can't be the learners of a shard, or `undefined`. */
function faultOfLearners(metadata: ClusterMetadata, list: readonly NodeId[]): string | undefined {
  if (list.length > REPLICAS_MAX) {
    return `a shard can have ${REPLICAS_MAX} learners, found ${list.length}`;
  }
  return faultOfNames(metadata, list);
}

function faultOfNames({ nodes }: ClusterMetadata, list: readonly NodeId[]): string | undefined {
  for (const [at, node] of list.entries()) {
    if (!Object.hasOwn(nodes, node)) return `there is no node ${node}`;
    if (list.indexOf(node) !== at) return `${node} is listed twice`;
  }
  return undefined;
}

/** The member that `node` has joined to replace. The two count as one node until either is removed. */
export function replacedBy(nodes: ClusterMetadata["nodes"], node: string): NodeId | undefined {
  const old = nodes[node]?.replaces;
  return old === undefined || [node, old].some((id) => nodes[id]!.state === "removed") ? undefined : old;
}

/** The settings that apply now: those of the cluster's creation, with the current number of replicas. */
export function currentSettings({
  settings,
  replicas = settings.replicas,
}: Pick<ClusterMetadata, "settings" | "replicas">): ClusterSettings {
  return { ...settings, replicas };
}

/** The groups in the order of their shards. `sets`: by shard. */
export function groupsOf(sets: readonly ReplicaSet[]): ReplicaSet[] {
  return sets.filter(({ shards }, shard) => shards.first === shard);
}

/** The range of the group that served a shard at the bootstrap. */
export function initialRangeOf(
  { settings, initialGroups }: Pick<ClusterMetadata, "settings" | "initialGroups">,
  shard: number,
): ShardRange {
  return initialGroups === undefined ? shardRange(shard) : evenRangeOf(shard, settings.shards, initialGroups);
}

/** The desired learners that do not have to vote for now. */
export function learnersOf({
  desiredVoters,
  desiredLearners,
}: Pick<ReplicaSet, "desiredVoters" | "desiredLearners">): NodeId[] {
  return desiredLearners.filter((node) => !desiredVoters.includes(node));
}

/** Whether `node` holds the shard, or should. */
export function isReplicaNode(set: ReplicaSet, node: NodeId): boolean {
  return replicaNodesOf(set).includes(node);
}

/** The nodes that hold the shard or should; some of them twice. */
export function replicaNodesOf({ desiredVoters, desiredLearners, current }: ReplicaSet): readonly NodeId[] {
  return [...desiredVoters, ...desiredLearners, ...current.voters, ...current.outgoing, ...current.learners];
}
