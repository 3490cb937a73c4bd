import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";

export interface Hint {
  readonly term: number;
  readonly leader: NodeId;
}

export interface LeaderSources {
  readonly self: NodeId;
  readonly host: Pick<ReplicaHost, "replicaOf">;
  /** The voters of a shard according to the metadata; empty for an unknown shard. */
  readonly holdersOf: (shard: ShardId) => readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
  /** The leader of the latest term that gossip knows. */
  readonly heardOf: (shard: ShardId) => Hint | undefined;
}

/**
 * The leaders of all shards, as far as this node knows. For a shard that it holds, its own replica knows the
 * leader. For others it relies on redirects and on gossip. Without either, requests go to the voters in turn,
 * each of which can redirect.
 */
export class LeaderHints {
  readonly #sources: LeaderSources;
  readonly #hints = new Map<ShardId, Hint>();
  /** By shard: the number of wrong guesses. */
  readonly #misses = new Map<ShardId, number>();
  /** By shard: a hint of gossip that turned out to be wrong. */
  readonly #wrong = new Map<ShardId, Hint>();

  constructor(sources: LeaderSources) {
    this.#sources = sources;
  }

  /** The known leader and its term (0: unknown term), without guesses. */
  claimOf(shard: ShardId): Hint | undefined {
    const { host, self } = this.#sources;
    const replica = host.replicaOf(shard);
    if (replica?.leader !== undefined) return { leader: replica.leader, term: replica.term };
    // A voter that knows no leader knows as much as any other node.
    if (replica?.members.voters.includes(self) === true) return undefined;
    const hint = this.#latestHint(shard);
    return hint === undefined || hint.leader === self ? undefined : hint;
  }

  #latestHint(shard: ShardId): Hint | undefined {
    const told = this.#hints.get(shard);
    const heard = this.#sources.heardOf(shard);
    const wrong = this.#wrong.get(shard);
    if (heard === undefined || (heard.leader === wrong?.leader && heard.term <= wrong.term)) return told;
    return told === undefined || heard.term > told.term ? heard : told;
  }

  /**
   * The node to send a request for the leader to: the known leader, or a guess. `undefined`: there is no
   * candidate.
   */
  leaderOf(shard: ShardId): NodeId | undefined {
    const { host, self } = this.#sources;
    const replica = host.replicaOf(shard);
    // The fast path: each forwarded request comes here.
    if (replica?.leader !== undefined) return replica.leader;
    const claim = this.claimOf(shard);
    if (claim !== undefined) return claim.leader;
    return replica?.members.voters.includes(self) === true ? undefined : this.relayFor(shard);
  }

  /**
   * A voter that may reach the leader of the shard, though this node knows none. Another one after each that
   * refused.
   */
  relayFor(shard: ShardId): NodeId | undefined {
    const { self, holdersOf, isConnected } = this.#sources;
    const others = holdersOf(shard).filter((node) => node !== self && isConnected(node));
    return others[(shard + (this.#misses.get(shard) ?? 0)) % others.length];
  }

  /** Whether this node is connected to a majority of the shard's voters, counting itself if it is one. */
  reachesMajority(shard: ShardId): boolean {
    const { self, holdersOf, isConnected } = this.#sources;
    const voters = holdersOf(shard);
    return 2 * voters.filter((node) => node === self || isConnected(node)).length > voters.length;
  }

  /** `leader` leads the shard in `term`. 0: the term is unknown, but newer than that of any hint. */
  hear(shard: ShardId, term: number, leader: NodeId): void {
    const known = this.#hints.get(shard);
    if (known !== undefined && term !== 0 && term < known.term) return;
    this.#hints.set(shard, { term: Math.max(term, known?.term ?? 0), leader });
  }

  /** `node` refused a request because it does not lead the shard. According to it, `leader` does. */
  refused(shard: ShardId, node: NodeId, leader: NodeId | undefined): void {
    const heard = this.#sources.heardOf(shard);
    if (heard?.leader === node) this.#wrong.set(shard, heard);
    if (leader !== undefined && leader !== node) this.hear(shard, 0, leader);
    else if ((this.leaderOf(shard) ?? node) === node) this.#missed(shard, node);
  }

  #missed(shard: ShardId, node: NodeId): void {
    if (this.#hints.get(shard)?.leader === node) this.#hints.delete(shard);
    this.#misses.set(shard, (this.#misses.get(shard) ?? 0) + 1);
  }
}
