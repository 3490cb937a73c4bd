import { formatAddress, isLoopback, parseAddress } from "../lib/address.ts";
import { addressOf, type NodeConfig, reachableHost } from "../settings/config.ts";

/**
 * `scheme://host:port` to which other nodes redirect HTTP clients; `undefined`: their clients cannot reach
 * this node.
 */
export function httpOriginOf(config: NodeConfig): string | undefined {
  const { http, tls } = config;
  if (http === undefined) return undefined;
  const scheme = tls === undefined ? "http" : "https";
  if (http.address !== undefined) return `${scheme}://${http.address}`;
  const advertised = parseAddress(addressOf(config))!.host;
  const sharesAddress = http.host === config.host || reachableHost(http.host) !== http.host;
  const host = sharesAddress ? advertised : http.host;
  if (isLoopback(host) && !isLoopback(advertised)) return undefined;
  return `${scheme}://${formatAddress({ host, port: http.port })}`;
}
