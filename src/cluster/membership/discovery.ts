import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { ASK_TOPOLOGY } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import type { Env } from "../../env/env.ts";
import type { Peers } from "../../peers/peers.ts";
import { findCluster } from "./joining.ts";
import type { Membership } from "./membership.ts";

export interface DiscoveryDependencies {
  readonly env: Pick<Env, "clock" | "random" | "transport">;
  readonly self: NodeId;
  readonly peers: Pick<Peers, "status"> & Pick<PeerNetwork, "forward">;
  readonly membership: Membership;
  /** `host:port` of nodes from the command line. */
  readonly seeds: readonly string[];
  readonly onFatal: (error: Error) => void;
}

/** After so many turns without a connection, this node asks at all addresses that it ever knew. */
const ALONE_TICKS_MAX = 3;

/** Finds nodes that have moved, or that this node does not know yet. */
export class Discovery {
  readonly #deps: DiscoveryDependencies;
  #metUnknownNode = false;
  /** Turns without any connection. */
  #aloneTicks = 0;
  #isAsking = false;
  /** The seeds are tried as addresses of members, and some member is not connected yet. */
  #isGuessing = false;

  constructor(deps: DiscoveryDependencies) {
    this.#deps = deps;
  }

  /** A node that this one does not know has tried to connect. */
  metUnknownNode(): void {
    this.#metUnknownNode = true;
  }

  /** Call it about once a second. */
  tick(): void {
    const peers = this.#deps.peers.status();
    this.#isGuessing &&= peers.some(({ connected }) => !connected);
    if (this.#metUnknownNode || this.#isGuessing) this.#askPeers();
    const isAlone = peers.length > 0 && !peers.some(({ connected }) => connected);
    this.#aloneTicks = isAlone ? this.#aloneTicks + 1 : 0;
    const isLost = this.#aloneTicks >= ALONE_TICKS_MAX && this.#deps.membership.metadata.clusterId !== "";
    if (isLost && !this.#isAsking) this.#askAround();
  }

  /** Asks all connected nodes for the topology. */
  #askPeers(): void {
    this.#metUnknownNode = false;
    const { peers, membership } = this.#deps;
    const sink: ReplySink = {
      reply: (_id, response) => {
        if (response.kind !== "topology") return;
        membership.hearOf(response.topology.clusterId, response.topology.nodes);
      },
    };
    for (const { id } of peers.status()) peers.forward(id, ASK_TOPOLOGY, sink, 0);
  }

  /** All other nodes may have moved while this one was down. */
  #askAround(): void {
    const { env, self, membership, seeds, onFatal } = this.#deps;
    this.#isAsking = true;
    const others = membership.nodes.flatMap(({ id }) => (id === self ? [] : membership.addressesOf(id)));
    findCluster(env, [...new Set([...seeds, ...others])]).then((found) => {
      this.#isAsking = false;
      if (found !== undefined) membership.hearOf(found.clusterId, found.nodes);
      else this.#trySeeds(seeds.filter((seed) => !others.includes(seed)));
    }, onFatal);
  }

  /**
   * A secured node gives its topology only to users and peers. So this node tries each seed as the address of
   * every member.
   */
  #trySeeds(seeds: readonly string[]): void {
    const { membership } = this.#deps;
    for (const address of seeds) {
      this.#isGuessing = true;
      membership.hearOf(
        membership.metadata.clusterId,
        membership.nodes.map(({ id }) => ({ id, address })),
      );
    }
  }
}
