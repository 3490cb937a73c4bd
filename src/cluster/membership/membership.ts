import type { ErrorName } from "../../../protocol/errors.ts";
import { type FeatureLevel, FIRST_RELEASE, nameOf, type Program } from "../../../protocol/features.ts";
import {
  type GroupId,
  type NodeId,
  nodeId,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
} from "../../../protocol/ids.ts";
import type { ChangeMember, Join, JoinedCluster } from "../../../protocol/messages.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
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
  replicaNodesOf,
  SYSTEM_VOTERS_MAX,
  type SystemCommand,
} from "../system/cluster-metadata.ts";
import type { Bootstrap } from "./bootstrap.ts";
import { type KnownPrograms, levelCommand } from "./feature-levels.ts";
import { conflictOfGroups, initialLayout, offerIn } from "./initial-layout.ts";

export interface KnownNode {
  readonly id: NodeId;
  readonly address: string;
  readonly state: NodeState;
}

/** The metadata in the identity file. A node needs it before it can read its logs. */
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
  > {
  /** By shard: the first voters of its group. */
  readonly initialVoters: readonly (readonly NodeId[])[];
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
  /**
   * Addresses from the command line. Each is used until the node announces another one, or the metadata
   * changes its address.
   */
  readonly listed: readonly { readonly id: NodeId; readonly address: string }[];
  /** The settings for a new cluster. */
  readonly settings: ClusterSettings;
  readonly metadata: SavedMetadata;
  /** The nodes that a recovery without a majority has shut out. */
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
  /** The version and feature level of this node's software. */
  readonly program: Program;
}

export interface PlacedNode extends Pick<NodeFact, "address" | "labels"> {
  readonly id: NodeId;
}

/** The maximum number of alternative addresses of a node. */
const ALTERNATIVES_MAX = 4;

/** What a node has announced in its hello, the first message of a peer connection. */
type Seen = Pick<PeerHello, "incarnation" | "address" | "labels"> & { readonly program: Program };

/**
 * Knows the nodes of the cluster, and decides which peer connections to admit. At first the command line
 * lists the members; later the metadata of the system group does. The metadata binds each node's name to one
 * data directory. So a node that has lost its disk, and with it its votes and acknowledged entries, cannot
 * return under its old name.
 */
export class Membership {
  readonly #deps: MembershipDependencies;
  readonly #firstSets: readonly ReplicaSet[];
  /** What each admitted node, and this node itself, has announced in its hello. */
  readonly #seen = new Map<NodeId, Seen>();
  /** By member that refuses this node: the reason. */
  readonly #refusals = new Map<NodeId, string>();
  /** Addresses that nodes announced, or that changed in the metadata. */
  readonly #movedTo = new Map<NodeId, string>();
  /**
   * By node: its former addresses and those that other members reported, the latest first. Includes nodes
   * that are not in the metadata yet.
   */
  readonly #alternatives = new Map<NodeId, readonly string[]>();
  /** The cache of `#known`, sorted by id. A change resets it to `undefined`. */
  #knownNodes: readonly KnownNode[] | undefined;
  #saved: SavedMetadata;
  /**
   * The metadata that the system group's state machine has applied. It is outdated during a replay of the
   * log.
   */
  #appliedMetadata: ClusterMetadata | undefined;
  #metadata: ClusterMetadata;
  /** Removed nodes that still hold replicas, or `undefined` until this node has applied current metadata. */
  #leaving: ReadonlySet<string> | undefined;
  /** The nodes that a recovery has excluded permanently, even if the metadata does not say so yet. */
  #lost: ReadonlySet<NodeId>;
  /** The feature level that this node has proposed, and that may be committed at any moment. */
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
   * The newest known metadata. After a restart, the list of nodes comes from the identity file, and may be
   * newer than the placement of the shards, which comes from the log.
   */
  get metadata(): ClusterMetadata {
    return this.#metadata;
  }

  /**
   * The replica set of each shard. A restarted node learns the committed sets only once the system group has
   * a majority. Until then it uses the initial voters from the identity file, so that it can show its
   * replicas and serve stale reads. Empty if this node has never received the metadata.
   */
  get replicaSets(): readonly ReplicaSet[] {
    return this.#metadata.shards.length > 0 ? this.#metadata.shards : this.#firstSets;
  }

  /**
   * The nodes to ask for a shard: its voters, or all members while a restarted node does not know the voters.
   * Any member can redirect.
   */
  contactsFor(shard: ShardId): readonly NodeId[] {
    return this.#metadata.shards[shard]?.current.voters ?? this.nodes.map(({ id }) => id);
  }

  /** The metadata to save in the identity file: a new object after each change. */
  get savedMetadata(): SavedMetadata {
    return this.#saved;
  }

