import type { ErrorName } from "../../../protocol/errors.ts";
import { type FeatureLevel, LEVEL_10, LOWEST_LEVEL, type Program } from "../../../protocol/feature-level.ts";
import {
  type GroupId,
  type KeyspaceId,
  type NodeId,
  nodeId,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
} from "../../../protocol/ids.ts";
import type { ChangeMember, Join, JoinedCluster } from "../../../protocol/messages.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import { howToEndReplacement } from "../../health/replacements.ts";
import { SYSTEM_VOTERS_MAX } from "../../placement/system-voters.ts";
import type { Members } from "../../raft/configuration.ts";
import type { ClusterSettings } from "../../settings/cluster-settings.ts";
import {
  type ClusterMetadata,
  faultOf,
  initialRangeOf,
  learnersOf,
  NO_METADATA,
  type NodeFact,
  type NodeState,
  type ReplicaSet,
  replacedBy,
  replicaNodesOf,
  type SystemCommand,
} from "../system/cluster-metadata.ts";
import { storesDefaults } from "../system/stored-defaults.ts";
import type { Bootstrap } from "./bootstrap.ts";
import { commonLevelOf, faultOfProgram, type KnownPrograms, levelCommand } from "./feature-levels.ts";
import { conflictOfGroups, initialState, offerIn } from "./initial-layout.ts";
import { type SmallestMember, smallestMember } from "./smallest-member.ts";

export interface KnownNode {
  readonly id: NodeId;
  readonly address: string;
  readonly state: NodeState;
}

/**
 * The part of the cluster's metadata that a node keeps in a file. After a restart, the node needs this part
 * before it can read its Raft logs, which hold the rest.
 */
export interface SavedMetadata
  extends Pick<
    ClusterMetadata,
    | "version"
    | "clusterId"
    | "settings"
    | "initialGroups"
    | "incarnations"
    | "nodes"
    | "featureLevel"
    | "users"
    | "requirements"
    | "pause"
  > {
  /** For each shard, the voters with which its group was created. */
  readonly initialVoters: readonly (readonly NodeId[])[];
  /**
   * The ids of the keyspaces with the option `redeliver`, with 0 for the default one, and the version of the
   * keyspaces that has last changed them. Without it, pops would store no receipts until the replay ends.
   */
  readonly redelivery?: { readonly version: number; readonly ids: readonly number[] };
}

export interface MembershipDependencies {
  readonly self: NodeId;
  readonly incarnation: string;
  /** `host:port` where other nodes reach this one. */
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The initial members of the cluster, including this node. Empty if this node joined later. */
  readonly initialMembers: readonly { readonly id: NodeId; readonly address: string }[];
  readonly bootstrap: Bootstrap;
  /** The nodes' addresses from the command line. A node's entry is ignored once that node has moved. */
  readonly listed: readonly { readonly id: NodeId; readonly address: string }[];
  /** The settings for a new cluster. */
  readonly settings: ClusterSettings;
  /** Whether a new cluster should start with one group, and with `auto-split off`. */
  readonly splitsOnRequest?: boolean;
  readonly metadata: SavedMetadata;
  /** The nodes that were excluded for good when the cluster was recovered from the loss of its majority. */
  readonly lost: readonly NodeId[];
  /**
   * The lease timings from `NodeTimings`. They must be equal on all nodes. Otherwise a leader could still
   * rely on its lease when the voters are already free to elect another leader.
   */
  readonly lease: { readonly leaseMs: number; readonly promiseMs: number };
  /** Chooses the first replicas of each group. */
  readonly place: (nodes: readonly PlacedNode[], settings: ClusterSettings) => readonly (readonly NodeId[])[];
  /** Whether `node` is a member of a group that this node belongs to. */
  readonly isInGroup: (node: NodeId) => boolean;
  readonly program: Program;
}

export interface PlacedNode extends Pick<NodeFact, "address" | "labels"> {
  readonly id: NodeId;
}

const ALTERNATIVES_MAX = 4;

/** What a node has announced in its hello, the first message of a peer connection. */
type Seen = Pick<PeerHello, "incarnation" | "address" | "labels"> & {
  readonly program: Program | undefined;
};

/**
 * Knows the nodes of the cluster, and decides which peer connections to admit. At first the command line
 * lists the members; later the metadata of the system group does. The metadata binds each node's name to one
 * data directory. So a node that has lost its disk, and with it its votes and acknowledged entries, cannot
 * return under its old name.
 */
