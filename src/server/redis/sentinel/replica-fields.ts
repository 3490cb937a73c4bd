import { parseAddress } from "../../../lib/address.ts";
import type { ServerContext } from "../context.ts";
import type { Asker } from "./handshake.ts";
import { seenBy } from "./sentinel-view.ts";

type Field = readonly [name: string, value: string | number];

/**
 * The fields of INFO that list replicas. Only Lettuce gets the other nodes: with one address, it looks for
 * replicas here, and does not check their role. Other clients would fail on a replica whose role is `master`,
 * or would expect WAIT to count it.
 */
export function replicaFields(asker: Asker & { readonly server: ServerContext }): readonly Field[] {
  const { cluster, sentinel } = asker.server;
  const nodes = asker.libraryName?.startsWith("Lettuce") ? (cluster.topology()?.nodes ?? []) : [];
  const replicas = nodes
    .filter(({ id, standing }) => id !== cluster.self && standing === "member" && sentinel.health.isUp(id))
    .map((node, at): Field => {
      const { host, port } = parseAddress(seenBy(node, asker.externalAddresses).address)!;
      return [`slave${at}`, `ip=${host},port=${port},state=online,offset=0,lag=0`];
    });
  return [["connected_slaves", replicas.length], ...replicas];
}