  /** The members, sorted by id. */
  get nodes(): readonly KnownNode[] {
    return this.#known.filter(({ state }) => state !== "removed");
  }

  /**
   * The nodes to connect to, this one included: the members; removed nodes that still belong to a group,
   * which may need their votes to remove them; and nodes that only others know yet.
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

  /** Whether this node may vote and acknowledge entries (see `Bootstrap`). */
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
   * Records a node's new address. An announced address is used even before it is in the metadata, because the
   * system group may need that node for the majority that changes the metadata.
   */
  #moved(node: NodeId, address: string): void {
    const before = this.addressOf(node);
    this.#movedTo.set(node, address);
    if (before === address) return;
    if (before !== undefined) this.#noteAlternative(node, before);
    this.#knownNodes = undefined;
  }

  /**
   * Handles the address in a node's hello. If it equals the address in the metadata, nothing changes: an
   * address from the command line, which may be a private route, stays in use.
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

  /** The nodes that a recovery has shut out: their disks are lost, or must count as lost. */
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
   * Records the addresses of the nodes that another member knows. The leader of the system group may have
   * joined while this node was down. Without the leader's address, this node would never receive the new
   * metadata.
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
   * The desired members of a group; `undefined` if the metadata does not say. In the system group all nodes
   * that are not voters are learners. A removed node stays a learner until it holds no other replica, so that
   * it learns of its removal from the log.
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
    // Removed nodes stay voters until placement has replaced them. Without them there might be no majority.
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
   * Adopts the metadata that the system group has applied, which is outdated during a replay of the log.
   * Returns `false` if the cluster has not been bootstrapped in that metadata.
   */
  learn(metadata: ClusterMetadata): boolean {
    if (metadata.clusterId === "") return false;
    this.#appliedMetadata = metadata;
    const before = this.#metadata.nodes;
    if (metadata.version >= this.#saved.version) this.#keep(metadata);
    const { initialVoters: _, ...saved } = this.#saved;
    const { version, nodes } = saved;
    this.#metadata = metadata.version >= version ? metadata : { ...metadata, ...saved };
    for (const [id, { address: was }] of Object.entries(before)) {
      const address = nodes[id]?.address;
      if (address === was || id === this.#deps.self) continue;
      // Keep an address from --peers, and do not remember the former one: a node that was restored from a
      // backup must not connect to the nodes of the original cluster.
      if (address !== undefined && address === this.addressOf(nodeId(id)) && this.#isListed(id)) continue;
      // After joining, this node replays old metadata, in which another node may be missing or have an
      // outdated address. So keep the previous address as an alternative.
      this.#noteAlternative(nodeId(id), was);
      if (address !== undefined) this.#moved(nodeId(id), address);
    }
    const holders = new Set(metadata.shards.flatMap(replicaNodesOf));
    // Old metadata does not tell which nodes hold shards now.
    const isCurrent = metadata.version >= version;
    this.#leaving = isCurrent
      ? new Set([...holders].filter((id) => nodes[id]?.state === "removed"))
      : undefined;
    this.#knownNodes = undefined;
    return true;
  }

  /**
   * Whether the users in the metadata are current. On a node that has joined, they are outdated until it has
   * replayed the system group's log up to its own admission.
   */
  get knowsUsers(): boolean {
    const { clusterId, nodes, version } = this.#metadata;
    return clusterId === "" || (version > 0 && nodes[this.#deps.self] !== undefined);
  }

  /** The metadata of the state machine; `undefined` before there is any. */
  get appliedMetadata(): ClusterMetadata | undefined {
    return this.#appliedMetadata;
  }

  #keep(metadata: ClusterMetadata): void {
    const { version, clusterId, settings, incarnations, nodes, featureLevel, users, shards } = metadata;
    const known = this.#saved;
    // While this node replays entries from before its admission, keep the requirements from the response to
    // its join request, which are newer.
    const { requirements } = nodes[this.#deps.self] === undefined ? known : metadata;
    const isSame =
      clusterId === known.clusterId &&
      incarnations === known.incarnations &&
      nodes === known.nodes &&
      users === known.users &&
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
      ...(metadata.initialGroups !== undefined && { initialGroups: metadata.initialGroups }),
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
      address,
      labels,
      ...lease,
      program,
    };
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
   * The command that raises the cluster's feature level or notes the programs of its nodes, if one is needed.
   * The leader of the system group calls this when it has applied its whole log, and proposes the command.
   */
  levelCommand(): SystemCommand | undefined {
    const command = levelCommand(this.#metadata, this.programs);
    this.#proposedLevel = command?.kind === "raiseLevel" ? command.to : undefined;
    return command;
  }

  /**
   * To be called when this node does not lead the system group, and so has no proposal of a feature level.
   */
  forgetProposedLevel(): void {
    this.#proposedLevel = undefined;
  }

  /** Why the cluster can't work with a node that runs `program`, or `undefined`. */
  #faultOfProgram(node: NodeId, program = FIRST_RELEASE): string | undefined {
    const { level, since } = this.#proposedLevel ?? this.#metadata.featureLevel;
    if (program.featureLevel >= level) return undefined;
    return (
      `${node} runs ${nameOf(program)}, but the cluster uses feature level ${level}: ` +
      `start ${node} with Flotilla ${since} or later`
    );
  }

  /** The settings of the cluster, or those for a new one. */
  get #settings(): ClusterSettings {
    return this.#metadata.clusterId === "" ? this.#deps.settings : this.#metadata.settings;
  }

  /** Why a peer with this hello is refused, or `undefined` to admit it. */
  admit(hello: PeerHello): { readonly error: ErrorName; readonly message: string } | undefined {
    const { clusterId, incarnations, nodes } = this.#metadata;
    const { self, lease } = this.#deps;
    const wrongCluster = (message: string) => ({ error: "WRONG_CLUSTER", message }) as const;
    if (this.#isRemoved(hello) && (this.#lost.has(hello.node) || !this.#isHeld(hello.node))) {
      return removed(hello.node);
    }
    const tooOld = this.#faultOfProgram(hello.node, hello.program);
    // Use WRONG_CLUSTER, because a node of the first release then stops and prints the message. After any
    // other error it would retry forever.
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
    // The incarnation identifies a node's data directory. Until the metadata has recorded it, the one from
    // the node's first admitted hello counts.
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
    const { incarnation, address, labels, program = FIRST_RELEASE } = hello;
    // The incarnation must be durable before the node takes part in anything.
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
   * Returns the error for a peer that is not in the metadata. The error is retryable if the peer may belong
   * to this cluster.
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

  /** Whether the node was removed. A node of another cluster may have the same name. */
  #isRemoved({ node, clusterId }: PeerHello): boolean {
    const { nodes, clusterId: own } = this.#metadata;
    return (
      (nodes[node]?.state === "removed" || this.#lost.has(node)) && (clusterId === "" || clusterId === own)
    );
  }

  /**
   * Records that the node `by` has refused this node. Returns the reason if the refusal is final. It is final
   * if this node was removed, if it runs on a copy of a member's data directory, or if the members that have
   * not refused it are no longer a majority.
   */
  refused(by: NodeId, error: ErrorName, message: string): string | undefined {
    if (error === "REMOVED") return `this node was removed from the cluster, as ${by} reports`;
    if (error !== "WRONG_CLUSTER" && error !== "WRONG_INCARNATION") return undefined;
    // A node on a copied data directory must stop at once, or it might later take the original node's place.
    if (error === "WRONG_INCARNATION" && this.#metadata.clusterId !== "")
      return `${by} refuses this node: ${message}`;
    this.#refusals.set(by, message);
    const { length } = this.nodes;
    return length - this.#refusals.size > length / 2 ? undefined : `${by} refuses this node: ${message}`;
  }

  /**
   * The commands that complete the metadata with what this node knows from hellos. The leader of the system
   * group proposes them.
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
    // A node votes only after it has recorded the incarnations of all initial members, so none is missing.
    const incarnations = { ...bootstrap.incarnations, [self]: incarnation };
    const offerOf = (id: NodeId) => (id === self ? offerIn(this.hello()) : bootstrap.offerOf(id));
    const layout = initialLayout(settings, new Map(initialMembers.map(({ id }) => [id, offerOf(id)])));
    return {
      kind: "bootstrap",
      clusterId,
      ...layout,
      nodes: Object.fromEntries(nodes),
      incarnations,
      sets: place(placed, layout.settings),
      systemVoters: firstVoters(initialMembers.map(({ id }) => id)),
    };
  }

  /** The command that admits a node, or why the cluster refuses it. */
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
  joined({ node, incarnation, address }: Join): JoinedCluster | undefined {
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

  /** The command for a member change, or why it is impossible, as a sentence. */
  change(request: ChangeMember): SystemCommand | string {
    const { node, successor } = request;
    const command: SystemCommand = { kind: "changeState", node, state: stateAfter(request), successor };
    if (request.action === "replace" && successor === "")
      return "replace needs the name of the node that takes over";
    return faultOf(this.#metadata, command) ?? command;
  }

  /** Whether the metadata has the requested change. */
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

/** The first voters of the system group: an odd number of the initial members, or both of two. */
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
