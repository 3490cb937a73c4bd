import { assert } from "../lib/assert.ts";
import { type Assignment, balanceLoads } from "./balance.ts";
import { areUnequal, balanceWidths } from "./balance-widths.ts";
import { FailureDomains, type RingNode } from "./failure-domains.ts";
import { HashRing } from "./hash-ring.ts";
import { replicaShares, type Share, shareOf } from "./shares.ts";

/** The replica sets while `placeShards` works on them. Nodes are numbers, their places in the list. */
export class ReplicaSets implements Assignment {
  readonly #domains: FailureDomains;
  readonly #ring: () => HashRing;
  readonly #size: number;
  readonly #sets: readonly number[][];
  /** The sets before any change. */
  readonly #before: readonly (readonly number[])[];
  /** By shard: nodes that are used only if no other is left. */
  readonly #avoided: readonly (readonly number[])[];
  readonly #loads: Int32Array;
  /** The shards of each node. */
  readonly #held: readonly Set<number>[];
  readonly #shares: readonly Share[];
  readonly #bestCost: number;

  /**
   * Takes over `sets`, in which no node occurs twice. `size` is the number of members that each should have.
   * `avoided` lists, by shard, the nodes that are used only if no other is left to complete a set.
   */
  constructor(
    sets: readonly number[][],
    nodes: readonly RingNode[],
    size: number,
    virtualNodes: number,
    avoided: readonly (readonly number[])[] = [],
  ) {
    assert(size <= nodes.length, "a set has no more members than there are nodes");
    this.#avoided = avoided;
    this.#domains = new FailureDomains(nodes);
    // Built when first needed: most calls change nothing.
    let ring: HashRing | undefined;
    this.#ring = () => {
      ring ??= new HashRing(nodes, virtualNodes);
      return ring;
    };
    this.#size = size;
    this.#sets = sets;
    this.#before = sets.map((set) => [...set]);
    this.#loads = new Int32Array(nodes.length);
    this.#held = nodes.map(() => new Set());
    for (const [shard, set] of sets.entries()) for (const node of set) this.#gain(node, shard);
    this.#shares = [...replicaShares(this.#domains, sets.length, size)].map(shareOf);
    this.#bestCost = this.#domains.costOf(this.#domains.bestSet(size));
  }

  get sets(): readonly (readonly number[])[] {
    return this.#sets;
  }

  /**
   * Completes sets with the nearest nodes on the ring that have room, and removes surplus members, but never
   * `staying`.
   */
  fill(staying?: number): void {
    for (let shard = 0; shard < this.#sets.length; shard++) {
      const set = this.#sets[shard]!;
      while (set.length > this.#size) this.#dropOne(shard, set, staying);
      while (set.length < this.#size) {
        const node = this.#nextMember(shard, set);
        if (node < 0) break;
        set.push(node);
        this.#gain(node, shard);
      }
    }
  }

  /** Exchanges members where that spreads a set better over hosts and zones. */
  spread(): void {
    for (let shard = 0; shard < this.#sets.length; shard++) {
      const set = this.#sets[shard]!;
      while (this.#domains.costOf(set) > this.#bestCost && this.#exchangeBest(shard, set));
    }
  }

  /** Brings every node's load within its bounds. */
  balance(widths: readonly number[]): void {
    if (areUnequal(widths))
      balanceWidths(
        this,
        widths,
        this.#shares.map(({ share }) => share),
      );
    else balanceLoads(this, this.#loads, this.#shares);
  }

  holdersOf(shard: number): readonly number[] {
    return this.#sets[shard]!;
  }

  canMove(from: number, to: number, shard: number): boolean {
    const set = this.#sets[shard]!;
    return this.#mayGet(set, to) && !this.#isAvoided(shard, to) && this.#canExchange(set, from, to);
  }

  /** Returns -1 if no node can be added. */
  #nextMember(shard: number, set: readonly number[]): number {
    const ranks = this.#ring().ranks(shard);
    let best = -1;
    let bestCost = 0;
    for (let node = 0; node < ranks.length; node++) {
      if (!this.#mayGet(set, node)) continue;
      const cost =
        (this.#domains.costWith(set, node) * 3 + this.#fullness(node)) * ranks.length + ranks[node]!;
      const isAvoided = this.#isAvoided(shard, node);
      const isBestAvoided = best >= 0 && this.#isAvoided(shard, best);
      if (best >= 0 && (isAvoided === isBestAvoided ? cost >= bestCost : isAvoided)) continue;
      best = node;
      bestCost = cost;
    }
    return best;
  }

  /** 0: below its share. 1: has room. 2: full. */
  #fullness(node: number): number {
    const { low, high } = this.#shares[node]!;
    const load = this.#loads[node]!;
    return load < low ? 0 : load < high ? 1 : 2;
  }

  #dropOne(shard: number, set: number[], staying: number | undefined): void {
    let worst = set[0] === staying ? 1 : 0;
    for (let at = worst + 1; at < set.length; at++) {
      if (set[at] === staying) continue;
      const cost = this.#domains.costWith(set, set[at]!, at);
      const worstCost = this.#domains.costWith(set, set[worst]!, worst);
      if (cost > worstCost || (cost === worstCost && this.#relative(set[at]!) > this.#relative(set[worst]!)))
        worst = at;
    }
    this.#lose(set[worst]!, shard);
    set.splice(worst, 1);
  }

  #relative(node: number): number {
    return this.#loads[node]! / this.#shares[node]!.share;
  }

  /**
   * Makes the exchange that lowers a set's cost most; among equal ones, from the fullest node to the
   * emptiest.
   */
  #exchangeBest(shard: number, set: readonly number[]): boolean {
    let bestAt = -1;
    let bestNode = -1;
    let bestGain = 0;
    let bestRelief = 0;
    for (let at = 0; at < set.length; at++) {
      const cost = this.#domains.costWith(set, set[at]!, at);
      for (let node = 0; node < this.#loads.length; node++) {
        if (!this.#mayGet(set, node) || this.#isAvoided(shard, node)) continue;
        const gain = cost - this.#domains.costWith(set, node, at);
        const relief = this.#relative(set[at]!) - this.#relative(node);
        if (gain < Math.max(1, bestGain) || (gain === bestGain && relief <= bestRelief)) continue;
        bestAt = at;
        bestNode = node;
        bestGain = gain;
        bestRelief = relief;
      }
    }
    return bestAt >= 0 && this.move(set[bestAt]!, bestNode, shard);
  }

  /** The shard for which `to` is nearest on the ring. Shards that `from` got in this run come first. */
  bestItem(from: number, to: number): number {
    if (this.#domains.nodes[to]!.isClosed === true) return -1;
    let best = -1;
    let bestRank = 0;
    for (const shard of this.#held[from]!) {
      if (!this.canMove(from, to, shard)) continue;
      const isNew = !this.#before[shard]!.includes(from);
      const rank = this.#ring().ranks(shard)[to]! - (isNew ? this.#loads.length : 0);
      if (best >= 0 && (rank > bestRank || (rank === bestRank && shard > best))) continue;
      best = shard;
      bestRank = rank;
    }
    return best;
  }

  /** Whether the exchange keeps the set as well spread as possible, or at least as well as it is. */
  #canExchange(set: readonly number[], from: number, to: number): boolean {
    if (this.#domains.isUniform) return true;
    const at = set.indexOf(from);
    const slack = Math.max(0, this.#bestCost - this.#domains.costOf(set));
    return this.#domains.costWith(set, to, at) <= this.#domains.costWith(set, from, at) + slack;
  }

  /** The new member takes the place of the old one in the order. */
  move(from: number, to: number, shard: number): boolean {
    const set = this.#sets[shard];
    const at = set?.indexOf(from) ?? -1;
    if (set === undefined || at < 0 || set.includes(to)) return false;
    set[at] = to;
    this.#lose(from, shard);
    this.#gain(to, shard);
    return true;
  }

  #gain(node: number, shard: number): void {
    this.#loads[node]!++;
    this.#held[node]!.add(shard);
  }

  #lose(node: number, shard: number): void {
    this.#loads[node]!--;
    this.#held[node]!.delete(shard);
  }

  #isAvoided(shard: number, node: number): boolean {
    return this.#avoided[shard]?.includes(node) === true;
  }

  #mayGet(set: readonly number[], node: number): boolean {
    return this.#domains.nodes[node]!.isClosed !== true && !set.includes(node);
  }
}
