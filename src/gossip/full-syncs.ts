import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { GossipFacts, LeaderHint, LoadFact, MemberFact } from "../../protocol/peer/gossip-messages.ts";
import { hintBytes, loadBytes, memberBytes } from "./fact-sizes.ts";
import type { KnownFacts } from "./known-facts.ts";

/** A full sync to another node. */
interface Outgoing {
  readonly to: NodeId;
  /** Whether the receiver should send a full sync back. Only the first part asks. */
  ask: boolean;
  /** What is still to be sent. */
  readonly nodes: NodeId[];
  readonly shards: ShardId[];
}

export interface SyncPart extends GossipFacts {
  readonly to: NodeId;
  readonly ask: boolean;
}

/**
 * Full syncs: all facts at once, for a node that has just started and for what gossip missed. They are sent
 * in parts of limited size, one per receiver and tick. The parts are independent: each holds ordinary facts.
 */
export class FullSyncs {
  readonly #facts: KnownFacts;
  readonly #bytesMax: number;
  readonly #activeMax: number;
  #outgoing: Outgoing[] = [];

  constructor(facts: KnownFacts, bytesMax: number, activeMax: number) {
    this.#facts = facts;
    this.#bytesMax = bytesMax;
    this.#activeMax = activeMax;
  }

  /** Starts a full sync to `to`. Returns false if one is in progress, or too many are. */
  begin(to: NodeId, ask: boolean): boolean {
    if (this.#outgoing.length >= this.#activeMax) return false;
    if (this.#outgoing.some((one) => one.to === to)) return false;
    const { nodes, shards } = this.#facts;
    this.#outgoing.push({ to, ask, nodes: [...nodes], shards: [...shards] });
    return true;
  }

  forget(node: NodeId): void {
    this.#outgoing = this.#outgoing.filter(({ to }) => to !== node);
  }

  /** The next part of each sync. */
  parts(): readonly SyncPart[] {
    if (this.#outgoing.length === 0) return [];
    const parts = this.#outgoing.map((outgoing) => this.#part(outgoing));
    this.#outgoing = this.#outgoing.filter(({ nodes, shards }) => nodes.length + shards.length > 0);
    return parts;
  }

  #part(outgoing: Outgoing): SyncPart {
    const { ask, to, nodes, shards } = outgoing;
    outgoing.ask = false;
    const members: MemberFact[] = [];
    const loads: LoadFact[] = [];
    const leaders: LeaderHint[] = [];
    let bytes = 0;
    while (nodes.length > 0 && bytes < this.#bytesMax) {
      const node = nodes.pop()!;
      const fact = this.#facts.fact(node);
      const load = this.#facts.load(node);
      if (fact !== undefined && isNews(fact)) {
        bytes += memberBytes(fact);
        members.push(fact);
      }
      if (load !== undefined) {
        bytes += loadBytes(load);
        loads.push(load);
      }
    }
    while (shards.length > 0 && bytes < this.#bytesMax) {
      const hint = this.#facts.hint(shards.pop()!)!;
      bytes += hintBytes(hint);
      leaders.push(hint);
    }
    return { to, ask, members, loads, leaders };
  }
}

/** Every node starts with the assumption that all members are alive in incarnation 0. */
function isNews({ state, incarnation }: MemberFact): boolean {
  return state !== "alive" || incarnation > 0;
}
