import type { Transport } from "../env/env.ts";
import { isLoopback, parseAddress } from "../lib/address.ts";
import { addressOf, type NodeConfig } from "../settings/config.ts";

/**
 * A warning if the node listens on a loopback address, although other machines seem to need it. The
 * installers of Debian and Ubuntu cause that, because they map the machine's own name to 127.0.1.1.
 */
export async function loopbackWarning(
  config: NodeConfig,
  resolve: Transport["resolve"],
): Promise<string | undefined> {
  const { host, id, members, seeds = [] } = config;
  const own = await resolve(host);
  if (!own.every(isLoopback)) return undefined;
  const others = [...members.filter((member) => member.id !== id).map(({ address }) => address), ...seeds];
  const address = addressOf(config);
  // An explicit loopback address is intended for a single node, and behind a proxy on the same machine.
  if (isLoopback(host) && (others.length === 0 || !isLoopback(hostOf(address)))) return undefined;
  const found = await Promise.all(others.map((other) => resolve(hostOf(other))));
  if (found.flat().some(isLoopback)) return undefined;
  return isLoopback(host)
    ? `other machines cannot reach ${id}, because it listens only on ${host}: restart it with --host and an address of this machine that they can reach`
    : `other machines cannot reach ${id}, because ${host} resolves to the loopback address ${own[0]} here (see /etc/hosts): ` +
        `restart it with --host 0.0.0.0 --advertise ${address}, or map ${host} to this machine's network address`;
}

const hostOf = (address: string): string => parseAddress(address)!.host;