export class Membership {
  /** The limits on steps, which follow the smallest member. */
  readonly stepLimits = (): StepLimits => this.smallest.limits;

  readonly hasLevel10 = (): boolean => this.metadata.featureLevel.level >= LEVEL_10.level;
  #smallest: (SmallestMember & { readonly metadata: ClusterMetadata }) | undefined;
  readonly #deps: MembershipDependencies;
  readonly #firstSets: readonly ReplicaSet[];
  /** What each admitted node, and this node itself, has announced in its hello. */
  readonly #seen = new Map<NodeId, Seen>();
  /** The members that have refused this node's connection, each with its error message. */
  readonly #refusals = new Map<NodeId, string>();
  /** The new address of each node that has moved. */
  readonly #movedTo = new Map<NodeId, string>();
  /** Other addresses to try for each node, newest first: former ones, and those that peers reported. */
  readonly #alternatives = new Map<NodeId, readonly string[]>();
  #knownNodes: readonly KnownNode[] | undefined;
  #saved: SavedMetadata;
  /** The metadata as of the last applied entry. During a replay, it may be older than `#metadata`. */
  #appliedMetadata: ClusterMetadata | undefined;
  #metadata: ClusterMetadata;
  /** Removed nodes that still hold replicas. It is `undefined` until the replay of the log has caught up. */
  #leaving: ReadonlySet<string> | undefined;
  /** The nodes that a recovery has excluded for good. The metadata may still list them as members. */
  #lost: ReadonlySet<NodeId>;
  /**
   * The feature level that this node has proposed for the cluster. The proposal may commit at any moment, so
   * peers whose software is too old for that level are already refused.
   */
  #proposedLevel: FeatureLevel | undefined;

