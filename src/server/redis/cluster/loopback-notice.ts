import type { Log } from "../../../env/env.ts";
import { type ExternalAddresses, isLoopback, parseAddress } from "../../../lib/address.ts";
import type { ClusterMap } from "./cluster-map.ts";

/**
 * Warns once if the node names a loopback address to a client on another host. The node cannot name the
 * address that the client has reached instead, because clients behind a forwarded port need the loopback one.
 */
export class LoopbackNotice {
  readonly #cluster: Pick<ClusterMap, "topology" | "self">;
  readonly #log: Pick<Log, "warn">;
  #hasWarned = false;

  constructor(cluster: Pick<ClusterMap, "topology" | "self">, log: Pick<Log, "warn">) {
    this.#cluster = cluster;
    this.#log = log;
  }

  /** Call it when a client is told the addresses of the nodes. */
  told(remote: string, external: ExternalAddresses | undefined): void {
    if (this.#hasWarned || external !== undefined || isLocal(remote) !== false) return;
    const address = this.#cluster.topology()?.nodes.find(({ id }) => id === this.#cluster.self)?.address;
    if (address === undefined || !isLocal(address)) return;
    this.#hasWarned = true;
    this.#log.warn(
      "named a loopback address to a Sentinel or Cluster client on another host; unless the client uses a forwarded port, restart this node with --advertise",
      { address, remote },
    );
  }
}

function isLocal(address: string): boolean | undefined {
  const parsed = parseAddress(address);
  return parsed && isLoopback(parsed.host);
}
