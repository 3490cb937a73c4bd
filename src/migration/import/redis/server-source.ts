/**
 * The source for `redis://` and `rediss://`. It reads key by key, because managed services refuse SYNC, and
 * because SYNC makes a server fork and may overwrite its RDB file. So each key is read at one moment, but
 * different keys at different moments.
 */
import { DATABASES } from "../../../../protocol/databases.ts";
import { formatAddress } from "../../../lib/address.ts";
import type { Item } from "../../items.ts";
import { type Job, JobError, type PemTexts } from "../../job.ts";
import type { ItemPage } from "../source.ts";
import { scanDatabase } from "./database-scan.ts";
import { keyspaceOf, refusalOfDatabase } from "./found-items.ts";
import { isUnreachable, RedisLink } from "./redis-link.ts";
import {
  accepted,
  type ClusterLayout,
  factsOf,
  indexesOf,
  layoutOf,
  librariesOf,
  logIn,
  type NodeAddress,
  type ServerFacts,
} from "./redis-server.ts";
import { parseRedisUrl, type RedisUrl } from "./redis-url.ts";
import { openPatiently, ResumingLink } from "./resuming-link.ts";

export interface ServerOptions {
  /** For a URL without a password. */
  readonly password: string | undefined;
  /** For `rediss://`. */
  readonly tls: PemTexts | undefined;
  readonly temporaryDirectory: string;
  /** The user chose a keyspace, which then takes the database of the URL. */
  readonly hasKeyspace: boolean;
}

/** Opens a connection, and logs in. Once `signal` is aborted, the link throws its reason. */
export type Connect = (address: NodeAddress, signal?: AbortSignal) => Promise<RedisLink>;

interface Server extends ServerFacts {
  readonly address: NodeAddress;
}

/** The servers that hold the data. `layout`: that of a Redis Cluster. */
interface Survey {
  readonly servers: readonly Server[];
  /** The function libraries and the search indexes, which all primaries share. */
  readonly definitions: readonly Item[];
  readonly layout: ClusterLayout | undefined;
}

export async function* readRedisServer(
  location: string,
  job: Job,
  options: ServerOptions,
): AsyncGenerator<ItemPage, void> {
  const url = parseRedisUrl(location);
  // Each step has its own connection, because services close idle ones.
  const connect = connectorOf(url, job, options);
  const isRedirected = url.database !== undefined && options.hasKeyspace;
  const { servers, definitions, layout } = await survey(url, isRedirected, connect, job);
  const databasesOf = ({ keys }: Server): [database: number, keys: number][] =>
    url.database === undefined ? [...keys] : [[url.database, keys.get(url.database) ?? 0]];
  const total = servers.flatMap(databasesOf).reduce((sum, [, keys]) => sum + keys, 0);
  job.progress.begin("importing", "keys", total);
  yield definitions;
  for (const server of servers) {
    for (const [database, keys] of databasesOf(server)) {
      using link = await openDatabase(job, connect, server, database);
      if (database < DATABASES || isRedirected) {
        yield* scanDatabase(link, isRedirected ? undefined : keyspaceOf(database), server.isRedis7, job);
      } else {
        job.progress.advance(keys);
        yield [refusalOfDatabase(database, keys)];
      }
    }
  }
  if (layout === undefined) return;
  const { fingerprint } = await openPatiently(job, async () => {
    using link = await connect(url.address);
    return await layoutOf(link, url.address.host);
  });
  if (fingerprint !== layout.fingerprint) {
    throw new JobError(
      "UNAVAILABLE",
      "hash slots of the Redis Cluster moved, so keys may be missing; run the command again",
    );
  }
}

async function openDatabase(
  job: Job,
  connect: Connect,
  server: Server,
  database: number,
): Promise<ResumingLink> {
  let scannedId: string | undefined;
  const open = async (): Promise<RedisLink> => {
    const link = await connect(server.address);
    try {
      const { runId, replication, isStale } = await factsOf(link);
      // A replica without a primary cannot catch up, as after a restart from an older RDB file.
      const isBehind = isStale && replication.offset < server.replication.offset;
      // An address may lead to any replica of the surveyed data. But the cursor of SCAN is valid only for the
      // process that has returned it.
      scannedId ??= replication.id === server.replication.id && !isBehind ? runId : server.runId;
      if (runId !== scannedId)
        throw new JobError(
          "SOURCE_CHANGED",
          `${link.name} has restarted or failed over; run the command again to finish`,
        );
      // From Redis 7.2 on, this keeps the import from affecting eviction. Earlier versions refuse it.
      await link.call("CLIENT", "NO-TOUCH", "ON");
      if (database !== 0) accepted(link, "SELECT", await link.call("SELECT", `${database}`));
      return link;
    } catch (error) {
      link[Symbol.dispose]();
      throw error;
    }
  };
  return new ResumingLink(job, await openPatiently(job, open), open);
}

export function connectorOf(url: RedisUrl, job: Job, options: ServerOptions): Connect {
  if (options.tls !== undefined && !url.isEncrypted) {
    throw new JobError(
      "BAD_INPUT",
      "certificates for the Redis server need a URL that begins with rediss://",
    );
  }
  const transport = url.isEncrypted ? job.env.transportWithTls(options.tls ?? {}) : job.env.transport;
  const connect: Connect = async (address, own) => {
    const signal = own === undefined ? job.signal : AbortSignal.any([job.signal, own]);
    const link = new RedisLink(address, transport, { ...job, signal }, options.temporaryDirectory);
    try {
      await logIn(link, url.user, url.password ?? options.password);
      return link;
    } catch (error) {
      link[Symbol.dispose]();
      // The nodes of a Redis Cluster are listed by their IP addresses, which certificates often lack.
      if (!(isUnreachable(error) && error.message.includes("ERR_TLS_CERT_ALTNAME_INVALID"))) throw error;
      if (address.hostname === undefined) throw error;
      return connect({ host: address.hostname, port: address.port }, own);
    }
  };
  return connect;
}

async function survey(
  { address, database }: RedisUrl,
  isRedirected: boolean,
  connect: Connect,
  job: Job,
): Promise<Survey> {
  using link = await connect(address);
  const facts = await factsOf(link);
  const definitions = facts.isRedis7 ? await librariesOf(link) : [];
  for (const number of database === undefined ? new Set([0, ...facts.keys.keys()]) : [database]) {
    // Redis has indexes only in database 0, but lists them in every database.
    if (number !== 0 && !facts.isFlotilla) continue;
    if (number !== 0) accepted(link, "SELECT", await link.call("SELECT", `${number}`));
    const keyspace = isRedirected ? undefined : keyspaceOf(number);
    definitions.push(...(await indexesOf(job, link, keyspace, facts.isFlotilla)));
  }
  if (!facts.isCluster) {
    if (facts.isStale) job.warn(`${link.name} is a replica without a primary, so its data may be stale`);
    return { servers: [{ address, ...facts }], definitions, layout: undefined };
  }
  const layout = await layoutOf(link, address.host);
  job.warn(
    `${link.name} belongs to a Redis Cluster; reading from ${layout.primaries.map(formatAddress).join(", ")}`,
  );
  const servers: Server[] = [];
  for (const primary of layout.primaries) {
    using other = await connect(primary);
    servers.push({ address: primary, ...(await factsOf(other)) });
  }
  return { servers, definitions, layout };
}
