import { groupRanges } from "../../protocol/client/slot-location.ts";
import type { Topology } from "../../protocol/messages.ts";
import { hasShard, type ShardRange, shardsIn } from "../../protocol/shard-range.ts";
import { FIXED_LIMITS, stepLimitsOf } from "../../protocol/step-limits.ts";

const NONE: readonly string[] = [];

/**
 * The nodes, and the leader and the replicas of each shard, as the client knows them. This may be outdated,
 * which does no harm: a node that does not lead a shard refuses the request, and usually names the leader.
 */
export class TopologyCache {
  /** The addresses that the caller gave. They also help when all learned addresses have become wrong. */
  readonly #seeds: readonly string[];
  #topology: Topology | undefined;
  limits = FIXED_LIMITS;
  #groups: readonly ShardRange[] = [];
  /** By shard: the leader's address, the leader's term, and the addresses of the replicas. */
  #leaders: (string | undefined)[] = [];
  #terms: number[] = [];
  /** By shard: the leader that was forgotten last, and its term. Other nodes may still name it. */
  #forgotten: ({ readonly address: string; readonly term: number } | undefined)[] = [];
  #replicas: (readonly string[])[] = [];
  /** The addresses of the nodes, then the other seeds. */
  #addresses: readonly string[];
  #next: number;

  /**
   * `start`: the index of the first address to ask. Clients choose different ones, so that they do not all
   * ask the same node.
   */
  constructor(seeds: readonly string[], start: number) {
    this.#seeds = seeds;
    this.#addresses = seeds;
    this.#next = start;
  }

  /** The number of shards; 0 before the first topology. */
  get shards(): number {
    return this.#leaders.length;
  }

  /** The shards of each Raft group. */
  get groups(): readonly ShardRange[] {
    return this.#groups;
  }

  /** Identifies this topology, so that a node can compare it with its own. */
  get view(): number | undefined {
    return this.#topology?.view;
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Whether two shards belong to different groups. Groups never merge, so `true` is never outdated. */
  areApart(first: number, second: number): boolean {
    return !this.#groups.some((group) => hasShard(group, first) && hasShard(group, second));
  }

  leaderOf(shard: number): string | undefined {
    return this.#leaders[shard];
  }

  /** The addresses of the shard's replicas, sorted by node id; empty before the first topology. */
  replicasOf(shard: number): readonly string[] {
    return this.#replicas[shard] ?? NONE;
  }

  /** The next address that `usable` accepts, in turn; if it accepts none, simply the next one. */
  nextAddress(usable: (address: string) => boolean): string {
    const count = this.#addresses.length;
    for (let i = 0; i < count; i++) {
      const address = this.#addresses[(this.#next + i) % count]!;
      if (!usable(address)) continue;
      this.#next = (this.#next + i + 1) % count;
      return address;
    }
    this.#next = (this.#next + 1) % count;
    return this.#addresses[this.#next]!;
  }

  /**
   * Stores a topology from a node. A known leader stays if the topology has none for its shard, or one of an
   * earlier term. Returns `true` if the topology belongs to another cluster than before, for example because
   * an address was reused.
   */
  replace(topology: Topology): boolean {
    const before = this.#topology;
    // A node that has just started knows no shards yet.
    if (topology.shards.length === 0 && this.#leaders.length > 0) return false;
    const isOther =
      before !== undefined &&
      (before.clusterId !== topology.clusterId || before.shards.length !== topology.shards.length);
    if (isOther) this.#leaders = [];
    this.limits = topology.stepMib === undefined ? FIXED_LIMITS : stepLimitsOf(topology.stepMib);
    const groups = groupRanges(topology);
    // Groups never merge, so a topology with fewer groups is outdated.
    if (isOther || groups.length > this.#groups.length) {
      this.#groups = groups;
      // Redirects since the split were applied to both halves.
      this.#terms = [];
      this.#forgotten = [];
    }
    const byId = new Map(topology.nodes.map(({ id, address }) => [id, address]));
    // A leader that was learned from a redirect may be newer than the node's.
    this.#leaders = topology.shards.map(({ leader, term }, shard) => {
      const known = this.#leaders[shard];
      if (leader === null || term < (this.#terms[shard] ?? 0)) return known;
      const address = byId.get(leader);
      const forgotten = this.#forgotten[shard];
      if (forgotten !== undefined && address === forgotten.address && term <= forgotten.term) return known;
      this.#terms[shard] = term;
      return address ?? known;
    });
    this.#replicas = topology.shards.map(({ replicas }) =>
      replicas.map((node) => byId.get(node)).filter((address) => address !== undefined),
    );
    this.#addresses = [...new Set([...byId.values(), ...this.#seeds])];
    this.#topology = topology;
    return isOther;
  }

  /**
   * A node has named `address` as the leader of the group of `shard`. If that is new, it must be so since a
   * later term.
   */
  learnLeader(shard: number, address: string): void {
    if (shard >= this.#leaders.length || this.#leaders[shard] === address) return;
    for (const member of this.#shardsWith(shard)) {
      if (this.#leaders[member] !== undefined) this.#terms[member] = (this.#terms[member] ?? 0) + 1;
      this.#leaders[member] = address;
      this.#forgotten[member] = undefined;
    }
  }

  /**
   * `address` does not lead the group of `shard`, or can't be reached. Only a later term or a redirect makes
   * it the leader again.
   */
  forgetLeader(shard: number, address: string): void {
    if (this.#leaders[shard] !== address) return;
    for (const member of this.#shardsWith(shard)) {
      if (this.#leaders[member] !== address) continue;
      this.#leaders[member] = undefined;
      this.#forgotten[member] = { address, term: this.#terms[member] ?? 0 };
    }
  }

  /** `address` can't be reached, so it counts as leading no shard. */
  forgetNode(address: string): void {
    for (let shard = 0; shard < this.#leaders.length; shard++) this.forgetLeader(shard, address);
  }

  /** All shards of the group of `shard`. */
  #shardsWith(shard: number): readonly number[] {
    return shardsIn(this.#groups.find((group) => hasShard(group, shard))!);
  }
}
