import type { NodeId } from "../../../protocol/ids.ts";
import type { ConfigurationReport } from "../../../protocol/peer/peer-messages.ts";
import {
  evenRangeOf,
  type ShardRange,
  shardRange,
  shardsIn,
  widthOf,
} from "../../../protocol/shard-range.ts";
import type { EntryReader } from "../../replica/state/entry-codec.ts";
import { afterCommand, withRedelivery } from "../../replica/state/keyspaces.ts";
import type { ResponseReceiver, StateMachine } from "../../replica/state/state-machine.ts";
import { afterChange, afterToken } from "../../security/user-facts.ts";
import {
  type ClusterMetadata,
  currentSettings,
  faultOf,
  groupsOf,
  NO_METADATA,
  type ReplicaChange,
  type ReplicaSet,
  type SystemCommand,
} from "./cluster-metadata.ts";
import { afterDamageNote } from "./damage-commands.ts";
import { afterRestoreCommand } from "./restore-commands.ts";
import { storesDefaults, withDefaultsOfLevel } from "./stored-defaults.ts";
import { afterFunctionChange } from "./stored-functions.ts";
import { afterIndexChange, withGrammarOfLevel, withoutOrphanedIndexes } from "./stored-indexes.ts";
import { afterPauseCommand } from "./stored-pause.ts";
import {
  decodeSystemCommand,
  dumpMetadata,
  restoreMetadata,
  type StoredMetadata,
  storedMetadataSchema,
} from "./system-encoding.ts";

/** The state machine of the system group. Its state is the metadata (`cluster-metadata.ts`). */
export class SystemMachine implements StateMachine {
  /** The metadata does not expire. */
  readonly latestDeadlineMs = 0;
  #metadata: ClusterMetadata = NO_METADATA;
  readonly #changed: (metadata: ClusterMetadata) => void;

  /** Calls `changed` after each change of the metadata, also after `restore`. */
  constructor(changed: (metadata: ClusterMetadata) => void) {
    this.#changed = changed;
  }

  get metadata(): ClusterMetadata {
    return this.#metadata;
  }

