import { assert } from "../lib/assert.ts";
import { highest } from "../lib/highest.ts";
import { type Assignment, balanceLoads } from "./balance.ts";
import { areUnequal, balanceWidths } from "./balance-widths.ts";
import { FailureDomains, type RingNode } from "./failure-domains.ts";
import { HashRing } from "./hash-ring.ts";
import { replicaShares, type Share, shareOf } from "./shares.ts";

/** The replica sets while `placeGroups` works on them. Nodes are numbers, their places in the list. */
export class ReplicaSets implements Assignment {
  readonly #domains: FailureDomains;
  readonly #ring: () => HashRing;
  readonly #size: number;
  readonly #sets: readonly number[][];
  /** The sets before any change. */
  readonly #before: readonly (readonly number[])[];
  /** By group: nodes that are used only if no other is left. */
  readonly #avoided: readonly (readonly number[])[];
  readonly #loads: Int32Array;
  /** The groups of each node. */
  readonly #held: readonly Set<number>[];
  readonly #shares: readonly Share[];
  readonly #bestCost: number;
  /** The nodes with the highest leader priority. Without priorities, these are all nodes. */
  readonly #preferred: ReadonlySet<number>;

  /**
   * Takes over `sets`, in which no node occurs twice. `size` is the number of members that each should have.
   * `avoided` lists, by group, the nodes that are used only if no other is left to complete a set.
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
    for (const [group, set] of sets.entries()) for (const node of set) this.#gain(node, group);
    this.#shares = [...replicaShares(this.#domains, sets.length, size)].map(shareOf);
    this.#bestCost = this.#domains.costOf(this.#domains.bestSet(size));
    this.#preferred = new Set(highest([...nodes.keys()], (node) => nodes[node]!.priority ?? 0));
  }

  get sets(): readonly (readonly number[])[] {
    return this.#sets;
  }

  /**
   * Completes sets with the nearest nodes on the ring that have room, and removes surplus members, but never
   * `staying`.
   */
  fill(staying?: number): void {
    for (let group = 0; group < this.#sets.length; group++) {
      const set = this.#sets[group]!;
      while (set.length > this.#size) this.#dropOne(group, set, staying);
      while (set.length < this.#size) {
        const node = this.#nextMember(group, set);
        if (node < 0) break;
        set.push(node);
        this.#gain(node, group);
      }
    }
  }

  /** Exchanges members where that spreads a set better over hosts and zones. */
  spread(): void {
    for (let group = 0; group < this.#sets.length; group++) {
      const set = this.#sets[group]!;
      while (this.#domains.costOf(set) > this.#bestCost && this.#exchangeBest(group, set));
    }
  }

  /**
   * Gives each set a preferred node, by an exchange that keeps the set as well spread. It chooses the
   * exchange that copies the fewest replicas; among equal ones, from the fullest node to the emptiest.
   */
  includePreferred(): void {
    for (const [group, set] of this.#sets.entries()) {
      if (set.some((node) => this.#preferred.has(node))) continue;
      const hasData = (node: number): number => Number(this.#before[group]!.includes(node));
      const possible = set.flatMap((from) =>
        [...this.#preferred].filter((to) => this.canMove(from, to, group)).map((to) => ({ from, to })),
      );
      const cheapest = highest(possible, ({ from, to }) => hasData(to) - hasData(from));
      const [best] = highest(cheapest, ({ from, to }) => this.#relative(from) - this.#relative(to));
      if (best !== undefined) this.move(best.from, best.to, group);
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

  holdersOf(group: number): readonly number[] {
    return this.#sets[group]!;
  }

  canMove(from: number, to: number, group: number): boolean {
    const set = this.#sets[group]!;
    return (
      this.#mayGet(set, to) &&
      !this.#isAvoided(group, to) &&
      this.#canExchange(set, from, to) &&
      this.#keepsPreferred(set, from, to)
    );
  }

  #keepsPreferred(set: readonly number[], from: number, to: number): boolean {
    if (this.#preferred.has(to) || !this.#preferred.has(from)) return true;
    return set.some((node) => node !== from && this.#preferred.has(node));
  }

  /** Returns -1 if no node can be added. */
  #nextMember(group: number, set: readonly number[]): number {
    const ranks = this.#ring().ranks(group);
    let best = -1;
    let bestCost = 0;
    for (let node = 0; node < ranks.length; node++) {
      if (!this.#mayGet(set, node)) continue;
      const cost =
        (this.#domains.costWith(set, node) * 3 + this.#fullness(node)) * ranks.length + ranks[node]!;
      const isAvoided = this.#isAvoided(group, node);
      const isBestAvoided = best >= 0 && this.#isAvoided(group, best);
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

  #dropOne(group: number, set: number[], staying: number | undefined): void {
    let worst = set[0] === staying ? 1 : 0;
    for (let at = worst + 1; at < set.length; at++) {
      if (set[at] === staying) continue;
      const cost = this.#domains.costWith(set, set[at]!, at);
      const worstCost = this.#domains.costWith(set, set[worst]!, worst);
      if (cost > worstCost || (cost === worstCost && this.#relative(set[at]!) > this.#relative(set[worst]!)))
        worst = at;
    }
    this.#lose(set[worst]!, group);
    set.splice(worst, 1);
  }

  #relative(node: number): number {
    return this.#loads[node]! / this.#shares[node]!.share;
  }

  /**
   * Makes the exchange that lowers a set's cost most; among equal ones, from the fullest node to the
   * emptiest.
   */
  #exchangeBest(group: number, set: readonly number[]): boolean {
    let bestAt = -1;
    let bestNode = -1;
    let bestGain = 0;
    let bestRelief = 0;
    for (let at = 0; at < set.length; at++) {
      const cost = this.#domains.costWith(set, set[at]!, at);
      for (let node = 0; node < this.#loads.length; node++) {
        if (!this.#mayGet(set, node) || this.#isAvoided(group, node)) continue;
        const gain = cost - this.#domains.costWith(set, node, at);
        const relief = this.#relative(set[at]!) - this.#relative(node);
        if (gain < Math.max(1, bestGain) || (gain === bestGain && relief <= bestRelief)) continue;
        bestAt = at;
        bestNode = node;
        bestGain = gain;
        bestRelief = relief;
      }
    }
    return bestAt >= 0 && this.move(set[bestAt]!, bestNode, group);
  }

  /** The group for which `to` is nearest on the ring. Groups that `from` got in this run come first. */
  bestItem(from: number, to: number): number {
    if (this.#domains.nodes[to]!.isClosed === true) return -1;
    let best = -1;
    let bestRank = 0;
    for (const group of this.#held[from]!) {
      if (!this.canMove(from, to, group)) continue;
      const isNew = !this.#before[group]!.includes(from);
      const rank = this.#ring().ranks(group)[to]! - (isNew ? this.#loads.length : 0);
      if (best >= 0 && (rank > bestRank || (rank === bestRank && group > best))) continue;
      best = group;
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
  move(from: number, to: number, group: number): boolean {
    const set = this.#sets[group];
    const at = set?.indexOf(from) ?? -1;
    if (set === undefined || at < 0 || set.includes(to)) return false;
    set[at] = to;
    this.#lose(from, group);
    this.#gain(to, group);
    return true;
  }

  #gain(node: number, group: number): void {
    this.#loads[node]!++;
    this.#held[node]!.add(group);
  }

  #lose(node: number, group: number): void {
    this.#loads[node]!--;
    this.#held[node]!.delete(group);
  }

  #isAvoided(group: number, node: number): boolean {
    return this.#avoided[group]?.includes(node) === true;
  }

  #mayGet(set: readonly number[], node: number): boolean {
    return this.#domains.nodes[node]!.isClosed !== true && !set.includes(node);
  }
}
