import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { GossipFacts, LeaderHint, LoadFact, MemberFact } from "../../protocol/peer/gossip-messages.ts";
import { BroadcastQueue } from "./broadcast-queue.ts";
import { hintBytes, loadBytes, memberBytes } from "./fact-sizes.ts";
import type { KnownFacts } from "./known-facts.ts";
import { type GossipOptions, transmissionsOf } from "./options.ts";

/**
 * The facts that a node piggybacks on its messages (SWIM §4.1). The bytes per message are limited. Members
 * come first; loads and leaders share the rest.
 */
export class Dissemination {
  readonly #facts: KnownFacts;
  readonly #options: GossipOptions;
  readonly #members = new BroadcastQueue<NodeId>();
  readonly #loads = new BroadcastQueue<NodeId>();
  readonly #hints = new BroadcastQueue<ShardId>();

  constructor(facts: KnownFacts, options: GossipOptions) {
    this.#facts = facts;
    this.#options = options;
  }

  /** There is a new fact about the member, its load, or the leader of the shard. */
  member(node: NodeId): void {
    this.#members.add(node);
  }

  load(node: NodeId): void {
    this.#loads.add(node);
  }

  leader(shard: ShardId): void {
    this.#hints.add(shard);
  }

  forget(node: NodeId): void {
    this.#members.remove(node);
    this.#loads.remove(node);
  }

  /**
   * The facts for a message to `to`: first the one that `to` must hear about itself, then those sent least
   * often.
   */
  take(to: NodeId): GossipFacts {
    const members: MemberFact[] = [];
    const loads: LoadFact[] = [];
    const leaders: LeaderHint[] = [];
    let room = this.#options.piggybackBytesMax;
    const limit = transmissionsOf(this.#options, this.#facts.present);
    const needed = this.#facts.neededBy(to);
    if (needed !== undefined) {
      members.push(needed);
      room -= memberBytes(needed);
    }
    this.#members.offer(limit, (node) => {
      if (node === to) return "skipped";
      const fact = this.#facts.fact(node)!;
      const bytes = memberBytes(fact);
      if (bytes > room) return "full";
      room -= bytes;
      members.push(fact);
      return "taken";
    });
    // Neither many leaders nor many loads may crowd out the other.
    let loadRoom = this.#hints.size > 0 ? Math.floor(room / 4) : room;
    this.#loads.offer(this.#options.loadTransmissions, (node) => {
      if (node === to) return "skipped";
      const fact = this.#facts.load(node)!;
      const bytes = loadBytes(fact);
      if (bytes > loadRoom) return "full";
      loadRoom -= bytes;
      room -= bytes;
      loads.push(fact);
      return "taken";
    });
    this.#hints.offer(limit, (shard) => {
      const hint = this.#facts.hint(shard)!;
      const bytes = hintBytes(hint);
      if (bytes > room) return "full";
      room -= bytes;
      leaders.push(hint);
      return "taken";
    });
    return { members, loads, leaders };
  }
}
