/**
 * Feature levels: what all nodes of a cluster understand.
 *
 * While a cluster is upgraded node by node, old and new versions work together. A log command, a message
 * between nodes or a file format that is new must wait until no old version can meet it. So each such feature
 * belongs to a level, and the cluster has a level in the facts of its system group, which rises when every
 * member supports the next one. It never falls.
 *
 * `docs/internals/adding-a-feature.md` says how to add a feature.
 */

import { version } from "../package.json";
import { FatalError } from "../src/lib/fatal-error.ts";
import { type RecordOf, record, text, whole } from "./schema.ts";

/** The levels in ascending order: the first version that supports each, and the features that it allows. */
export const LEVELS = [
  { level: 1, since: "0.1.0", features: [] },
  {
    level: 2,
    since: "0.2.0",
    features: [
      /** The system group knows which version each member runs, and joining nodes say theirs. */
      "programs",
      /**
       * Keyspaces of the mode `quorum`: their settings in the system group, and frames between their
       * replicas.
       */
      "leaderless",
      /**
       * A long message between nodes travels in parts. The hello of the receiver decides, not the cluster's
       * level.
       */
      "messageParts",
      /** Raft messages say how old the leader's commit index is. The hello of the receiver decides, too. */
      "commitAges",
      /**
       * Nodes pass messages between their Redis clients. The hello of the receiver decides, too: older nodes
       * have no subscribers.
       */
      "redisClients",
      /** Keyspaces whose keys all lie in one shard. */
      "colocated",
      /** Deletes all keys that a keyspace has in a shard. */
      "clear",
      /** Redis commands that the leader of a shard runs, and whose effects it logs. */
      "calls",
      /** Users, tokens for joining, and the user in whose name a node forwards a request. */
      "users",
    ],
  },
  {
    level: 3,
    since: "0.3.0",
    features: [
      /** The system group records that the cluster requires authentication or TLS. */
      "requirements",
      /** A frame between leaderless replicas that exceeds the frame limit is sent in parts. */
      "replicaFrameParts",
      /**
       * The leader executes every write and logs its effects. Keys have revisions, and sessions keep replies
       * of any length.
       */
      "effects",
      /** A Raft group may serve several shards, and may split. */
      "groups",
      /** The system group stores the libraries of Redis' FUNCTION commands. */
      "functions",
      /** Nodes list and close each other's Redis clients, and read each other's slow log. */
      "clientLists",
      /** Hashes, lists, sets, sorted sets and streams. */
      "collections",
      /** Watchers and backups read changes from the logs of the groups. */
      "changeFeed",
      /** The metadata has an epoch, and a backup can be restored into the cluster. */
      "restore",
      /** Online backups, and the time of the last one in the system group. */
      "backups",
    ],
  },
  {
    level: 4,
    since: "0.4.0",
    features: [
      /**
       * A leader bounds the reply of a pipeline query that has no cursor. Earlier ones do so only for the
       * single-step form.
       */
      "boundedQueries",
      /** Every node knows the options that Redis 7.4 added, and the conditions on values of SET and DELEX. */
      "redis74",
      /**
       * The system group stores a number of replicas that may differ from the one at the cluster's creation.
       */
      "replicaCount",
      /**
       * A coordinator runs the atomic steps whose keys belong to several groups, with locks in the logs of
       * those groups.
       */
      "coordinator",
      /** Fields of hashes may have deadlines. */
      "fieldExpiry",
      /** Nodes report their request history and their busiest keys. The hello of the receiver decides. */
      "activity",
    ],
  },
  {
    level: 5,
    since: "0.5.0",
    features: [
      /** The coordinator locks a key without fetching its value. */
      "keyHeads",
      /**
       * The coordinator reports a step that exceeds one of its limits as the error of a request, and the
       * sender sends the rest again.
       */
      "stepRefusals",
      /** While a disk is full, the coordinator reads keys without locks. */
      "unlockedReads",
      /** Leaders count their keys on request, and keep the counts current. */
      "keyCounters",
      /** A query may say that it is a repetition. */
      "repeatedQueries",
      /** Keyspaces may have a size limit, and the state of a group holds their counters. */
      "sizeLimits",
      /** Every node knows the commands and options that Redis 8.8 and Valkey 9.1 added. */
      "redis8",
      /** A node may join in place of another one, and automatic splits can be turned off. */
      "replacements",
      /** An import mark may make its group refuse the writes of other clients. */
      "readOnlyImports",
    ],
  },
] as const satisfies readonly {
  readonly level: number;
  readonly since: string;
  readonly features: readonly string[];
}[];

const LEVEL_OF = new Map<FeatureName, FeatureLevel>(
  LEVELS.flatMap(({ level, since, features }) => features.map((name) => [name, { level, since }] as const)),
);

export type FeatureName = (typeof LEVELS)[number]["features"][number];

/**
 * Tells whether the cluster may use a feature. Ask before you propose, send or write something new; never
 * while applying an entry.
 */
export interface Features {
  isActive(name: FeatureName): boolean;
}

/** What runs on a node. It supports its feature level and all earlier ones. */
export interface Program extends RecordOf<typeof program> {}
const program = { version: text, featureLevel: whole(1, 65_535) };
export const programSchema = record<Program>(program);

/** A feature level, and the first version that supports it. */
export interface FeatureLevel extends RecordOf<typeof featureLevelFields> {}
const featureLevelFields = { level: whole(1, 65_535), since: text };
export const featureLevelSchema = record<FeatureLevel>(featureLevelFields);

export const FIRST_LEVEL: FeatureLevel = featureLevel(1);

/** The first release does not name itself to other nodes. */
export const FIRST_RELEASE: Program = { version: FIRST_LEVEL.since, featureLevel: FIRST_LEVEL.level };

export const THIS_PROGRAM: Program = { version, featureLevel: LEVELS.at(-1)!.level };

/** The features of a cluster, whose current level `levelOfCluster` returns. */
export function featuresAt(levelOfCluster: () => number): Features {
  return { isActive: (name) => levelOf(name).level <= levelOfCluster() };
}

/** The level that a feature belongs to. */
export function levelOf(feature: FeatureName): FeatureLevel {
  return LEVEL_OF.get(feature)!;
}

/** A level that this program knows, by its number. */
export function featureLevel(number: number): FeatureLevel {
  const { level, since } = LEVELS.find((known) => known.level === number)!;
  return { level, since };
}

/** Stored data or the cluster needs a newer version than this one. The node must stop, and change nothing. */
export class NewerVersionError extends FatalError {
  override readonly name = "NewerVersionError";
}

/**
 * Throws `NewerVersionError` if `program`, which runs on this node, does not support the level that `subject`
 * needs.
 */
export function expectSupport(program: Program, subject: string, needed: FeatureLevel): void {
  if (needed.level <= program.featureLevel) return;
  throw new NewerVersionError(
    `${subject} needs feature level ${needed.level}, but this node runs ${nameOf(program)}: nothing was changed; ` +
      `start the node with Flotilla ${needed.since} or later`,
  );
}

/** For messages: `Flotilla 0.2.0 (feature level 2)`. */
export function nameOf({ version: name, featureLevel: level }: Program): string {
  return `Flotilla ${name} (feature level ${level})`;
}
