/**
 * Which nodes are likely to fail together. A zone (a rack, a room, a data centre) has hosts, and a host has
 * nodes. The best replica set has the fewest pairs of members on the same host, and among such sets the
 * fewest pairs in the same zone. Pairs grow faster than members, so the fewest pairs mean an even spread over
 * as many hosts, and then zones, as possible.
 *
 * The number of pairs is a convex function over a tree. So two greedy methods find the optimum: adding the
 * cheapest node repeatedly, and exchanging one member for a better one until that is no longer possible.
 */
import type { NodeId } from "../../protocol/ids.ts";

/** A node as placement sees it. */
export interface RingNode {
  readonly id: NodeId;
  /** Nodes with the same `host` and `zone` fail together. */
  readonly host: string;
  readonly zone: string;
  /** Its relative capacity, above 0: a node with 2 holds twice as much as one with 1. */
  readonly weight: number;
  /** Its leader priority, by default 0. */
  readonly priority?: number;
  /** It keeps its replicas and gets no more, because it is not up. */
  readonly isClosed?: boolean;
}

/** More than all pairs in a zone together can cost. */
const HOST_PAIR = 1 << 20;

/** A node, a host, a zone or the whole cluster, as a tree whose leaves are nodes. */
export interface Domain {
  /** The node's number, for a leaf. */
  readonly node: number | undefined;
  readonly parts: readonly Domain[];
  /** The numbers of all nodes within. */
  readonly nodes: readonly number[];
}

/** Nodes are numbers, their places in `nodes`. */
export class FailureDomains {
  readonly nodes: readonly RingNode[];
  readonly root: Domain;
  /** All pairs of nodes cost the same, so all sets are equally good. */
  readonly isUniform: boolean;
  readonly #host: Int32Array;
  readonly #zone: Int32Array;

  constructor(nodes: readonly RingNode[]) {
    this.nodes = nodes;
    this.#host = new Int32Array(nodes.length);
    this.#zone = new Int32Array(nodes.length);
    const all = nodes.map((_, at) => at);
    let hosts = 0;
    const zones = grouped(all, (at) => nodes[at]!.zone).map((inZone, zone) => {
      const parts = grouped(inZone, (at) => nodes[at]!.host).map((onHost) => {
        for (const at of onHost) {
          this.#host[at] = hosts;
          this.#zone[at] = zone;
        }
        hosts++;
        return domainOf(onHost.map((at) => ({ node: at, parts: [], nodes: [at] })));
      });
      return domainOf(parts);
    });
    this.root = domainOf(zones);
    this.isUniform =
      hosts === 1 || (hosts === nodes.length && (zones.length === 1 || zones.length === hosts));
  }

  /** The cost of `a` and `b` in one set; 0 if they share neither host nor zone. */
  pair(a: number, b: number): number {
    if (this.#host[a] === this.#host[b]) return HOST_PAIR + 1;
    return this.#zone[a] === this.#zone[b] ? 1 : 0;
  }

  /** The cost that `node` adds to `set`, without the member at `except`. */
  costWith(set: readonly number[], node: number, except = -1): number {
    let cost = 0;
    for (let at = 0; at < set.length; at++) if (at !== except) cost += this.pair(set[at]!, node);
    return cost;
  }

  /** The cost of a set; lower is better. */
  costOf(set: readonly number[]): number {
    let cost = 0;
    for (let at = 1; at < set.length; at++) {
      for (let other = 0; other < at; other++) cost += this.pair(set[at]!, set[other]!);
    }
    return cost;
  }

  /**
   * A set of `size` nodes at the lowest cost. Among such sets, it has the most members that are `favoured`.
   */
  bestSet(size: number, favoured?: (node: number) => boolean): number[] {
    const cost = new Float64Array(this.nodes.length);
    const set: number[] = [];
    while (set.length < size) {
      let best = -1;
      for (let node = 0; node < cost.length; node++) {
        if (best < 0 || cost[node]! < cost[best]!) best = node;
        else if (cost[node] === cost[best] && favoured?.(node) && !favoured(best)) best = node;
      }
      set.push(best);
      for (let node = 0; node < cost.length; node++) cost[node]! += this.pair(best, node);
      cost[best] = Number.POSITIVE_INFINITY;
    }
    return set;
  }
}

function domainOf(parts: readonly Domain[]): Domain {
  return { node: undefined, parts, nodes: parts.flatMap(({ nodes }) => nodes) };
}

/** `items` grouped by `keyOf`, in the order in which the keys first occur. */
function grouped(items: readonly number[], keyOf: (item: number) => string): readonly number[][] {
  const groups = new Map<string, number[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group === undefined) groups.set(keyOf(item), [item]);
    else group.push(item);
  }
  return [...groups.values()];
}
