import type { NodeId } from "../../../protocol/ids.ts";
import type { Log } from "../../env/env.ts";
import { parseAddress } from "../../lib/address.ts";
import type { PeerAddress } from "../../peers/peers-dependencies.ts";
import type { Membership } from "./membership.ts";

/** The nodes that this node connects to, and their addresses. */
export class PeerDirectory {
  readonly #self: NodeId;
  readonly #log: Pick<Log, "warn">;
  readonly #addresses = new Map<NodeId, readonly PeerAddress[]>();
  /** Peers that refuse this node because the cluster has removed it. */
  readonly #refusedBy = new Set<NodeId>();
  #isRemovalLogged = false;

  constructor(self: NodeId, log: Pick<Log, "warn">) {
    this.#self = self;
    this.#log = log;
  }

  /** By node, the most likely address first. */
  get addresses(): ReadonlyMap<NodeId, readonly PeerAddress[]> {
    return this.#addresses;
  }

  update(membership: Pick<Membership, "addressesOf" | "connected" | "isRemoved">): void {
    const others = membership.connected.filter(({ id }) => id !== this.#self);
    // Once every peer refuses this node, more attempts to connect are useless.
    const peers = others.every(({ id }) => this.#refusedBy.has(id)) ? [] : others;
    for (const { id } of peers) {
      const addresses = membership.addressesOf(id).map(parseAddress);
      const valid = addresses.filter((address) => address !== undefined);
      if (valid.length > 0) this.#addresses.set(id, valid);
    }
    for (const id of this.#addresses.keys()) {
      if (!peers.some((peer) => peer.id === id)) this.#addresses.delete(id);
    }
    if (membership.isRemoved) this.#logRemoval(`${this.#self} was removed from the cluster`);
  }

  connected(peer: NodeId): void {
    this.#refusedBy.delete(peer);
  }

  /** `peer` refuses this node because the cluster has removed it. */
  refusedAsRemoved(peer: NodeId, message: string): void {
    this.#logRemoval(message);
    this.#refusedBy.add(peer);
  }

  #logRemoval(message: string): void {
    if (this.#isRemovalLogged) return;
    this.#isRemovalLogged = true;
    this.#log.warn(`${message}; this node stops once other nodes hold its data`);
  }
}
