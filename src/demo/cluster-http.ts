/** Chooses the HTTP ports of the nodes that `flotilla start` runs. */
import { formatAddress, parseAddress } from "../lib/address.ts";
import { DEFAULT_HOST } from "../settings/config.ts";
import type { PlannedNode } from "./cluster-plan.ts";
import { isFree } from "./free-ports.ts";

/** Users start further clusters at ports such as 8001 and 9001, which must stay free. */
const PORT_OFFSET = 10_000;
const PORT_MAX = 65_535;

export interface HttpNode extends PlannedNode {
  readonly httpAddress: string;
}

/**
 * Without `firstPort` the ports listen on loopback only, so that an upgrade exposes no new port to the
 * network.
 */
export function withHttpPorts(
  nodes: readonly PlannedNode[],
  firstPort: number | undefined,
  reservedPorts: readonly number[] = [],
): readonly HttpNode[] {
  const taken = new Set([...reservedPorts, ...nodes.map(({ address }) => parseAddress(address)!.port)]);
  return nodes.map((node, index) => {
    const main = parseAddress(node.address)!;
    const port = firstPort === undefined ? freePortFor(main.port, taken) : firstPort + index;
    taken.add(port);
    const host = firstPort === undefined ? DEFAULT_HOST : main.host;
    const bind = firstPort === undefined ? ["--http-bind", host] : [];
    return {
      ...node,
      httpAddress: formatAddress({ host, port }),
      args: [...node.args, "--http-port", String(port), ...bind],
    };
  });
}

/** If no candidate is free, the node gets the last one and reports the conflict. */
export function freePortFor(mainPort: number, taken: ReadonlySet<number>): number {
  let port = Math.min(mainPort + PORT_OFFSET, PORT_MAX - PORT_OFFSET);
  while (port < PORT_MAX && (taken.has(port) || !isFree(port))) port++;
  return port;
}
