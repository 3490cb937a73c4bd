/**
 * Which nodes are voters of the system group. Every node has a copy of the cluster's facts; an odd number of
 * nodes, five at most, decide on them. More voters would make decisions slower and hardly safer.
 *
 * Voters change as rarely as possible, one change at a time: when a voter is leaving or lost, when there are
 * enough nodes for two more voters, or when an exchange spreads them over more hosts or zones. Only nodes
 * that are up become voters. A lost voter is removed only if another node replaces it, because with fewer
 * voters the next loss would weigh more.
 *
 * A node also becomes a voter if its leader priority is higher than that of all voters, so that it can lead.
 */
import type { NodeId } from "../../protocol/ids.ts";
import { highest } from "../lib/highest.ts";
import { FailureDomains } from "./failure-domains.ts";
import { byId, isEligible, type PlacementNode } from "./placement-node.ts";

/** The maximum number of voters of the system group. */
export const SYSTEM_VOTERS_MAX = 5;

/**
 * The next voters, sorted, given the `current` ones. Returns `current` if no change is needed, or if the
 * change would cost the majority. Without `current`, returns the first voters. A voter that is not among
 * `nodes` has left the cluster.
 */
export function systemVoters(current: readonly NodeId[], nodes: readonly PlacementNode[]): readonly NodeId[] {
  const sorted = byId(nodes);
  const domains = new FailureDomains(sorted);
  const voters = sorted.flatMap(({ id }, at) => (current.includes(id) ? [at] : []));
  const possible = sorted.filter((node, at) => isEligible(node) || (voters.includes(at) && !node.isLeaving));
  const size = Math.min(SYSTEM_VOTERS_MAX, possible.length - 1 + (possible.length % 2));
  if (size < 1) return current;
  const next =
    current.length === 0 ? firstVoters(sorted, domains, size) : nextStep(voters, sorted, domains, size);
  const alive = next.filter((at) => sorted[at]!.health === "up").length;
  if (current.length > 0 && 2 * alive <= next.length) return current;
  return next.sort((a, b) => a - b).map((at) => sorted[at]!.id);
}

function firstVoters(nodes: readonly PlacementNode[], domains: FailureDomains, size: number): number[] {
  const next: number[] = [];
  const eligible = nodes.flatMap((node, at) => (isEligible(node) ? [at] : []));
  while (next.length < size) next.push(cheapest(eligible, next, domains));
  return next;
}

/** One change towards the right voters. */
function nextStep(
  voters: readonly number[],
  nodes: readonly PlacementNode[],
  domains: FailureDomains,
  size: number,
): number[] {
  const next = [...voters];
  const spares = nodes.flatMap((node, at) =>
    isEligible(node) && node.health === "up" && !voters.includes(at) ? [at] : [],
  );
  const addOne = (): void => {
    const spare = cheapest(spares, next, domains);
    spares.splice(spares.indexOf(spare), 1);
    next.push(spare);
  };
  const isLeaving = (at: number) => nodes[at]!.isLeaving;
  const leaving = voters.find(isLeaving) ?? voters.find((at) => !isEligible(nodes[at]!));
  if (leaving !== undefined && spares.length > 0 && voters.length <= size) {
    next.splice(next.indexOf(leaving), 1);
    addOne();
  } else if (voters.length < size) {
    // An even number is left by an interrupted change: one more voter makes it odd.
    const missing = voters.length % 2 === 0 ? 1 : 2;
    if (spares.length >= missing) for (let i = 0; i < missing; i++) addOne();
    else if (missing === 1) next.splice(next.indexOf(leastUseful(next, nodes, domains)), 1);
  } else if (voters.length > size) {
    while (next.length > size) next.splice(next.indexOf(leastUseful(next, nodes, domains)), 1);
  } else if (!exchange(next, spares, domains)) {
    includePreferred(next, spares, nodes, domains);
  }
  return next;
}

/** The candidate that adds the least cost to `set`; the first of equal ones. */
function cheapest(candidates: readonly number[], set: readonly number[], domains: FailureDomains): number {
  let best = -1;
  for (const at of candidates) {
    if (set.includes(at)) continue;
    if (best < 0 || domains.costWith(set, at) < domains.costWith(set, best)) best = at;
  }
  return best;
}

/** Removal order: leaving, lost, down; then the voter that shares most with the others; then the last one. */
function leastUseful(
  voters: readonly number[],
  nodes: readonly PlacementNode[],
  domains: FailureDomains,
): number {
  const uselessness = (at: number): number => {
    const { isLeaving, health } = nodes[at]!;
    const rank = (isLeaving ? 3 : 0) + (health === "lost" ? 2 : health === "down" ? 1 : 0);
    return rank * 1e9 + domains.costWith(voters, at, voters.indexOf(at));
  };
  return voters.reduce((worst, at) => (uselessness(at) >= uselessness(worst) ? at : worst));
}

/** Makes the one exchange that spreads the voters best. Returns `false` if none improves them. */
function exchange(voters: number[], spares: readonly number[], domains: FailureDomains): boolean {
  let bestGain = 0;
  let bestPlace = -1;
  let bestSpare = -1;
  for (let place = 0; place < voters.length; place++) {
    const cost = domains.costWith(voters, voters[place]!, place);
    for (const spare of spares) {
      const gain = cost - domains.costWith(voters, spare, place);
      if (gain <= bestGain) continue;
      bestGain = gain;
      bestPlace = place;
      bestSpare = spare;
    }
  }
  if (bestPlace >= 0) voters[bestPlace] = bestSpare;
  return bestPlace >= 0;
}

/** Exchanges a voter for a spare that outranks all voters, if the voters stay as well spread. */
function includePreferred(
  voters: number[],
  spares: readonly number[],
  nodes: readonly PlacementNode[],
  domains: FailureDomains,
): void {
  const priorityOf = (at: number): number => nodes[at]!.priority ?? 0;
  const [spare] = highest(spares, priorityOf);
  if (spare === undefined || voters.some((at) => priorityOf(at) >= priorityOf(spare))) return;
  const replaceable = voters.filter(
    (at, place) => domains.costWith(voters, spare, place) <= domains.costWith(voters, at, place),
  );
  if (replaceable.length > 0) voters[voters.indexOf(leastUseful(replaceable, nodes, domains))] = spare;
}
