import type { NodeId } from "../../protocol/ids.ts";
import type { Replica } from "./replica.ts";

/**
 * Separates the replicas that need ticks from the resting ones, whose groups are quiescent. A node can hold a
 * thousand quiescent groups, and ticking all of them twenty times a second would cost more than serving
 * requests.
 */
export class ActiveReplicas implements Iterable<Replica> {
  readonly #active = new Set<Replica>();
  /** The replicas of quiescent groups, keyed by the leader's node. */
  readonly #resting = new Map<NodeId, Set<Replica>>();

  [Symbol.iterator](): Iterator<Replica> {
    return this.#active[Symbol.iterator]();
  }

  get resting(): Iterable<readonly [leader: NodeId, replicas: ReadonlySet<Replica>]> {
    return this.#resting;
  }

  /** Stops the ticks of a replica until `activate` is called. */
  rest(replica: Replica, leader: NodeId): void {
    this.#active.delete(replica);
    const others = this.#resting.get(leader);
    if (others === undefined) this.#resting.set(leader, new Set([replica]));
    else others.add(replica);
  }

  activate(replica: Replica): void {
    if (this.#active.has(replica)) return;
    this.#active.add(replica);
    this.#forgetResting(replica);
  }

  remove(replica: Replica): void {
    this.#active.delete(replica);
    this.#forgetResting(replica);
  }

  #forgetResting(replica: Replica): void {
    for (const others of this.#resting.values()) if (others.delete(replica)) return;
  }
}
