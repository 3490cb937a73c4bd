/**
 * Balances items (replicas or leaderships) between nodes with few moves. Nodes above their share give items
 * away, then nodes below it get some. Nodes within their bounds change only if necessary. If no item can move
 * directly, it takes the shortest path over other nodes, as in the assignment problem (Kuhn, "The Hungarian
 * Method", 1955, without costs).
 *
 * Every hop reduces an excess or a shortage, or, if no node has room, brings two nodes closer together. So
 * the algorithm ends, and running it on its own result changes nothing.
 */
import type { Share } from "./shares.ts";

/** Which node has which item. Nodes and items are numbers. */
export interface Assignment {
  /** The item that is best moved from `from` to `to`; -1 if none can be. */
  bestItem(from: number, to: number): number;
  /** Moves an item. Returns false, without effect, if that is no longer possible. */
  move(from: number, to: number, item: number): boolean;
}

interface Hop {
  readonly from: number;
  readonly to: number;
  readonly item: number;
}

/** Moves items until `loads`, which `assignment` updates, are within `shares` or as close as possible. */
export function balanceLoads(assignment: Assignment, loads: Int32Array, shares: readonly Share[]): void {
  // The nodes for which no move was found since the last one.
  const stuck = new Set<number>();
  while (true) {
    const over = farthest(loads.length, stuck, (node) => loads[node]! - shares[node]!.high);
    const node = over ?? farthest(loads.length, stuck, (other) => shares[other]!.low - loads[other]!);
    if (node === undefined) return;
    const hasMoved =
      over === undefined
        ? takeOne(assignment, loads, shares, node)
        : giveOne(assignment, loads, shares, node);
    if (hasMoved) stuck.clear();
    else stuck.add(node);
  }
}

/** The node with the greatest positive `excess`. */
function farthest(
  nodes: number,
  except: ReadonlySet<number>,
  excess: (node: number) => number,
): number | undefined {
  let best: number | undefined;
  for (let node = 0; node < nodes; node++) {
    if (excess(node) <= 0 || except.has(node)) continue;
    if (best === undefined || excess(node) > excess(best)) best = node;
  }
  return best;
}

function giveOne(assignment: Assignment, loads: Int32Array, shares: readonly Share[], from: number): boolean {
  const hasRoom = (node: number) => loads[node]! < shares[node]!.high;
  const emptiest = sortedBy(loads.length, hasRoom, (node) => loads[node]! / shares[node]!.share);
  if (emptiest.some((to) => assignment.move(from, to, assignment.bestItem(from, to)))) return true;
  // No node has room, but two overloaded nodes can still be brought closer together.
  const over = (2 * loads[from]! - 1) / shares[from]!.share;
  const isBetter = (node: number) => (2 * loads[node]! + 1) / shares[node]!.share < over;
  const isFrom = (node: number) => node === from;
  return moveByOthers(assignment, loads.length, isFrom, (node) => hasRoom(node) || isBetter(node));
}

function takeOne(assignment: Assignment, loads: Int32Array, shares: readonly Share[], to: number): boolean {
  const canSpare = (node: number) => loads[node]! > shares[node]!.low;
  const fullest = sortedBy(loads.length, canSpare, (node) => -loads[node]! / shares[node]!.share);
  if (fullest.some((from) => assignment.move(from, to, assignment.bestItem(from, to)))) return true;
  const under = (2 * loads[to]! + 1) / shares[to]!.share;
  const isBetter = (node: number) => (2 * loads[node]! - 1) / shares[node]!.share > under;
  const isTo = (node: number) => node === to;
  return moveByOthers(assignment, loads.length, (node) => canSpare(node) || isBetter(node), isTo);
}

/** The eligible nodes, the lowest `order` first. */
function sortedBy(
  nodes: number,
  isEligible: (node: number) => boolean,
  order: (node: number) => number,
): number[] {
  const found: number[] = [];
  for (let node = 0; node < nodes; node++) if (isEligible(node)) found.push(node);
  return found.sort((a, b) => order(a) - order(b) || a - b);
}

/** Finds the shortest path of moves from a source to a target. The nodes on the way keep their loads. */
function moveByOthers(
  assignment: Assignment,
  nodes: number,
  sources: (node: number) => boolean,
  targets: (node: number) => boolean,
): boolean {
  const reachedBy = new Array<Hop | undefined>(nodes).fill(undefined);
  const seen = new Uint8Array(nodes);
  const queue: number[] = [];
  for (let node = 0; node < nodes; node++) {
    if (!sources(node)) continue;
    seen[node] = 1;
    queue.push(node);
  }
  for (const from of queue) {
    for (let to = 0; to < nodes; to++) {
      if (seen[to] === 1) continue;
      const item = assignment.bestItem(from, to);
      if (item < 0) continue;
      seen[to] = 1;
      reachedBy[to] = { from, to, item };
      if (targets(to)) return walkBack(assignment, reachedBy, to);
      queue.push(to);
    }
  }
  return false;
}

/** Makes the moves of a path, the last one first. Undoes them if one is no longer possible. */
function walkBack(assignment: Assignment, reachedBy: readonly (Hop | undefined)[], target: number): boolean {
  const done: Hop[] = [];
  for (let hop = reachedBy[target]; hop !== undefined; hop = reachedBy[hop.from]) {
    if (!assignment.move(hop.from, hop.to, hop.item)) {
      for (const { from, to, item } of done.reverse()) assignment.move(to, from, item);
      return false;
    }
    done.push(hop);
  }
  return true;
}
