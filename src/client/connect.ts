import { bunTransport } from "../env/bun-transport.ts";
import { netTransport } from "../env/net-transport.ts";
import { systemClock } from "../env/system-clock.ts";
import { systemRandom } from "../env/system-random.ts";
import { rejectionFor } from "./checked-methods.ts";
import { Client } from "./cluster-client.ts";
import { connectSettings } from "./connect-options.ts";
import type { ConnectionEnv } from "./connection.ts";
import type { ClientOptions, ClusterLocation, ConnectOptions } from "./options.ts";
import { selectDatabase } from "./select-database.ts";

/**
 * Connects to a cluster: `connect()`, `connect("127.0.0.1:7001")`,
 * `connect("rediss://app:secret@host:7001/1", { tls: { ca } })` or `connect({ addresses })`. Rejects with a
 * `FlotillaError`: at once if an argument is wrong, or if every address refuses the connection, fails with
 * TLS or speaks another protocol version; after `requestTimeoutMs` if no node answers. Close the client at
 * the end, since its connections keep the process running.
 */
export function connect(
  location?: ClusterLocation | ConnectOptions,
  options?: ConnectOptions,
): Promise<Client>;
/** Connects to the cluster at `options.addresses`. */
export function connect(options: ClientOptions): Promise<Client>;
export async function connect(
  target?: ClusterLocation | ConnectOptions,
  more?: ConnectOptions,
): Promise<Client> {
  let client: Client | undefined;
  try {
    const { options, database } = connectSettings(target, more, process.env);
    const env = { clock: systemClock(), transport: transportFor(options), random: systemRandom() };
    client = await Client.open(options, env);
    return database === undefined ? client : await selectDatabase(client, database);
  } catch (error) {
    client?.close();
    throw rejectionFor("connect", error);
  }
}

function transportFor({ tls = false }: ClientOptions): ConnectionEnv["transport"] {
  const texts = tls === true ? {} : tls === false ? undefined : tls;
  if (!("bun" in process.versions)) return netTransport(texts);
  return bunTransport(undefined, texts === undefined ? undefined : { texts, isDefault: true });
}