  apply(commands: EntryReader, _receiver: ResponseReceiver | undefined): void {
    const bytes = commands.rest();
    if (bytes.length === 0) return;
    const next = applied(this.#metadata, decodeSystemCommand(bytes));
    if (next !== this.#metadata) this.#set({ ...next, version: this.#metadata.version + 1 });
  }

  dump(): unknown {
    return dumpMetadata(this.#metadata);
  }

  checkDump(dump: unknown): void {
    storedMetadataSchema(dump, "metadata");
  }

  restore(dump: unknown): void {
    this.#set(restoreMetadata(dump as StoredMetadata));
  }

  #set(metadata: ClusterMetadata): void {
    this.#metadata = metadata;
    this.#changed(metadata);
  }
}

/** The metadata after `command`: the same object if it changes nothing. The caller increments its version. */
export function applied(metadata: ClusterMetadata, command: SystemCommand): ClusterMetadata {
  if (faultOf(metadata, command) !== undefined) return metadata;
  const { nodes, incarnations } = metadata;
  switch (command.kind) {
    case "bootstrap": {
      const { clusterId, settings, systemVoters } = command;
      const initialGroups = command.sets.length;
      const shards: ReplicaSet[] = [];
      for (const voters of command.sets) {
        const range = evenRangeOf(shards.length, settings.shards, initialGroups);
        store(shards, firstSet(range, voters, metadata.version + 1));
      }
      const founded = {
        ...metadata,
        ...command.start,
        ...(initialGroups < settings.shards && { initialGroups }),
        clusterId,
        settings,
        systemVoters,
        shards,
        nodes: command.nodes,
        incarnations: command.incarnations,
      };
      return withDefaultsOfLevel(metadata, founded, command.start?.programs);
    }
    case "admit": {
      const { node, incarnation, address, labels, token, replaces } = command;
      const known = nodes[node];
      const isBound = incarnations[node] !== undefined;
      if (known !== undefined && isBound && known.address === address && sameLabels(known.labels, labels)) {
        return metadata;
      }
      const joined = { state: "member", successor: "", ...(replaces && { replaces }) } as const;
      const fact = { ...(known ?? joined), address, labels };
      return {
        ...metadata,
        nodes: { ...nodes, [node]: fact },
        incarnations: { ...incarnations, [node]: incarnation },
        tokens: token === undefined ? metadata.tokens : metadata.tokens.filter(({ hash }) => hash !== token),
      };
    }
    case "changeState": {
      const { node, state, successor } = command;
      const after = { ...metadata, nodes: { ...nodes, [node]: { ...nodes[node]!, state, successor } } };
      if (successor !== "") {
        // The operator's choice overrides the one that the successor joined with, which may have been a
        // mistake.
        const { replaces: _, ...fact } = nodes[successor]!;
        after.nodes[successor] = fact;
      }
      return state === "member" ? after : withoutLearner(after, node, successor);
    }
    case "changeReplicas":
      return withShards(metadata, command.changes, (set, change, version) =>
        changedReplicas(set, membersOnly(metadata, change), version),
      );
    case "systemVoters":
      return sameList(metadata.systemVoters, command.voters)
        ? metadata
        : { ...metadata, systemVoters: command.voters };
    case "setReplicas":
      return command.replicas === currentSettings(metadata).replicas
        ? metadata
        : { ...metadata, replicas: command.replicas };
    case "setAutoSplit":
      return command.isOn === (metadata.autoSplit ?? true)
        ? metadata
        : { ...metadata, autoSplit: command.isOn };
    case "reportMembers":
      return withShards(
        command.reports.reduce(withSplits, metadata),
        command.reports,
        (set, report, version) => reported(set, report, version, !storesDefaults(metadata)),
      );
    case "requestSplit":
      return withShards(metadata, [{ shard: command.shards.first }], (set) => ({
        ...set,
        split: command.split,
      }));
    case "raiseLevel": {
      const programs = { ...metadata.programs, ...command.programs };
      const raised = withGrammarOfLevel({ ...metadata, featureLevel: command.to, programs });
      return withDefaultsOfLevel(metadata, raised, command.programs);
    }
    case "notePrograms":
      return { ...metadata, programs: { ...metadata.programs, ...command.programs } };
    case "changeUser": {
      const users = afterChange(metadata.users, command.user, command.rules);
      return users === metadata.users ? metadata : { ...metadata, users };
    }
    case "changeRequirement": {
      const { name, from, to } = command;
      if (metadata.requirements[name] !== from) return metadata;
      return { ...metadata, requirements: { ...metadata.requirements, [name]: to } };
    }
    case "changeFunctions": {
      const functions = afterFunctionChange(metadata.functions, command.change);
      return typeof functions === "string" || functions === metadata.functions
        ? metadata
        : { ...metadata, functions };
    }
    case "changeIndexes": {
      const indexes = afterIndexChange(metadata, command.change);
      return typeof indexes === "string" || indexes === metadata.indexes
        ? metadata
        : { ...metadata, indexes };
    }
    case "restoreKeyspaces": {
      const after = withoutOrphanedIndexes(afterRestoreCommand(metadata, command));
      if (!storesDefaults(metadata)) return after;
      const { defaultRedeliver } = command.catalog;
      return { ...after, keyspaces: withRedelivery({ ...after.keyspaces, defaultRedeliver }, () => true) };
    }
    case "noteRecovery":
    case "beginRestore":
    case "finishRestore":
    case "abandonRestore":
      return withoutOrphanedIndexes(afterRestoreCommand(metadata, command));
    case "recordBackup":
      return command.timeMs > (metadata.backupMs ?? 0) ? { ...metadata, backupMs: command.timeMs } : metadata;
    case "pauseClients":
      return { ...metadata, pause: afterPauseCommand(metadata.pause, command) };
    case "noteDamage":
      return afterDamageNote(metadata, command);
    case "addToken":
      return { ...metadata, tokens: afterToken(metadata.tokens, command) };
    case "createKeyspace":
    case "changeKeyspace":
    case "limitKeyspace":
    case "setRedelivery":
    case "dropKeyspace": {
      const keyspaces = afterCommand(metadata.keyspaces, command, storesDefaults(metadata));
      return keyspaces === metadata.keyspaces ? metadata : withoutOrphanedIndexes({ ...metadata, keyspaces });
    }
  }
}

/** Stores a group under each of its shards. */
function store(sets: ReplicaSet[], set: ReplicaSet): void {
  for (const shard of shardsIn(set.shards)) sets[shard] = set;
}

/**
 * A report that starts inside a recorded range comes from the child of a split, requested or not. A parent's
 * report does not record its split, because the child may not have a majority yet, unless the parent has only
 * one member. After a recovery the metadata may lack several splits, so both ends of the reported range
 * count.
 */
function withSplits(metadata: ClusterMetadata, report: ConfigurationReport): ClusterMetadata {
  const { shard, width = 1, term, index, voters, outgoing, learners } = report;
  const isChild = metadata.shards[shard]!.shards.first !== shard;
  if (!isChild && voters.length + learners.length > 1) return metadata;
  return splitAt(splitAt(metadata, shard + width), shard, { term, index, voters, outgoing, learners });
}

/**
 * Records that a group begins at the shard `at`. Without `members`, it has those of its parent until its
 * leader reports.
 */
function splitAt(metadata: ClusterMetadata, at: number, members?: ReplicaSet["current"]): ClusterMetadata {
  const parent = metadata.shards[at];
  if (parent === undefined || parent.shards.first === at) return metadata;
  const { first, end } = parent.shards;
  const both = { ...parent, split: undefined, isPinned: undefined, version: metadata.version + 1 };
  const current = members ?? parent.current;
  const shards = [...metadata.shards];
  store(shards, { ...both, shards: shardRange(first, at) });
  store(
    shards,
    withoutPromoted({ ...both, shards: shardRange(at, end), initialVoters: current.voters, current }),
  );
  return { ...metadata, shards };
}

/**
 * A report counts only for the range that is recorded. Below feature level 10, a node of 0.9.0 may report a
 * pin. That cancels an automatic split, which the node would decline.
 */
function reported(
  set: ReplicaSet,
  report: ConfigurationReport,
  nextVersion: number,
  keepsPins: boolean,
): ReplicaSet {
  if (report.shard !== set.shards.first || (report.width ?? 1) !== widthOf(set.shards)) return set;
  const next = reportedMembers(set, report, nextVersion);
  if (!report.isPinned || set.isPinned || !keepsPins) return next;
  return { ...next, isPinned: true, split: set.split?.isForced ? set.split : undefined };
}

function firstSet(shards: ShardRange, nodes: readonly NodeId[], version: number): ReplicaSet {
  const voters = [...nodes].sort();
  const current = { term: 0, index: 0, voters, outgoing: [], learners: [] };
  return {
    shards,
    initialVoters: voters,
    desiredVoters: nodes,
    desiredLearners: [],
    promoted: [],
    version,
    current,
  };
}

function withShards<Change extends { readonly shard: number }>(
  metadata: ClusterMetadata,
  changes: readonly Change[],
  change: (set: ReplicaSet, change: Change, version: number) => ReplicaSet,
): ClusterMetadata {
  const shards = [...metadata.shards];
  let hasChanged = false;
  for (const each of changes) {
    const set = shards[each.shard]!;
    const next = change(set, each, metadata.version + 1);
    if (next === set) continue;
    store(shards, next);
    hasChanged = true;
  }
  return hasChanged ? { ...metadata, shards } : metadata;
}

function changedReplicas(
  set: ReplicaSet,
  { version, desiredVoters, desiredLearners = set.desiredLearners, promoted = [] }: ReplicaChange,
  nextVersion: number,
): ReplicaSet {
  if (version !== set.version) return set;
  const all = [...new Set([...set.promoted, ...promoted])];
  const next = withoutPromoted({
    ...set,
    desiredVoters,
    desiredLearners,
    promoted: all,
    version: nextVersion,
  });
  const isSame =
    sameList(next.desiredVoters, set.desiredVoters) &&
    sameList(next.desiredLearners, set.desiredLearners) &&
    sameList(next.promoted, set.promoted);
  return isSame ? set : next;
}

/** Since the change was proposed, a desired learner may have been drained or removed. */
function membersOnly({ nodes }: ClusterMetadata, change: ReplicaChange): ReplicaChange {
  const { desiredLearners } = change;
  if (desiredLearners === undefined) return change;
  return { ...change, desiredLearners: desiredLearners.filter((node) => nodes[node]?.state === "member") };
}

/**
 * Once a promoted learner is a voter, it leaves `desiredLearners`. A node that votes without a promotion
 * stays there: it only replaces a missing voter. So does a node whose promotion was withdrawn.
 */
function withoutPromoted(set: ReplicaSet): ReplicaSet {
  const { desiredVoters, desiredLearners, current } = set;
  const promoted = set.promoted.filter(
    (node) => desiredVoters.includes(node) && desiredLearners.includes(node),
  );
  const isOver = (node: NodeId) => promoted.includes(node) && current.voters.includes(node);
  if (promoted.length === set.promoted.length && !promoted.some(isOver)) return set;
  return {
    ...set,
    desiredLearners: desiredLearners.filter((node) => !isOver(node)),
    promoted: promoted.filter((node) => !isOver(node)),
  };
}

/**
 * A node that leaves is no desired learner any more. Its successor takes over, unless it holds the shard
 * already.
 */
function withoutLearner(metadata: ClusterMetadata, node: NodeId, successor: NodeId | ""): ClusterMetadata {
  const groups = groupsOf(metadata.shards).map(({ shards }) => ({ shard: shards.first }));
  return withShards(metadata, groups, (set, _group, version) => {
    if (!set.desiredLearners.includes(node)) return set;
    const { desiredVoters, desiredLearners } = set;
    const isNew =
      successor !== "" && !desiredLearners.includes(successor) && !desiredVoters.includes(successor);
    const next = desiredLearners.flatMap((id) => (id !== node ? [id] : isNew ? [successor] : []));
    return withoutPromoted({ ...set, desiredLearners: next, version });
  });
}

/** A report counts if its entry is newer, or if a later leader reports the same entry. */
function reportedMembers(set: ReplicaSet, report: ConfigurationReport, nextVersion: number): ReplicaSet {
  const { current } = set;
  if (report.index < current.index || (report.index === current.index && report.term <= current.term))
    return set;
  const { term, index, voters, outgoing, learners } = report;
  const next = withoutPromoted({ ...set, current: { term, index, voters, outgoing, learners } });
  // A change that is based on the former learners must not count.
  return next.desiredLearners.length === set.desiredLearners.length
    ? next
    : { ...next, version: nextVersion };
}

function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((item, at) => item === b[at]);
}

function sameLabels(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}
