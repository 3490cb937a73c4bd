import { type ShardId, shardId } from "../../protocol/ids.ts";
import type { ClientResponse, ShardPlace, Topology, TopologyRequest } from "../../protocol/messages.ts";
import type { MemberState } from "../../protocol/peer/gossip-messages.ts";
import type { GossipView } from "../../protocol/peer/gossip-view.ts";
import { utf8 } from "../lib/bytes.ts";
import { xxh64 } from "../lib/hash.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { LeaderHints } from "./leader-hints.ts";
import type { Membership } from "./membership/membership.ts";
import { groupsOf, learnersOf } from "./system/cluster-metadata.ts";

type Metadata = Pick<Topology, "version" | "clusterId" | "nodes" | "featureLevel" | "stepMib">;

export interface TopologySources {
  /** 0: the cluster is not bootstrapped yet. */
  shards(): number;
  /** From the metadata of the system group. */
  metadata(): Metadata;
  keyspaces(): Pick<Topology, "defaultLimit" | "defaultRedeliver">;
  place(shard: ShardId): ShardPlace;
  /** The first shard of each group. */
  groups(): readonly number[];
  /**
   * Two values that differ (by `===`) from the last ones whenever the leader, its term or the replicas may
   * have changed.
   */
  marksOf(shard: ShardId): readonly [leader: unknown, replicas: unknown];
}

/** The topology of a running node: from the metadata, from gossip, and from its own replicas. */
export function topologyOf(
  host: Pick<ReplicaHost, "replicaOf">,
  membership: Pick<Membership, "metadata" | "connected" | "replicaSets" | "smallest">,
  leaders: Pick<LeaderHints, "claimOf">,
  heard: Pick<GossipView, "stateOf">,
): TopologySource {
  return new TopologySource({
    shards: () => membership.replicaSets.length,
    metadata: () => {
      const { version, clusterId, nodes, featureLevel } = membership.metadata;
      const known = membership.connected.map(({ id, address, state }) => ({
        id,
        address,
        labels: nodes[id]?.labels ?? NO_LABELS,
        standing: state,
        isUp: isUp(heard.stateOf(id)),
      }));
      return {
        version,
        clusterId,
        nodes: known,
        featureLevel: featureLevel.level,
        stepMib: membership.smallest.stepMib,
      };
    },
    keyspaces: () => membership.metadata.keyspaces,
    groups: () => groupsOf(membership.replicaSets).map(({ shards }) => shards.first),
    marksOf: (shard) => {
      const claim = leaders.claimOf(shard);
      // A leader that restarts and is elected again has lost its blocked clients. Only the term tells their
      // nodes so.
      const leadership = claim && `${claim.leader} ${claim.term}`;
      return [leadership, host.replicaOf(shard)?.members ?? membership.replicaSets[shard]];
    },
    place: (shard) => {
      const replica = host.replicaOf(shard)?.status();
      const set = membership.replicaSets[shard]!;
      const { voters, learners } = replica ?? set.current;
      const claim = leaders.claimOf(shard);
      return {
        leader: claim?.leader ?? null,
        term: claim?.term ?? replica?.term ?? 0,
        replicas: [...voters, ...learners].sort(),
        copies: learnersOf(set).sort(),
      };
    },
  });
}

const NO_LABELS: Readonly<Record<string, string>> = {};

/**
 * A suspected node counts as up, since most suspicions are refuted. So does a node that gossip does not know.
 */
function isUp(state: MemberState | undefined): boolean {
  return state !== "dead" && state !== "left";
}

const UNCHANGED: ClientResponse = { kind: "unchanged" };

export class TopologySource {
  readonly #sources: TopologySources;
  readonly #leaderMarks: unknown[] = [];
  readonly #replicaMarks: unknown[] = [];
  #nodes: Topology["nodes"] = [];
  #topology: Topology | undefined;

  constructor(sources: TopologySources) {
    this.#sources = sources;
  }

  /** `timeMs`: the time to tell the client; `undefined`: it can't be relied on. */
  answer({ known }: Pick<TopologyRequest, "known">, timeMs?: number): ClientResponse {
    const topology = this.current();
    if (known === topology.view) return UNCHANGED;
    const { defaultLimit, defaultRedeliver } = this.#sources.keyspaces();
    return {
      kind: "topology",
      topology: {
        ...topology,
        ...(timeMs !== undefined && { timeMs }),
        ...(defaultLimit && { defaultLimit }),
        ...(defaultRedeliver !== undefined && { defaultRedeliver }),
      },
    };
  }

  /** The current topology: the same object as long as nothing has changed. */
  current(): Topology {
    const metadata = this.#sources.metadata();
    const known = this.#topology;
    const isMetadataKnown =
      known !== undefined &&
      metadata.version === known.version &&
      metadata.clusterId === known.clusterId &&
      metadata.featureLevel === known.featureLevel &&
      metadata.stepMib === known.stepMib &&
      sameNodes(metadata.nodes, this.#nodes);
    if (!this.#haveMarksChanged() && isMetadataKnown) return known;
    this.#nodes = metadata.nodes;
    this.#topology = this.#build(metadata);
    return this.#topology;
  }

  #haveMarksChanged(): boolean {
    const shards = this.#sources.shards();
    let changed = shards !== this.#leaderMarks.length;
    for (let shard = 0; shard < shards; shard++) {
      const [leader, replicas] = this.#sources.marksOf(shardId(shard));
      if (this.#leaderMarks[shard] === leader && this.#replicaMarks[shard] === replicas) continue;
      this.#leaderMarks[shard] = leader;
      this.#replicaMarks[shard] = replicas;
      changed = true;
    }
    return changed;
  }

  #build(metadata: Metadata): Topology {
    const groups = this.#sources.groups();
    const rest = {
      ...metadata,
      shards: Array.from({ length: this.#sources.shards() }, (_, shard) =>
        this.#sources.place(shardId(shard)),
      ),
      ...(groups.length < this.#sources.shards() && { groups }),
    };
    return { ...rest, view: digestOf(rest) };
  }
}

/** 52 bits, so that every client can hold it as a number. */
function digestOf(topology: Omit<Topology, "view">): number {
  return Number(xxh64(utf8(JSON.stringify(topology))) >> 12n);
}

function sameNodes(a: Topology["nodes"], b: Topology["nodes"]): boolean {
  return (
    a.length === b.length &&
    a.every((node, i) => {
      const other = b[i]!;
      return (
        node.id === other.id &&
        node.address === other.address &&
        node.standing === other.standing &&
        node.isUp === other.isUp &&
        (node.labels === other.labels || JSON.stringify(node.labels) === JSON.stringify(other.labels))
      );
    })
  );
}
