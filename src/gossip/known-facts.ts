/**
 * The facts that a node has heard: the state and load of every member, and the leader of each shard. Facts
 * arrive in any order, repeatedly and by any route. Whether a fact replaces another depends only on the two
 * facts, never on when or from where it came. So all nodes converge to the same facts.
 */

import type { NodeId, ShardId } from "../../protocol/ids.ts";
import {
  type LeaderHint,
  type LoadFact,
  MEMBER_STATES,
  type MemberFact,
  type MemberState,
} from "../../protocol/peer/gossip-messages.ts";

/** What this node knows about a member. */
interface Known {
  fact: MemberFact;
  load: LoadFact | undefined;
  /** When a message last came from the member itself. */
  heardMs: number | undefined;
  deadSinceMs: number | undefined;
  /** The member sent a lower incarnation than it once had: it restarted and doesn't know its last one. */
  hasRestarted: boolean;
}

const NO_NODES: readonly NodeId[] = [];

export class KnownFacts {
  readonly #known = new Map<NodeId, Known>();
  readonly #hints = new Map<ShardId, LeaderHint>();
  readonly #suspectedByMax: number;
  #present = 0;

  /** `suspectedByMax`: how many names of suspecting nodes are kept per suspect. */
  constructor(suspectedByMax: number) {
    this.#suspectedByMax = suspectedByMax;
  }

  /** How many members are alive or suspect, this node included. */
  get present(): number {
    return this.#present;
  }

  get nodes(): Iterable<NodeId> {
    return this.#known.keys();
  }

  get shards(): Iterable<ShardId> {
    return this.#hints.keys();
  }

  /** The number of facts. */
  get size(): number {
    return this.#known.size * 2 + this.#hints.size;
  }

  has(node: NodeId): boolean {
    return this.#known.has(node);
  }

  add(node: NodeId): void {
    const fact: MemberFact = { node, state: "alive", incarnation: 0, suspectedBy: NO_NODES };
    this.#known.set(node, {
      fact,
      load: undefined,
      heardMs: undefined,
      deadSinceMs: undefined,
      hasRestarted: false,
    });
    this.#present++;
  }

  remove(node: NodeId): void {
    if (this.isPresent(node)) this.#present--;
    this.#known.delete(node);
  }

  fact(node: NodeId): MemberFact | undefined {
    return this.#known.get(node)?.fact;
  }

  state(node: NodeId): MemberState | undefined {
    return this.#known.get(node)?.fact.state;
  }

  isPresent(node: NodeId): boolean {
    const state = this.state(node);
    return state === "alive" || state === "suspect";
  }

  load(node: NodeId): LoadFact | undefined {
    return this.#known.get(node)?.load;
  }

  hint(shard: ShardId): LeaderHint | undefined {
    return this.#hints.get(shard);
  }

  heardMs(node: NodeId): number | undefined {
    return this.#known.get(node)?.heardMs;
  }

  deadSinceMs(node: NodeId): number | undefined {
    return this.#known.get(node)?.deadSinceMs;
  }

  /** This process was stopped for `byMs`, which must not count towards how long a node has been dead. */
  shift(byMs: number): void {
    for (const known of this.#known.values()) {
      if (known.deadSinceMs !== undefined) known.deadSinceMs += byMs;
    }
  }

  /** A message came from the node itself, with its own `incarnation`. */
  heard(node: NodeId, incarnation: number, nowMs: number): void {
    const known = this.#known.get(node)!;
    known.heardMs = nowMs;
    known.hasRestarted = incarnation < known.fact.incarnation;
  }

  /**
   * The fact that the node itself needs to hear: it is called suspect or dead, or it restarted and needs its
   * last incarnation.
   */
  neededBy(node: NodeId): MemberFact | undefined {
    const known = this.#known.get(node);
    if (known === undefined) return undefined;
    return known.fact.state !== "alive" || known.hasRestarted ? known.fact : undefined;
  }

  /** Merges a fact about a member. Returns whether it was new and should be passed on. */
  mergeMember(fact: MemberFact, nowMs: number): boolean {
    const known = this.#known.get(fact.node);
    if (known === undefined) return false;
    const order = compare(fact, known.fact);
    if (order < 0) return false;
    if (order === 0) return this.#addSuspecting(known, fact.suspectedBy);
    const wasPresent = this.isPresent(fact.node);
    known.fact = { ...fact, suspectedBy: fact.suspectedBy.slice(0, this.#suspectedByMax) };
    const isPresent = this.isPresent(fact.node);
    if (wasPresent !== isPresent) {
      this.#present += isPresent ? 1 : -1;
      known.deadSinceMs = isPresent ? undefined : nowMs;
    }
    return true;
  }

  /** Merges a member's load, likewise. */
  mergeLoad(fact: LoadFact): boolean {
    const known = this.#known.get(fact.node);
    if (known === undefined) return false;
    if (known.load !== undefined && !isNewerLoad(fact, known.load)) return false;
    known.load = fact;
    return true;
  }

  /**
   * Merges the leader of a shard, likewise. The leader need not be a member yet: that is checked when the
   * hint is read.
   */
  mergeHint(hint: LeaderHint): boolean {
    const known = this.#hints.get(hint.shard);
    if (known !== undefined && known.term >= hint.term) return false;
    this.#hints.set(hint.shard, hint);
    return true;
  }

  /** Adds nodes that suspect the member independently. */
  #addSuspecting(known: Known, suspecting: readonly NodeId[]): boolean {
    let { suspectedBy } = known.fact;
    for (const node of suspecting) {
      if (suspectedBy.length >= this.#suspectedByMax || suspectedBy.includes(node)) continue;
      suspectedBy = [...suspectedBy, node];
    }
    if (suspectedBy === known.fact.suspectedBy) return false;
    known.fact = { ...known.fact, suspectedBy };
    return true;
  }
}

/** Positive if `a` overrides `b` (SWIM §4.2): the incarnation decides, then the state. */
function compare(a: MemberFact, b: MemberFact): number {
  if (a.incarnation !== b.incarnation) return a.incarnation - b.incarnation;
  return MEMBER_STATES.indexOf(a.state) - MEMBER_STATES.indexOf(b.state);
}

export function isNewerLoad(
  a: Pick<LoadFact, "incarnation" | "version">,
  b: Pick<LoadFact, "incarnation" | "version">,
): boolean {
  return a.incarnation !== b.incarnation ? a.incarnation > b.incarnation : a.version > b.version;
}
