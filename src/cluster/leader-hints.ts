import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";

export interface Hint {
  readonly term: number;
  readonly leader: NodeId;
}

export interface LeaderSources {
  readonly self: NodeId;
  readonly host: Pick<ReplicaHost, "replicaOf">;
  /** The voters of the shard's group, or all members of the cluster if the voters are unknown. */
  readonly holdersOf: (shard: ShardId) => readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
  /** The shard's most recent leader according to gossip. */
  readonly heardOf: (shard: ShardId) => Hint | undefined;
}

/**
 * The leader of each shard's group, as far as this node knows. If the node has a replica of the group, that
 * replica knows the leader. Otherwise the node relies on redirects and on gossip. Without either, it tries
 * the voters one after another, each of which can redirect the request.
 */
export class LeaderHints {
  readonly #sources: LeaderSources;
  readonly #hints = new Map<ShardId, Hint>();
  /** The number of wrong guesses of each shard's leader. It selects the next voter to try. */
  readonly #misses = new Map<ShardId, number>();
  /**
   * For each shard, a leader hint from gossip that has proved wrong: the named node answered that it does not
   * lead. Gossip must name that node with a later term before this node believes it again.
   */
  readonly #wrong = new Map<ShardId, Hint>();

  constructor(sources: LeaderSources) {
    this.#sources = sources;
  }

  /** Returns the leader that this node knows or was told of, never a guess. A `term` of 0 means unknown. */
  claimOf(shard: ShardId): Hint | undefined {
    const { host, self } = this.#sources;
    const replica = host.replicaOf(shard);
    if (replica?.leader !== undefined) return { leader: replica.leader, term: replica.term };
    // A voter hears from a new leader directly, so it ignores the hints of other nodes.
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
   * Returns the node that should get a request for the shard's leader: the known leader, or a guess. Returns
   * `undefined` if there is no candidate.
   */
  leaderOf(shard: ShardId): NodeId | undefined {
    const { host, self } = this.#sources;
    const replica = host.replicaOf(shard);
    if (replica?.leader !== undefined) return replica.leader;
    const claim = this.claimOf(shard);
    if (claim !== undefined) return claim.leader;
    return replica?.members.voters.includes(self) === true ? undefined : this.relayFor(shard);
  }

  /**
   * Returns a connected voter to ask when the leader is unknown. After a wrong guess, returns the next voter.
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

  /**
   * Records that `leader` leads the shard's group. A hint from an older term is ignored. Pass 0 if the term
   * is unknown: such a hint is always accepted.
   */
  hear(shard: ShardId, term: number, leader: NodeId): void {
    const known = this.#hints.get(shard);
    if (known !== undefined && term !== 0 && term < known.term) return;
    this.#hints.set(shard, { term: Math.max(term, known?.term ?? 0), leader });
  }

  /**
   * Records that `node` refused a request because it does not lead the shard's group. `leader` is the node
   * that it named instead, if any.
   */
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
