/** Connects to the server of a URL, and to the other nodes of its cluster. */
import { isIP } from "node:net";
import { Client } from "../../../client/cluster-client.ts";
import type { Transport } from "../../../env/env.ts";
import { formatAddress } from "../../../lib/address.ts";
import { type Job, JobError, type PemTexts } from "../../job.ts";
import { retrying } from "../../retries.ts";
import { isUnreachable, RedisLink } from "./redis-link.ts";
import { logIn, type NodeAddress } from "./redis-server.ts";
import type { RedisUrl } from "./redis-url.ts";

export interface ConnectionOptions {
  /** For a URL without a password. */
  readonly password: string | undefined;
  /** For `rediss://`. */
  readonly tls: PemTexts | undefined;
  readonly temporaryDirectory: string;
}

export interface Connect {
  /** Opens a connection, and logs in. Once `signal` is aborted, the link throws its reason. */
  (address: NodeAddress, signal?: AbortSignal): Promise<RedisLink>;
  /** If the server is a node of Flotilla: the names of all keyspaces but the default one. */
  keyspaces(): Promise<string[]>;
}

export function connectorOf(url: RedisUrl, job: Job, options: ConnectionOptions): Connect {
  if (options.tls !== undefined && !url.isEncrypted) {
    throw new JobError(
      "BAD_INPUT",
      "certificates for the Redis server need a URL that begins with rediss://",
    );
  }
  const { user, password = options.password } = url;
  const transportFor = (servername?: string): Pick<Transport, "connect"> =>
    url.isEncrypted
      ? job.env.transportWithTls({ ...options.tls, ...(servername && { servername }) })
      : job.env.transport;
  const connect = async (address: NodeAddress, own?: AbortSignal): Promise<RedisLink> => {
    const signal = own === undefined ? job.signal : AbortSignal.any([job.signal, own]);
    // The nodes of a Redis Cluster are listed by their IP addresses, which certificates often lack.
    const otherNames = [address.hostname, url.address.host].filter(
      (name) => name && name !== address.host && isIP(name) === 0,
    );
    for (let name: string | undefined; ; name = otherNames.shift()) {
      const link = new RedisLink(address, transportFor(name), { ...job, signal }, options.temporaryDirectory);
      try {
        await logIn(link, user, password);
        return link;
      } catch (error) {
        link[Symbol.dispose]();
        const hasOtherName = isUnreachable(error) && error.message.includes("ERR_TLS_CERT_ALTNAME_INVALID");
        if (!hasOtherName || otherNames.length === 0) throw error;
      }
    }
  };
  const keyspaces = async (): Promise<string[]> => {
    const login = { ...(user && { user }), ...(password && { password }) };
    const env = { ...job.env, transport: transportFor() };
    using client = await retrying(job, () =>
      Client.open({ addresses: [formatAddress(url.address)], ...login }, env),
    );
    return (await retrying(job, () => client.listKeyspaces())).map(({ name }) => name);
  };
  return Object.assign(connect, { keyspaces });
}
