/**
 * Which node should lead each group. Each node gets a share of the leaderships by weight, among the nodes
 * that can lead. A group's first choice is its current or assigned leader, or else its first voter that can
 * lead. Balancing overrides as few choices as possible. So a group that changes its replicas, or a node that
 * comes back, moves few other leaders, and the same facts give the same result on every node.
 *
 * Of a group's voters that may lead, only those with the highest leader priority are considered.
 */

import type { NodeId } from "../../protocol/ids.ts";
import { highest } from "../lib/highest.ts";
import { type Assignment, balanceLoads } from "./balance.ts";
import { areUnequal, balanceWidths } from "./balance-widths.ts";
import { cappedShares, shareOf } from "./shares.ts";

/** A group, for choosing its leader. */
export interface LedGroup {
  /** The voters, in order of preference. */
  readonly voters: readonly NodeId[];
  /** The current leader, or the assigned one. */
  readonly preferred?: NodeId | undefined;
}

export interface LeaderCandidate {
  readonly id: NodeId;
  /** Its relative capacity, above 0. */
  readonly weight: number;
  /** Its leader priority, by default 0. */
  readonly priority?: number;
  /** False for a node that is leaving or lost. Such a node is never chosen. */
  readonly mayLead: boolean;
}

/**
 * Returns the node that should lead each group, or `undefined` for a group in which no voter may lead.
 * `widths` holds the number of shards in each group; by default, all groups count equally.
 */
export function preferredLeaders(
  groups: readonly LedGroup[],
  candidates: readonly LeaderCandidate[],
  widths: readonly number[] = [],
): readonly (NodeId | undefined)[] {
  const able = candidates.filter(({ mayLead }) => mayLead).sort((a, b) => (a.id < b.id ? -1 : 1));
  const placeOf = new Map(able.map(({ id }, at) => [id, at]));
  const electable = groups.map(({ voters }) =>
    highest(
      voters.flatMap((id) => placeOf.get(id) ?? []),
      (node) => able[node]!.priority ?? 0,
    ),
  );
  const choices = groups.map(({ preferred }, group) => {
    const choice = electable[group]!.find((node) => able[node]!.id === preferred);
    return choice ?? electable[group]![0];
  });
  const leaders = new Leaders(electable, choices, able.length);
  const could = new Array<number>(able.length).fill(0);
  for (const nodes of electable) for (const node of nodes) could[node]!++;
  const led = choices.filter((choice) => choice !== undefined).length;
  const weights = able.map(({ weight }) => weight);
  if (areUnequal(widths)) balanceWidths(leaders, widths, weights);
  else balanceLoads(leaders, leaders.loads, [...cappedShares(weights, could, led)].map(shareOf));
  return leaders.leaders.map((leader) => (leader === undefined ? undefined : able[leader]!.id));
}

/** `set` with `leader` first, if it is a member. The others keep their order. */
export function ledBy(set: readonly NodeId[], leader: NodeId | undefined): readonly NodeId[] {
  if (leader === undefined || leader === set[0] || !set.includes(leader)) return set;
  return [leader, ...set.filter((id) => id !== leader)];
}

/** The leaderships while they are being balanced. */
class Leaders implements Assignment {
  readonly leaders: (number | undefined)[];
  readonly loads: Int32Array;
  readonly #electable: readonly (readonly number[])[];
  /** The groups that each node leads. */
  readonly #led: readonly Set<number>[];

  /** Takes over `choices`. */
  constructor(electable: readonly (readonly number[])[], choices: (number | undefined)[], nodes: number) {
    this.#electable = electable;
    this.leaders = choices;
    this.loads = new Int32Array(nodes);
    this.#led = Array.from({ length: nodes }, () => new Set());
    for (const [group, choice] of choices.entries()) {
      if (choice === undefined) continue;
      this.loads[choice]!++;
      this.#led[choice]!.add(group);
    }
  }

  /** The group whose order of voters has `to` earliest. */
  bestItem(from: number, to: number): number {
    let best = -1;
    let bestRank = 0;
    for (const group of this.#led[from]!) {
      const rank = this.#electable[group]!.indexOf(to);
      if (rank < 0 || (best >= 0 && (rank > bestRank || (rank === bestRank && group > best)))) continue;
      best = group;
      bestRank = rank;
    }
    return best;
  }

  holdersOf(group: number): readonly number[] {
    const leader = this.leaders[group];
    return leader === undefined ? [] : [leader];
  }

  canMove(from: number, to: number, group: number): boolean {
    return this.leaders[group] === from && this.#electable[group]!.includes(to);
  }

  move(from: number, to: number, group: number): boolean {
    if (!this.canMove(from, to, group)) return false;
    this.leaders[group] = to;
    this.#led[from]!.delete(group);
    this.#led[to]!.add(group);
    this.loads[from]!--;
    this.loads[to]!++;
    return true;
  }
}
