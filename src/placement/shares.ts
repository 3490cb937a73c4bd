/**
 * Computes how many replicas each node should hold. Ideally, a node's share is proportional to its weight.
 * But the replicas of a group must be on different nodes, and are spread over hosts and zones first. For
 * example, if one of three zones has a single node, that node holds a replica of every group of three.
 *
 * The algorithm is water-filling: zones, hosts and nodes are nested vessels, each with a minimum and a
 * maximum number of replicas. The replicas are poured in so that the level is as even as those limits allow.
 */
import { highest } from "../lib/highest.ts";
import type { Domain, FailureDomains, RingNode } from "./failure-domains.ts";

/** The number of replicas that a node should hold: as an exact fraction, rounded down, and rounded up. */
export interface Share {
  readonly share: number;
  readonly low: number;
  readonly high: number;
}

/** The greatest rounding error in sums of fractions. */
const ROUNDING = 1e-6;

export function shareOf(share: number): Share {
  return { share, low: Math.floor(share + ROUNDING), high: Math.ceil(share - ROUNDING) };
}

/** A failure domain (such as a zone, host or node) with the minimum and maximum number of replicas in it. */
interface Vessel {
  readonly node: number | undefined;
  readonly weight: number;
  readonly parts: readonly Vessel[];
  readonly low: number;
  readonly high: number;
}

/** Returns how many replicas each node should hold, for `groupCount` groups with `size` replicas each. */
export function replicaShares(domains: FailureDomains, groupCount: number, size: number): Float64Array {
  const shares = new Float64Array(domains.nodes.length);
  const minimums = minimumsOf(domains.nodes, groupCount);
  const vesselOf = (domain: Domain): Vessel => {
    const { node } = domain;
    const weight = node === undefined ? 0 : domains.nodes[node]!.weight;
    if (node !== undefined) return { node, weight, parts: [], low: minimums[node]!, high: groupCount };
    const within = new Set(domain.nodes);
    const most = domains.bestSet(size, (other) => within.has(other)).filter((other) => within.has(other));
    const least = domains.bestSet(size, (other) => !within.has(other)).filter((other) => within.has(other));
    const parts = domain.parts.map(vesselOf);
    return { node, weight, parts, low: least.length * groupCount, high: most.length * groupCount };
  };
  pour(vesselOf(domains.root), groupCount * size, shares);
  return shares;
}

/** If leader priorities differ, the nodes with the highest one need replicas of the groups that they lead. */
function minimumsOf(nodes: readonly RingNode[], groupCount: number): readonly number[] {
  const preferred = highest(nodes, ({ priority = 0 }) => priority);
  if (preferred.length === nodes.length) return nodes.map(() => 0);
  const total = preferred.reduce((sum, { weight }) => sum + weight, 0);
  return nodes.map((node) => (preferred.includes(node) ? (groupCount * node.weight) / total : 0));
}

/** Divides `amount` among nodes in proportion to `weights`, but gives node `i` at most `most[i]`. */
export function cappedShares(
  weights: readonly number[],
  most: readonly number[],
  amount: number,
): Float64Array {
  const shares = new Float64Array(weights.length);
  const parts = weights.map((weight, node) => ({ node, weight, parts: [], low: 0, high: most[node]! }));
  pour({ node: undefined, weight: 0, parts, low: 0, high: amount }, amount, shares);
  return shares;
}

/** Divides `amount` replicas among the nodes of a zone or host, and writes the results to `shares`. */
function pour(vessel: Vessel, amount: number, shares: Float64Array): void {
  if (vessel.node !== undefined) {
    shares[vessel.node] = amount;
    return;
  }
  const level = levelFor(vessel.parts, amount);
  for (const part of vessel.parts) pour(part, held(part, level), shares);
}

/**
 * The number of replicas in a zone, host or node if each node gets `level` times its weight. The result is
 * clamped to the minimum and maximum of that zone, host or node.
 */
function held(vessel: Vessel, level: number): number {
  let sum = vessel.weight * level;
  for (const part of vessel.parts) sum += held(part, level);
  return Math.min(vessel.high, Math.max(vessel.low, sum));
}

/** Finds by bisection the level (replicas per unit of weight) at which `parts` together hold `amount`. */
function levelFor(parts: readonly Vessel[], amount: number): number {
  const sumAt = (level: number): number => parts.reduce((sum, part) => sum + held(part, level), 0);
  let low = 0;
  let high = 1;
  while (sumAt(high) < amount - ROUNDING && high < 1e15) high *= 2;
  for (let i = 0; i < 100 && high - low > high * 1e-15; i++) {
    const middle = (low + high) / 2;
    if (sumAt(middle) < amount) low = middle;
    else high = middle;
  }
  return high;
}