  constructor(deps: MembershipDependencies) {
    this.#deps = deps;
    this.#saved = deps.metadata;
    this.#lost = new Set(deps.lost);
    this.#metadata = { ...NO_METADATA, ...deps.metadata };
    this.#firstSets = deps.metadata.initialVoters.map((voters, shard) =>
      firstSet(initialRangeOf(deps.metadata, shard), voters),
    );
    const { incarnation, address, labels, program } = deps;
    this.#seen.set(deps.self, { incarnation, address, labels, program });
  }

  /**
   * The newest known metadata. After a restart, `nodes` comes from a file at once, while `shards` is rebuilt
   * by replaying the log. So `shards` may be older than `nodes` for a while.
   */
  get metadata(): ClusterMetadata {
    return this.#metadata;
  }

  /**
   * The replica set of each shard. After a restart, the current sets are unknown until the system group has a
   * majority. Meanwhile this returns the cluster's initial sets, so that reads that accept stale data can
   * still find a replica.
   */
  get replicaSets(): readonly ReplicaSet[] {
    return this.#metadata.shards.length > 0 ? this.#metadata.shards : this.#firstSets;
  }

  /** The shard's voters. If they are unknown, all members, because any member can redirect a request. */
  contactsFor(shard: ShardId): readonly NodeId[] {
    return this.#metadata.shards[shard]?.current.voters ?? this.nodes.map(({ id }) => id);
  }

  /** The metadata to save on disk. Each change makes a new object, so callers can compare with `===`. */
  get savedMetadata(): SavedMetadata {
    return this.#saved;
  }

  /** The members, sorted by id. */
  get nodes(): readonly KnownNode[] {
    return this.#known.filter(({ state }) => state !== "removed");
  }

  /**
   * The nodes to keep connections to, including this node. Besides the members, these are removed nodes whose
   * vote a group may still need, and new nodes that this node has only heard of from its peers.
   */
  get connected(): readonly KnownNode[] {
    const known = this.#known.filter(
      ({ id, state }) => !this.#lost.has(id) && (state !== "removed" || this.#isHeld(id)),
    );
    const { nodes } = this.#metadata;
    for (const [id, addresses] of this.#alternatives) {
      if (nodes[id] === undefined && !this.#lost.has(id) && !known.some((node) => node.id === id)) {
        known.push({ id, address: addresses[0]!, state: "member" });
      }
    }
    return known;
  }

  /**
   * Whether this node may vote and acknowledge entries. In a new cluster, this node first waits until all
   * other initial members have recorded the id of its data directory, so that they would notice if it came
   * back with an empty disk.
   */
  get mayTakePart(): boolean {
    return this.#metadata.clusterId !== "" || this.#deps.bootstrap.mayTakePart;
  }

  /** The most likely `host:port` of a node. */
  addressOf(node: NodeId): string | undefined {
    if (node === this.#deps.self) return this.#deps.address;
    const moved = this.#movedTo.get(node);
    if (moved !== undefined) return moved;
    const own = this.#deps.listed.find(({ id }) => id === node)?.address;
    return own ?? this.#metadata.nodes[node]?.address ?? this.#alternatives.get(node)?.[0];
  }

  /** All addresses of a node, the most likely one first. */
  addressesOf(node: NodeId): readonly string[] {
    const address = this.addressOf(node);
    const alternatives = this.#alternatives.get(node) ?? [];
    return address === undefined
      ? alternatives
      : [address, ...alternatives.filter((other) => other !== address)];
  }

  /**
   * Records a node's new address, which is used even before it is in the metadata. Waiting for the metadata
   * could deadlock: the system group may need the moved node's vote to commit the new address.
   */
  #moved(node: NodeId, address: string): void {
    const before = this.addressOf(node);
    this.#movedTo.set(node, address);
    if (before === address) return;
    if (before !== undefined) this.#noteAlternative(node, before);
    this.#knownNodes = undefined;
  }

  /**
   * Handles the address that a peer announces when it connects. Normally the peer announces its address from
   * the metadata, and nothing changes, so an override in --peers stays in use. Any other address means that
   * the peer has moved. After a move, its latest announcement always counts.
   */
  #noteAnnounced(node: NodeId, address: string): void {
    const fact = this.#metadata.nodes[node];
    const isAsAgreed = fact?.address === address && !this.#movedTo.has(node);
    if (fact !== undefined && !isAsAgreed) this.#moved(node, address);
  }

  #noteAlternative(node: NodeId, address: string): void {
    const others = (this.#alternatives.get(node) ?? []).filter((other) => other !== address);
    this.#alternatives.set(node, [address, ...others].slice(0, ALTERNATIVES_MAX));
  }

  get lost(): ReadonlySet<NodeId> {
    return this.#lost;
  }

  /** Excludes nodes permanently. The caller must already have saved them in the identity file. */
  shutOut(nodes: readonly NodeId[]): void {
    this.#lost = new Set([...this.#lost, ...nodes]);
  }

  get isRemoved(): boolean {
    return this.#metadata.nodes[this.#deps.self]?.state === "removed";
  }

  /**
   * Records addresses that a peer has reported. This node may need them to catch up: if the system group's
   * leader joined while this node was down, the local metadata does not have the leader's address.
   */
  hearOf(clusterId: string, nodes: readonly { readonly id: NodeId; readonly address: string }[]): void {
    if (this.#metadata.clusterId !== "" && clusterId !== this.#metadata.clusterId) return;
    for (const { id, address } of nodes) {
      if (id !== this.#deps.self) this.#noteAlternative(id, address);
    }
  }

  get #known(): readonly KnownNode[] {
    this.#knownNodes ??= this.#listKnown();
    return this.#knownNodes;
  }

  #listKnown(): readonly KnownNode[] {
    const { nodes } = this.#metadata;
    const rows: KnownNode[] = Object.keys(nodes).map((id) => {
      return { id: nodeId(id), address: this.addressOf(nodeId(id))!, state: nodes[id]!.state };
    });
    if (rows.length === 0) {
      for (const { id, address } of this.#deps.initialMembers) {
        rows.push({ id, address: this.addressOf(id) ?? address, state: "member" });
      }
    }
    return rows.sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  #isListed(node: string): boolean {
    return this.#deps.listed.some(({ id }) => id === node);
  }

  #isHeld(node: NodeId): boolean {
    return this.#leaving === undefined || this.#leaving.has(node) || this.#deps.isInGroup(node);
  }

  /**
   * The members that a group should have, or `undefined` if the metadata does not say.
   *
   * Every node belongs to the system group, as a voter or a learner. A removed node stays a learner while it
   * holds replicas of other groups, so that it learns of its removal from the system group's log.
   */
  desiredMembers(group: GroupId): Members | undefined {
    const { shards, systemVoters } = this.#metadata;
    if (group !== SYSTEM_GROUP) {
      const set = shards[shardOfGroup(group)];
      if (set === undefined) return undefined;
      const isThere = (id: NodeId) => !this.#lost.has(id);
      return {
        voters: set.desiredVoters.filter(isThere).sort(),
        learners: learnersOf(set).filter(isThere).sort(),
      };
    }
    if (systemVoters.length === 0) return undefined;
    // A removed node stays in `systemVoters` until it is replaced, because the majority may need its vote.
    const voters = systemVoters.filter((id) => !this.#lost.has(id)).sort();
    const known = this.#known;
    const isLearner = ({ id, state }: KnownNode) =>
      !voters.includes(id) &&
      !this.#lost.has(id) &&
      (state !== "removed" || this.#leaving?.has(id) !== false);
    return { voters, learners: known.filter(isLearner).map(({ id }) => id) };
  }

  /** The voters that may lead a group, the preferred one first. */
  leaderPreference(group: GroupId): readonly NodeId[] {
    const { shards, systemVoters, nodes } = this.#metadata;
    const desiredVoters =
      group === SYSTEM_GROUP ? systemVoters : (shards[shardOfGroup(group)]?.desiredVoters ?? []);
    return desiredVoters.filter((id) => nodes[id]?.state === "member");
  }

  /**
   * Call it when the system group has applied new metadata. Returns `false`, and does nothing, if the
   * metadata is from before the cluster was bootstrapped.
   */
  learn(metadata: ClusterMetadata): boolean {
    if (metadata.clusterId === "") return false;
    this.#appliedMetadata = metadata;
    const before = this.#metadata.nodes;
    if (metadata.version >= this.#saved.version) this.#keep(metadata);
    const { initialVoters: _, redelivery: __, ...saved } = this.#saved;
    const { version, nodes } = saved;
    this.#metadata = metadata.version >= version ? metadata : { ...metadata, ...saved };
    for (const [id, { address: was }] of Object.entries(before)) {
      const address = nodes[id]?.address;
      if (address === was || id === this.#deps.self) continue;
      // After a restore from a backup, --peers gives the node's new address, and the old address belongs to
      // the original cluster. So if --peers has the new address, do not keep the old one as a fallback.
      if (address !== undefined && address === this.addressOf(nodeId(id)) && this.#isListed(id)) continue;
      // Keep the previous address as a fallback. If this node has just joined, it is replaying old metadata,
      // so `was` may be more recent than `address`.
      this.#noteAlternative(nodeId(id), was);
      if (address !== undefined) this.#moved(nodeId(id), address);
    }
    const holders = new Set(metadata.shards.flatMap(replicaNodesOf));
    // `#leaving` holds the removed nodes that still have replicas. It stays unknown while the log is
    // replayed, because `holders` then comes from outdated metadata.
    const isCurrent = metadata.version >= version;
    this.#leaving = isCurrent
      ? new Set([...holders].filter((id) => nodes[id]?.state === "removed"))
      : undefined;
    this.#knownNodes = undefined;
    return true;
  }

  /**
   * Whether this node knows the cluster's user accounts. A node that has just joined does not, until it has
   * replayed the system group's log up to the entry that added it.
   */
  get knowsUsers(): boolean {
    const { clusterId, nodes, version } = this.#metadata;
    return clusterId === "" || (version > 0 && nodes[this.#deps.self] !== undefined);
  }

  /**
   * Whether blocking pops store receipts in a keyspace. `undefined` is the default keyspace. A pop waits
   * until this node has heard of its cluster and its keyspace, so the default applies before that.
   */
  redelivers(keyspace: KeyspaceId | undefined): boolean {
    const { clusterId, redelivery } = this.#saved;
    if (clusterId === "" || redelivery?.ids.includes(keyspace ?? 0)) return true;
    return (keyspace ?? 0) >= this.#metadata.keyspaces.next && storesDefaults(this.#saved);
  }

  get appliedMetadata(): ClusterMetadata | undefined {
    return this.#appliedMetadata;
  }

  #keep(metadata: ClusterMetadata): void {
    const { version, clusterId, settings, incarnations, nodes, featureLevel, users, shards } = metadata;
    const known = this.#saved;
    // `requirements` says whether connections need authentication or TLS. A node that has just joined already
    // has the current value, and replaying old log entries must not overwrite it. So keep the saved value
    // until the replay reaches the entry that added this node.
    const { requirements } = nodes[this.#deps.self] === undefined ? known : metadata;
    const redelivery = redeliveryAfter(known.redelivery, metadata.keyspaces);
    const isSame =
      redelivery === known.redelivery &&
      clusterId === known.clusterId &&
      incarnations === known.incarnations &&
      nodes === known.nodes &&
      users === known.users &&
      metadata.pause === known.pause &&
      requirements === known.requirements &&
      featureLevel.level === known.featureLevel.level &&
      known.initialVoters.length === shards.length;
    if (isSame) return;
    const initialVoters = shards.map((set) => set.initialVoters);
    this.#saved = {
      version,
      clusterId,
      settings,
      incarnations,
      nodes,
      featureLevel,
      users,
      requirements,
      initialVoters,
      ...(metadata.pause && { pause: metadata.pause }),
      ...(metadata.initialGroups !== undefined && { initialGroups: metadata.initialGroups }),
      ...(redelivery && { redelivery }),
    };
  }

  hello(): PeerHello {
    const { self, incarnation, initialMembers, address, labels, lease, program } = this.#deps;
    const { clusterId } = this.#metadata;
    return {
      node: self,
      clusterId,
      incarnation,
      members: initialMembers.map(({ id }) => id),
      settings: this.#settings,
      ...(this.#deps.splitsOnRequest && { splitsOnRequest: true }),
      address,
      labels,
      ...lease,
      program,
    };
  }

  /** The member with the lowest `--step-mib`, and the limits that follow from it. */
  get smallest(): SmallestMember {
    if (this.#smallest?.metadata !== this.#metadata)
      this.#smallest = { metadata: this.#metadata, ...smallestMember(this.#metadata, this.#deps) };
    return this.#smallest;
  }

  /**
   * The software versions of the nodes that receive the system group's log: the members, and removed nodes
   * that still hold replicas.
   */
  get programs(): KnownPrograms {
    const { nodes, programs } = this.#metadata;
    return new Map(
      this.connected
        .filter(({ id }) => nodes[id] !== undefined)
        .map(({ id }) => [id, this.#seen.get(id)?.program ?? programs[id]]),
    );
  }

  /**
   * Returns the command, if any, that raises the feature level or records the nodes' software versions. The
   * caller must lead the system group, must have applied its whole log, and must propose the command.
   */
  levelCommand(): SystemCommand | undefined {
    const command = levelCommand(this.#metadata, this.programs);
    this.#proposedLevel = command?.kind === "raiseLevel" ? command.to : undefined;
    return command;
  }

  /**
   * Called when this node does not lead the system group. Peers then need to support only the committed
   * feature level, not a higher one that this node has proposed as leader.
   */
  forgetProposedLevel(): void {
    this.#proposedLevel = undefined;
  }

  /**
   * Whether the cluster was last run by versions before `LOWEST_LEVEL`, and this node has not learned of the
   * rise of its level yet.
   */
  get awaitsLevel(): boolean {
    const { clusterId, featureLevel } = this.#metadata;
    return featureLevel.level < LOWEST_LEVEL.level && clusterId !== "";
  }

  /**
   * Whether the peer is a member that still runs a version before `LOWEST_LEVEL`, while this node awaits that
   * level. The old nodes may then be serving, and this node must stop. It would report them as down, and a
   * recovery on that report would lose their writes.
   */
  isUnupgradedMember({ node, clusterId, program }: PeerHello): boolean {
    const isMember =
      clusterId === this.#metadata.clusterId &&
      !this.#lost.has(node) &&
      this.nodes.some(({ id }) => id === node);
    return this.awaitsLevel && isMember && faultOfProgram(node, program, LOWEST_LEVEL) !== undefined;
  }

  /** Whether the feature level is about to rise. */
  get isLevelDue(): boolean {
    return commonLevelOf(this.programs).featureLevel.level > this.#metadata.featureLevel.level;
  }

  #faultOfProgram(node: NodeId, program: Program | undefined): string | undefined {
    return faultOfProgram(node, program, this.#proposedLevel ?? this.#metadata.featureLevel);
  }

  get #settings(): ClusterSettings {
    return this.#metadata.clusterId === "" ? this.#deps.settings : this.#metadata.settings;
  }

  /** Decides whether a peer may connect. Returns the error that refuses the peer, or else `undefined`. */
  admit(hello: PeerHello): { readonly error: ErrorName; readonly message: string } | undefined {
    const { clusterId, incarnations, nodes } = this.#metadata;
    const { self, lease } = this.#deps;
    const wrongCluster = (message: string) => ({ error: "WRONG_CLUSTER", message }) as const;
    if (this.#isRemoved(hello) && (this.#lost.has(hello.node) || !this.#isHeld(hello.node))) {
      return removed(hello.node);
    }
    const tooOld = this.#faultOfProgram(hello.node, hello.program);
    // On WRONG_CLUSTER, every release prints the message, and stops once half of the members refuse it.
    if (tooOld !== undefined) return wrongCluster(tooOld);
    const own = this.hello().members;
    const isBootstrapping = hello.members.length > 0 && own.length > 0 && nodes[hello.node] === undefined;
    if (isBootstrapping && hello.members.join() !== own.join()) {
      return wrongCluster(
        `${hello.node} was started with --peers ${hello.members.join(", ")}, ${self} with ${own.join(", ")}`,
      );
    }
    const fault = differenceOf(this.#settings, hello.settings);
    if (fault !== undefined) {
      return wrongCluster(`${hello.node} was started with ${fault.other}, ${self} with ${fault.own}`);
    }
    const conflict = conflictOfGroups(this.hello(), hello);
    if (conflict !== undefined) return wrongCluster(conflict);
    if (hello.leaseMs !== lease.leaseMs || hello.promiseMs !== lease.promiseMs) {
      const leasesOf = (of: typeof lease) =>
        of.leaseMs === 0 ? "without leases" : `with leases of ${of.leaseMs} ms`;
      return wrongCluster(
        `${hello.node} was started ${leasesOf(hello)}, ${self} ${leasesOf(lease)}: all nodes of a cluster with leases need the same --lease-drift-percent, --election-timeout-ms and --tick-ms`,
      );
    }
    if (clusterId !== "" && hello.clusterId !== "" && hello.clusterId !== clusterId) {
      return wrongCluster(
        `the data directory of ${hello.node} belongs to cluster ${hello.clusterId}, that of ${self} to cluster ${clusterId}`,
      );
    }
    // An incarnation is the id of a data directory. A node must always present the same one: the one in the
    // metadata, or else the one with which it first connected.
    const { bootstrap } = this.#deps;
    const known =
      incarnations[hello.node] ??
      bootstrap.incarnations[hello.node] ??
      this.#seen.get(hello.node)?.incarnation;
    if (known !== undefined && known !== hello.incarnation) {
      return {
        error: "WRONG_INCARNATION",
        message: wipedMessage(hello.node, hello.incarnation, known),
      };
    }
    const { incarnation, address, labels, program } = hello;
    // A new cluster has no metadata yet, so save the id of the peer's data directory on the local disk. This
    // node can then detect, even after a restart, that the peer has returned with an empty disk.
    if (clusterId === "" && !bootstrap.record(hello.node, incarnation, offerIn(hello))) {
      return {
        error: "UNAVAILABLE",
        message: `the disk of ${self} is full, so it can't record the data directory of ${hello.node}; try again when it has free space`,
      };
    }
    this.#seen.set(hello.node, { incarnation, address, labels, program });
    this.#refusals.delete(hello.node);
    this.#noteAnnounced(hello.node, address);
    return undefined;
  }

  /**
   * Returns the error for a peer that is not in the metadata. A peer of the same cluster gets a retryable
   * error, because this node may not have learned yet that the peer has joined.
   */
  refusalOf(hello: PeerHello): { readonly error: ErrorName; readonly message: string } {
    const { node, clusterId } = hello;
    const { self } = this.#deps;
    const { clusterId: own } = this.#metadata;
    if (this.#isRemoved(hello)) return removed(node);
    const isForeign = own !== "" && clusterId !== own;
    return isForeign
      ? { error: "WRONG_CLUSTER", message: `${node} is not a member of the cluster of ${self}` }
      : { error: "UNAVAILABLE", message: `${self} does not know ${node} yet; try again` };
  }

  /**
   * Whether the peer was removed from this cluster. The cluster id is compared too, because a node of another
   * cluster may have the same name as a removed node.
   */
  #isRemoved({ node, clusterId }: PeerHello): boolean {
    const { nodes, clusterId: own } = this.#metadata;
    return (
      (nodes[node]?.state === "removed" || this.#lost.has(node)) && (clusterId === "" || clusterId === own)
    );
  }

  /**
   * Records that the node `by` has refused a connection with this node. Returns the reason if this node must
   * stop: it was removed, it runs on a copied data directory, or at least half of the members refuse it.
   */
  refused(by: NodeId, error: ErrorName, message: string): string | undefined {
    if (error === "REMOVED") return `this node was removed from the cluster, as ${by} reports`;
    if (error !== "WRONG_CLUSTER" && error !== "WRONG_INCARNATION") return undefined;
    // WRONG_INCARNATION means that the cluster has registered another data directory under this node's name.
    // This node is thus not the original, and must stop before it can take the original's place.
    if (error === "WRONG_INCARNATION" && this.#metadata.clusterId !== "")
      return `${by} refuses this node: ${message}`;
    this.#refusals.set(by, message);
    const { length } = this.nodes;
    return length - this.#refusals.size > length / 2 ? undefined : `${by} refuses this node: ${message}`;
  }

  /**
   * Returns the commands that the system group's leader proposes to bring the metadata up to date: bootstrap
   * a new cluster, remove lost nodes, or record the address and labels that a node has announced.
   */
  missingMetadata(newClusterId: () => string): readonly SystemCommand[] {
    const { clusterId, nodes, incarnations } = this.#metadata;
    if (clusterId === "") return [this.#bootstrapCommand(newClusterId())];
    const missing: SystemCommand[] = [];
    for (const node of this.#lost) {
      const command: SystemCommand = { kind: "changeState", node, state: "removed", successor: "" };
      if (faultOf(this.#metadata, command) === undefined) missing.push(command);
    }
    for (const [node, { incarnation, address, labels }] of this.#seen) {
      const fact = nodes[node];
      if (fact === undefined || fact.state === "removed" || this.#lost.has(node)) continue;
      const isKnown = fact.address === address && JSON.stringify(fact.labels) === JSON.stringify(labels);
      if (isKnown && incarnations[node] !== undefined) continue;
      const command: SystemCommand = { kind: "admit", node, incarnation, address, labels };
      if (faultOf(this.#metadata, command) === undefined) missing.push(command);
    }
    return missing;
  }

  #bootstrapCommand(clusterId: string): SystemCommand {
    const { self, incarnation, initialMembers, bootstrap, settings, place } = this.#deps;
    const placed = initialMembers.map(({ id, address }) => {
      const seen = this.#seen.get(id);
      return { id, address: seen?.address ?? address, labels: seen?.labels ?? {} };
    });
    const nodes = placed.map(({ id, address, labels }): [string, NodeFact] => [
      id,
      { address, labels, state: "member", successor: "" },
    ]);
    // `bootstrap` has the data directory id (incarnation) of every other initial member, because this node
    // could not become leader before it had recorded them all.
    const incarnations = { ...bootstrap.incarnations, [self]: incarnation };
    const offerOf = (id: NodeId) => (id === self ? offerIn(this.hello()) : bootstrap.offerOf(id));
    const start = initialState(settings, new Map(initialMembers.map(({ id }) => [id, offerOf(id)])));
    return {
      kind: "bootstrap",
      clusterId,
      settings,
      start,
      nodes: Object.fromEntries(nodes),
      incarnations,
      sets: place(
        placed,
        settings.groups === "auto" && !start.autoSplit ? { ...settings, groups: 1 } : settings,
      ),
      systemVoters: firstVoters(initialMembers.map(({ id }) => id)),
    };
  }

  /**
   * Returns the command that adds a joining node to the cluster, or else the reason for refusing the node.
   */
  admission({
    node,
    incarnation,
    address,
    labels,
    program,
    replaces,
  }: Join):
    | Extract<SystemCommand, { kind: "admit" }>
    | { readonly error: ErrorName; readonly message: string } {
    if (this.#lost.has(node)) return removed(node);
    const tooOld = this.#faultOfProgram(node, program);
    if (tooOld !== undefined) return { error: "UNSUPPORTED_VERSION", message: tooOld };
    const command = {
      kind: "admit",
      node,
      incarnation,
      address,
      labels,
      ...(replaces && { replaces }),
    } as const;
    const message = faultOf(this.#metadata, command);
    if (message === undefined) return command;
    if (this.#metadata.nodes[node]?.state === "removed") return { error: "REMOVED", message };
    const bound = this.#metadata.incarnations[node];
    return bound === undefined || bound === incarnation
      ? { error: "BAD_REQUEST", message }
      : { error: "WRONG_INCARNATION", message: wipedMessage(node, incarnation, bound) };
  }

  /** Returns the response to a join request, or `undefined` until the node is in the metadata. */
  joined({ node, incarnation, address }: Join): Omit<JoinedCluster, "requires" | "explanation"> | undefined {
    const { clusterId, settings, nodes, incarnations } = this.#metadata;
    const fact = nodes[node];
    if (incarnations[node] !== incarnation || fact?.address !== address || fact.state === "removed") {
      return undefined;
    }
    const { shards, replicas, virtualNodes } = settings;
    return {
      clusterId,
      shards,
      replicas,
      virtualNodes,
      nodes: this.nodes.map(({ id, address: at }) => ({ id, address: at })),
    };
  }

  /** Returns the command that drains, undrains, removes or replaces a member, or else an error message. */
  change(request: ChangeMember): SystemCommand | string {
    const { node, successor } = request;
    const command: SystemCommand = { kind: "changeState", node, state: stateAfter(request), successor };
    if (request.action === "replace" && successor === "")
      return "replace needs the name of the node that takes over";
    // Swapped arguments would remove the new node. `faultOf` must not refuse them, because it also decides
    // whether a log entry applies, and a stored log may hold such an entry.
    if (replacedBy(this.#metadata.nodes, node) === successor) return howToEndReplacement(successor, node);
    return faultOf(this.#metadata, command) ?? command;
  }

  isDone(request: ChangeMember): boolean {
    const fact = this.#metadata.nodes[request.node];
    return fact?.state === stateAfter(request) && fact.successor === request.successor;
  }
}

function firstSet(shards: ShardRange, initialVoters: readonly NodeId[]): ReplicaSet {
  return {
    shards,
    initialVoters,
    desiredVoters: initialVoters,
    desiredLearners: [],
    promoted: [],
    version: 0,
    current: { term: 0, index: 0, voters: initialVoters, outgoing: [], learners: [] },
  };
}

/**
 * Chooses the first voters of the system group. Their number is odd: 4 members get 3 voters. The exception is
 * a cluster of 2 members, in which both vote.
 */
export function firstVoters(initialMembers: readonly NodeId[]): readonly NodeId[] {
  const count = Math.min(initialMembers.length, SYSTEM_VOTERS_MAX);
  return initialMembers.slice(0, count % 2 === 0 ? Math.max(count - 1, Math.min(count, 2)) : count);
}

function stateAfter({ action }: ChangeMember): NodeState {
  if (action === "drain") return "draining";
  return action === "undrain" ? "member" : "removed";
}

function removed(node: NodeId): { readonly error: ErrorName; readonly message: string } {
  return { error: "REMOVED", message: `${node} was removed from the cluster` };
}

function differenceOf(
  own: ClusterSettings,
  other: ClusterSettings,
): { readonly own: string; readonly other: string } | undefined {
  const flags = { shards: "--shards", replicas: "--replicas", virtualNodes: "--virtual-nodes" } as const;
  for (const key of ["shards", "replicas", "virtualNodes"] as const) {
    if (own[key] === other[key]) continue;
    return { own: `${flags[key]} ${own[key]}`, other: `${flags[key]} ${other[key]}` };
  }
  return undefined;
}

function wipedMessage(node: NodeId, incarnation: string, known: string): string {
  return (
    `${node} is already a member with another data directory (incarnation ${known}, found ${incarnation}). Start it with ` +
    `its own data directory. If that is lost, start a node with a new name, --join and --replaces ${node}, then run: ` +
    `flotilla replace ${node} <new name>`
  );
}

/** Returns `known` itself unless newer metadata has changed which keyspaces have the option. */
function redeliveryAfter(
  known: SavedMetadata["redelivery"],
  { version, live, defaultRedeliver }: ClusterMetadata["keyspaces"],
): SavedMetadata["redelivery"] {
  if (version <= (known?.version ?? 0)) return known;
  const ids = [
    ...(defaultRedeliver ? [0] : []),
    ...live.flatMap(({ id, redeliver }) => (redeliver ? [id] : [])),
  ];
  return Bun.deepEquals(ids, known?.ids ?? []) ? known : { version, ids };
}
