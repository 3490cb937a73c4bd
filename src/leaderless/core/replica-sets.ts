/**
 * The replicas of a shard, and how many of them have to answer a request. They are the voters of the shard's
 * Raft group. While the voters change there are two sets, as in joint consensus (thesis §4.3), and a request
 * needs enough answers of each: so whichever set a later read asks has seen an acknowledged write. Answers
 * are counted as bits of a number, one a node, so that a request allocates nothing for it.
 */
import type { LogIndex, NodeId } from "../../../protocol/ids.ts";
import type { QuorumLevel } from "../../../protocol/messages.ts";
import type { Configuration } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";

/** Two sets of 16 voters at the most (`REPLICAS_MAX`) fit into the bits of a number. */
const NODES_MAX = 32;

export class QuorumSets {
  /** The log index of the configuration: a higher one is newer. */
  readonly version: LogIndex;
  /** All replicas, of both sets; a replica's place is its bit. */
  readonly nodes: readonly NodeId[];
  /** They get all writes and count for nothing, until they become voters. */
  readonly learners: readonly NodeId[];
  /** The bits of all replicas. */
  readonly allBits: number;
  /** The bits of each set. */
  readonly #sets: readonly number[];

  constructor({ learners, outgoing, voters }: Configuration, version: LogIndex) {
    this.version = version;
    this.nodes = [...new Set([...voters, ...outgoing])];
    this.learners = learners;
    assert(this.nodes.length <= NODES_MAX, `${this.nodes.length} replicas of a shard`);
    this.allBits = this.nodes.reduce((bits, node) => bits | this.bitOf(node), 0);
    const sets = outgoing.length === 0 ? [voters] : [voters, outgoing];
    this.#sets = sets.map((nodes) => nodes.reduce((bits, node) => bits | this.bitOf(node), 0));
  }

  /** The bit of a replica; 0 for other nodes. */
  bitOf(node: NodeId): number {
    const place = this.nodes.indexOf(node);
    return place < 0 ? 0 : 1 << place;
  }

  /** Whether a node gets the shard's writes. */
  has(node: NodeId): boolean {
    return this.nodes.includes(node) || this.learners.includes(node);
  }

  /** Whether the voters are changing. */
  get isJoint(): boolean {
    return this.#sets.length > 1;
  }

  /**
   * Whether the replicas with these bits are enough for `level`. More than there are can be asked for: then
   * they never are.
   */
  isEnough(level: QuorumLevel, answered: number): boolean {
    for (const set of this.#sets) {
      if (countBits(answered & set) < repliesNeeded(level, countBits(set))) return false;
    }
    return true;
  }

  /** Whether any two requests with these levels have a replica in common. */
  overlaps(level: QuorumLevel, other: QuorumLevel = level): boolean {
    return this.#sets.every((set) => {
      const replicas = countBits(set);
      return repliesNeeded(level, replicas) + repliesNeeded(other, replicas) > replicas;
    });
  }

  /** Whether the replicas that have not failed can still be enough. */
  canBeEnough(level: QuorumLevel, failed: number): boolean {
    return this.isEnough(level, ~failed);
  }
}

/** How many of `replicas` have to answer. */
export function repliesNeeded(level: QuorumLevel, replicas: number): number {
  switch (level) {
    case "one":
      return 1;
    case "quorum":
      return Math.floor(replicas / 2) + 1;
    case "all":
      return replicas;
    default:
      return level;
  }
}

function countBits(bits: number): number {
  let count = 0;
  for (let rest = bits; rest !== 0; rest &= rest - 1) count++;
  return count;
}
