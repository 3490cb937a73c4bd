/**
 * Whose data a directory holds: `identity.json`, written when the directory is first used. It keeps a data
 * directory from being served under another name or in another cluster, and is what a node knows of its
 * cluster before it has read its logs: with it a restarted node needs to be told nothing.
 */

import { resolve } from "node:path";
import { type FeatureLevel, FIRST_LEVEL, nameOf, THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { NO_REQUIREMENTS, type Requirement, storedRequirements } from "../../../protocol/requirements.ts";
import type { Env, FileSystem } from "../../env/env.ts";
import { parseAddress } from "../../lib/address.ts";
import {
  type ClusterSettings,
  DEFAULT_REPLICAS,
  DEFAULT_SHARDS,
  DEFAULT_VIRTUAL_NODES,
  faultOfSettings,
} from "../../settings/cluster-settings.ts";
import { addressOf, type NodeConfig } from "../../settings/config.ts";
import { StartError } from "../../settings/start-error.ts";

import { type BootstrapState, NOTHING_RECORDED } from "./bootstrap.ts";
import { readJson, writeJson } from "./checked-json.ts";
import type { SavedMetadata } from "./membership.ts";

/** Format 2 is format 3 without a feature level. It is only read. */
const FIRST_FORMAT = 2;
const FORMAT = 3;
const FILE = "identity.json";

export interface Identity {
  readonly node: NodeId;
  /** The random id of the data directory. A new directory is a new incarnation of the node. */
  readonly incarnation: string;
  /** From `--peers` at the first start, or this node alone. Empty if the node joined a cluster. */
  readonly initialMembers: readonly { readonly id: NodeId; readonly address: string }[];
  /** `host:port` of nodes of the cluster to join. */
  readonly seeds: readonly string[];
  /** The settings for a new cluster. */
  readonly settings: ClusterSettings;
  readonly bootstrap: BootstrapState;
  /** The nodes that a recovery without a majority has shut out for good. */
  readonly lost: readonly NodeId[];
  /** `NodeTimings.promiseMs` of the last run: leaders may still rely on it for a moment. */
  readonly promiseMs: number;
  /** The metadata of the system group that this node has applied. */
  readonly metadata: SavedMetadata;
  /** `undefined`: the file was written by the first release. */
  readonly lastStart: LastStart | undefined;
  /** The cluster has removed this node and no longer needs it. */
  readonly isRemoved: boolean;
}

/** What a node was told at its last start, and goes on with if the next start says nothing else. */
export interface LastStart {
  readonly host: string;
  readonly port: number;
  /** `host:port` where other nodes and clients reach it. */
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Missing if a version before 0.3.0 ran last. */
  readonly security?: SavedSecurity;
  /** Like the seeds, it outlasts a start that ends before the node has joined. */
  readonly replaces?: NodeId | undefined;
}

/** The security settings of the last run, with absolute paths. */
export interface SavedSecurity extends Pick<NodeConfig, "tls" | "clusterSecretFile"> {
  /** Includes the requirements inherited from the cluster. */
  readonly requires: readonly Requirement[];
}

const NOTHING_SAVED: SavedMetadata = {
  version: 0,
  clusterId: "",
  settings: { shards: 0, replicas: 0, virtualNodes: 0 },
  incarnations: {},
  nodes: {},
  featureLevel: FIRST_LEVEL,
  users: [],
  requirements: NO_REQUIREMENTS,
  initialVoters: [],
};

/** The format of the file. Its names stay when a name in the code changes. */
interface StoredIdentity {
  readonly format: number;
  readonly node: NodeId;
  readonly incarnation: string;
  readonly founders: Identity["initialMembers"];
  readonly seeds: readonly string[];
  readonly settings: ClusterSettings;
  readonly founding: {
    readonly noted: BootstrapState["incarnations"];
    readonly isNotedByAll: boolean;
    readonly offers?: BootstrapState["offers"];
  };
  readonly promiseMs: number;
  /** Missing if there are none. */
  readonly lost?: readonly NodeId[];
  readonly facts: Omit<SavedMetadata, "initialVoters" | "featureLevel" | "users" | "requirements"> & {
    readonly first: SavedMetadata["initialVoters"];
    /** In format 3. */
    readonly featureLevel?: FeatureLevel;
    /** Missing if there are none. */
    readonly users?: SavedMetadata["users"];
    readonly requirements?: SavedMetadata["requirements"];
  };
  readonly lastStart?: LastStart;
  readonly removed?: true;
}

function toStored({ initialMembers, bootstrap, metadata, ...identity }: Identity): StoredIdentity {
  const { initialVoters, featureLevel, users, requirements, ...rest } = metadata;
  return {
    format: FORMAT,
    node: identity.node,
    incarnation: identity.incarnation,
    founders: initialMembers,
    seeds: identity.seeds,
    settings: identity.settings,
    founding: {
      noted: bootstrap.incarnations,
      isNotedByAll: bootstrap.isRecordedByAll,
      offers: bootstrap.offers,
    },
    promiseMs: identity.promiseMs,
    ...(identity.lost.length === 0 ? {} : { lost: identity.lost }),
    facts: {
      ...rest,
      first: initialVoters,
      featureLevel,
      ...(users.length === 0 ? {} : { users }),
      ...storedRequirements(requirements),
    },
    ...(identity.lastStart === undefined ? {} : { lastStart: identity.lastStart }),
    ...(identity.isRemoved ? { removed: true } : {}),
  };
}

function fromStored({ founders, founding, facts: metadata, ...stored }: StoredIdentity): Identity {
  const { first, featureLevel = FIRST_LEVEL, users = [], requirements = NO_REQUIREMENTS, ...rest } = metadata;
  return {
    node: stored.node,
    incarnation: stored.incarnation,
    initialMembers: founders,
    seeds: stored.seeds,
    settings: stored.settings,
    bootstrap: {
      incarnations: founding.noted,
      isRecordedByAll: founding.isNotedByAll,
      offers: founding.offers,
    },
    promiseMs: stored.promiseMs,
    lost: stored.lost ?? [],
    metadata: { ...rest, featureLevel, users, requirements, initialVoters: first },
    lastStart: stored.lastStart,
    isRemoved: stored.removed === true,
  };
}

/** A new incarnation or cluster id: 16 hexadecimal digits. */
export function randomId(random: Env["random"]): string {
  let id = "";
  for (let i = 0; i < 4; i++) id += random.below(0x1_0000).toString(16).padStart(4, "0");
  return id;
}

/** What file systems and desktops put into the top directory of an empty volume. */
const MADE_BY_SYSTEMS: readonly string[] = [
  "lost+found",
  ".snapshot",
  ".snapshots",
  ".zfs",
  ".DS_Store",
  ".Spotlight-V100",
  ".Trashes",
  ".fseventsd",
  "System Volume Information",
];

/** The identity in a data directory; `undefined` if it has none. Throws `StartError` if it can't be read. */
export function identityIn(fs: FileSystem, directory: string): Identity | undefined {
  const path = `${directory}/${FILE}`;
  return fs.exists(path) ? parseIdentity(fs, path) : undefined;
}

export interface FoundIdentity {
  readonly identity: Identity;
  readonly isNew: boolean;
  /** The addresses from `--join` that earlier starts did not have. */
  readonly newSeeds: readonly string[];
}

/**
 * What a data directory says about its node, for a start that is told nothing; `undefined` if the directory
 * is new.
 */
export function knownNodeIn(fs: FileSystem, directory: string): KnownNode | undefined {
  const identity = identityIn(fs, directory);
  if (identity === undefined) return undefined;
  const { node: id, lastStart, initialMembers, metadata } = identity;
  const isMember = initialMembers.length > 0 || metadata.clusterId !== "";
  if (lastStart !== undefined) return { id, ...lastStart, isDerived: false, isMember };
  const fact = metadata.nodes[id];
  const address = fact?.address ?? initialMembers.find((member) => member.id === id)?.address;
  const listens = address === undefined ? undefined : parseAddress(address);
  if (address === undefined || listens === undefined) return undefined;
  return { id, ...listens, address, labels: fact?.labels ?? {}, isDerived: true, isMember };
}

/**
 * Reads the identity and checks it against the configuration. Returns a new one for a new directory. Writes
 * nothing.
 */
export function readIdentity(env: Pick<Env, "fs" | "random">, config: NodeConfig): FoundIdentity {
  const { dataDirectory: directory } = config;
  const path = `${directory}/${FILE}`;
  if (!env.fs.exists(path)) {
    const others = env.fs
      .list(directory)
      .filter(
        (name) =>
          !name.startsWith(LOCK_FILE) &&
          ![`${FILE}.new`, SECRET_FILE].includes(name) &&
          !MADE_BY_SYSTEMS.includes(name),
      );
    if (others.length > 0) {
      throw new StartError(
        `${directory} is not a Flotilla data directory: it contains ${others[0]}, but no ${FILE}; name another directory with --data`,
      );
    }
    return { identity: newIdentity(env, config), isNew: true, newSeeds: [] };
  }
  const identity = parseIdentity(env.fs, path);
  check(identity, config);
  const { seeds = identity.seeds } = config;
  const newSeeds = seeds.filter((seed) => !identity.seeds.includes(seed));
  return { identity: { ...identity, seeds }, isNew: false, newSeeds };
}

function newIdentity(env: Pick<Env, "random">, config: NodeConfig): Identity {
  const { id, members, seeds = [], shards, replicas, virtualNodes, groups = "auto" } = config;
  const listed = members.map((member) => ({ id: member.id, address: member.address }));
  const alone = seeds.length === 0 ? [{ id, address: addressOf(config) }] : [];
  const settings: ClusterSettings = {
    shards: shards ?? DEFAULT_SHARDS,
    replicas: replicas ?? DEFAULT_REPLICAS,
    virtualNodes: virtualNodes ?? DEFAULT_VIRTUAL_NODES,
    groups,
  };
  // The system group would refuse to bootstrap the cluster, again and again.
  const fault = faultOfSettings(settings);
  if (fault !== undefined) throw new StartError(`cannot create a cluster with these settings: ${fault}`);
  return {
    node: id,
    incarnation: randomId(env.random),
    initialMembers: listed.length > 0 ? listed : alone,
    seeds,
    settings,
    bootstrap: NOTHING_RECORDED,
    promiseMs: 0,
    lost: [],
    metadata: NOTHING_SAVED,
    lastStart: lastStartOf(config, []),
    isRemoved: false,
  };
}

/** A node as its data directory knows it. */
export interface KnownNode extends LastStart {
  readonly id: NodeId;
  /**
   * Where it listens is derived from its address, because a version that did not save this has started it
   * last.
   */
  readonly isDerived: boolean;
  /** The node has joined a cluster, or is one of its initial members. */
  readonly isMember: boolean;
}

/** What the next start finds as the last one. */
export function lastStartOf(config: NodeConfig, requires: readonly Requirement[]): LastStart {
  const { host, port, labels = {}, tls, clusterSecretFile, replaces } = config;
  const security = {
    requires,
    tls: tls && { cert: resolve(tls.cert), key: resolve(tls.key), ca: resolve(tls.ca) },
    clusterSecretFile: clusterSecretFile && resolve(clusterSecretFile),
  };
  return { host, port, address: addressOf(config), labels, security, ...(replaces && { replaces }) };
}

/** Throws `StartError` if the configuration contradicts the identity. */
function check(identity: Identity, config: NodeConfig): void {
  const { dataDirectory: directory, members, seeds } = config;
  const { nodes, clusterId } = identity.metadata;
  const refuse = (problem: string, remedy: string): never => {
    throw new StartError(
      `the data directory ${directory} ${problem}; nothing was changed. ${remedy}, or name another directory with --data`,
    );
  };
  if (identity.node !== config.id) {
    refuse(`belongs to node ${identity.node}, not to ${config.id}`, `Use --id ${identity.node}`);
  }
  const initialMembers = identity.initialMembers.map(({ id }) => id);
  const named = members.map(({ id }) => id);
  const current = Object.keys(nodes).filter((id) => nodes[id]!.state !== "removed");
  // A list of all current members gives their new addresses.
  const isCurrent =
    named.every((id) => Object.hasOwn(nodes, id)) && current.every((id) => named.includes(id as NodeId));
  if (named.length > 0 && initialMembers.length > 0 && initialMembers.join() !== named.join() && !isCurrent) {
    refuse(
      `belongs to a cluster of ${initialMembers.join(", ")}, not of ${named.join(", ")}`,
      "--peers lists the initial members or all current ones. Correct it, or omit it",
    );
  }
  const known = clusterId === "" ? named : Object.keys(nodes);
  const stranger = named.find((id) => !known.includes(id));
  if (initialMembers.length === 0 && stranger !== undefined) {
    refuse(`belongs to the cluster of ${known.join(", ")}, which has no ${stranger}`, "Omit --peers");
  }
  // In a cluster with other members, --join says where they are now.
  const hasOthers = Object.keys(nodes).some((id) => id !== identity.node);
  if (seeds !== undefined && initialMembers.length > 0 && !hasOthers) {
    const whose = initialMembers.length === 1 ? "its own" : initialMembers.join(", ");
    refuse(
      `belongs to a cluster of ${whose}, not to the one at ${seeds.join(", ")}`,
      "To serve its data, omit --join",
    );
  }
  const { settings } = clusterId === "" ? identity : identity.metadata;
  const flags = { shards: "--shards", replicas: "--replicas", virtualNodes: "--virtual-nodes" } as const;
  for (const key of ["shards", "replicas", "virtualNodes"] as const) {
    if (config[key] === undefined || config[key] === settings[key]) continue;
    // An operator may have changed the number of replicas, even while this node was down.
    if (key === "replicas" && clusterId !== "") continue;
    refuse(
      `belongs to a cluster with ${flags[key]} ${settings[key]}, which can't be changed to ${config[key]}`,
      `Omit ${flags[key]}`,
    );
  }
  // A node that joins learns this setting from the system log. `auto` may have given way to one group per
  // shard.
  const knowsGroups = initialMembers.length > 0 || identity.metadata.version > 0;
  const accepted = settings.groups === undefined ? ["auto", settings.shards] : [settings.groups];
  if (knowsGroups && config.groups !== undefined && !accepted.includes(config.groups)) {
    const layout = settings.groups === undefined ? "one group per shard" : `--groups ${settings.groups}`;
    refuse(
      `belongs to a cluster with ${layout}, which can't be changed to --groups ${config.groups}`,
      "Omit --groups",
    );
  }
}

/** Replaces the identity file atomically and durably. */
export function writeIdentity(fs: FileSystem, directory: string, identity: Identity): void {
  writeJson(fs, directory, FILE, toStored(identity));
}

/** Has the secret of the cluster, if a node is not told another file. */
export const SECRET_FILE = "cluster-secret";

/** The process that uses the directory holds a lock on this file. */
export const LOCK_FILE = "LOCK";

function parseIdentity(fs: FileSystem, path: string): Identity {
  return fromStored(readJson<StoredIdentity>(fs, path, validate));
}

/** Checks every field, because people open this file in editors. */
function validate(found: Partial<StoredIdentity>): void {
  const {
    format,
    node,
    incarnation,
    founders,
    seeds,
    settings,
    founding,
    promiseMs,
    facts: metadata,
    lost = [],
  } = found;
  // Read before all else, because a later version may change the rest.
  const { level, since } = metadata?.featureLevel ?? FIRST_LEVEL;
  if (level > THIS_PROGRAM.featureLevel) {
    throw new Error(
      `its cluster uses feature level ${level}, but this is ${nameOf(THIS_PROGRAM)}; start Flotilla ${since} or later`,
    );
  }
  if (typeof format === "number" && format !== FIRST_FORMAT && format !== FORMAT) {
    throw new Error(
      `it has format ${format}, but this version of Flotilla reads only formats ${FIRST_FORMAT} and ${FORMAT}`,
    );
  }
  const isObject = (value: unknown): boolean => typeof value === "object" && value !== null;
  const isText = (value: unknown): boolean => typeof value === "string" && value !== "";
  const areSettings = (value: ClusterSettings | undefined): boolean =>
    [value?.shards, value?.replicas, value?.virtualNodes].every(Number.isInteger);
  const isWhole =
    format !== undefined &&
    isText(node) &&
    isText(incarnation) &&
    Array.isArray(founders) &&
    founders.every((founder) => isText(founder?.id) && isText(founder?.address)) &&
    Array.isArray(seeds) &&
    seeds.every(isText) &&
    areSettings(settings) &&
    isObject(founding?.noted) &&
    typeof founding?.isNotedByAll === "boolean" &&
    typeof promiseMs === "number" &&
    Array.isArray(lost) &&
    lost.every(isText) &&
    Number.isInteger(metadata?.version) &&
    typeof metadata?.clusterId === "string" &&
    areSettings(metadata.settings) &&
    isObject(metadata.incarnations) &&
    isObject(metadata.nodes) &&
    Array.isArray(metadata.first);
  if (!isWhole) throw new Error("it is incomplete");
}
