/**
 * The source for `redis://` and `rediss://`. It reads key by key, because managed services refuse SYNC, and
 * because SYNC makes a server fork and may overwrite its RDB file. So each key is read at one moment, but
 * different keys at different moments. The copy shows one moment only if the server has not changed, which
 * its count of changes or a second reading must prove.
 */
import { DATABASES } from "../../../../protocol/databases.ts";
import { formatAddress } from "../../../lib/address.ts";
import { CLOCK_ERROR_MS } from "../../difference.ts";
import type { Item } from "../../items.ts";
import { checkpoints, type Job, JobError } from "../../job.ts";
import { Omissions } from "../../omissions.ts";
import type { ItemPage } from "../source.ts";
import { type Connect, type ConnectionOptions, connectorOf } from "./connector.ts";
import { countKeys, EXCLUDED, scanDatabase } from "./database-scan.ts";
import { databasesOf, noteDenial } from "./databases.ts";
import { keyspaceOf, refusalOfDatabase } from "./found-items.ts";
import type { RedisLink } from "./redis-link.ts";
import {
  accepted,
  type ClusterLayout,
  factsOf,
  indexesOf,
  layoutOf,
  librariesOf,
  listOf,
  type NodeAddress,
  type ServerFacts,
  textOf,
} from "./redis-server.ts";
import { parseRedisUrl, type RedisUrl } from "./redis-url.ts";
import { openPatiently, ResumingLink } from "./resuming-link.ts";
import { SourceChecksum } from "./source-checksum.ts";

export interface ServerOptions extends ConnectionOptions {
  /** The user chose a keyspace, which then takes the database of the URL. */
  readonly hasKeyspace: boolean;
  /** Nothing is written, so the source may change. */
  readonly isDryRun?: boolean;
}

/** What an import reads. Each step has its own connection, because services close idle ones. */
interface Reading {
  readonly job: Job;
  readonly url: RedisUrl;
  readonly connect: Connect;
  /** The keys of the URL's database go to the keyspace that the user chose. */
  readonly isRedirected: boolean;
}

interface Server extends ServerFacts {
  readonly address: NodeAddress;
  /** The databases to read. */
  readonly databases: readonly number[];
}

/** The servers that hold the data. `layout`: that of a Redis Cluster. */
interface Survey {
  readonly servers: readonly Server[];
  /** The function libraries and the search indexes, which all primaries share. */
  readonly definitions: readonly Item[];
  readonly layout: ClusterLayout | undefined;
}

const KEYDB_DEADLINES = "the expiry times of EXPIREMEMBER, which only the RDB file of KeyDB has";
const NAMED_KEYSPACE = "a URL of Redis reaches only numbered databases; use flotilla export, or a backup";

export async function* readRedisServer(
  location: string,
  job: Job,
  options: ServerOptions,
): AsyncGenerator<ItemPage, void> {
  const url = parseRedisUrl(location);
  const isRedirected = url.database !== undefined && options.hasKeyspace;
  const reading = { job, url, connect: connectorOf(url, job, options), isRedirected };
  const found = await survey(reading);
  const isChecked = !options.isDryRun && !job.omissions.accepts("inconsistent");
  const checksum = isChecked ? new SourceChecksum(job) : undefined;
  yield* readServers(reading, found, "importing", checksum);
  if (checksum !== undefined && (await hasChanged(reading, found, checksum)))
    job.omissions.add(
      "inconsistent",
      {},
      `${formatAddress(url.address)} has changed during the import; stop the programs that write, empty the cluster and import again, or use --follow`,
    );
}

async function* readServers(
  { job, url, connect, isRedirected }: Reading,
  { servers, definitions, layout }: Survey,
  phase: string,
  checksum: SourceChecksum | undefined,
): AsyncGenerator<ItemPage, void> {
  const counts = servers.flatMap(({ databases, keys }) => databases.map((number) => keys.get(number) ?? 0));
  job.progress.begin(phase, "keys", counts.reduce((sum, keys) => sum + keys, 0) || undefined);
  const noted = (page: ItemPage): ItemPage => {
    for (const item of page)
      if (item.kind === "refused" && item.reason !== EXCLUDED) checksum?.addRefused(item);
    return page;
  };
  yield definitions;
  for (const server of servers) {
    const { hasExactDeadlines } = server;
    for (const database of server.databases) {
      using reads = await openDatabase(job, connect, server, database);
      const keyspace = isRedirected ? undefined : keyspaceOf(database);
      const scan = { job, reads, keyspace, hasExactDeadlines, checksum };
      if (database < DATABASES || isRedirected)
        for await (const page of scanDatabase(scan)) yield noted(page);
      else {
        const keys = await countKeys(scan);
        if (keys > 0) yield noted([refusalOfDatabase(database, keys)]);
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

/**
 * A count of changes that has risen does not decide, because it includes the databases and keys that the
 * import leaves behind.
 */
async function hasChanged(reading: Reading, before: Survey, checksum: SourceChecksum): Promise<boolean> {
  const ignore = (): void => {};
  const job = { ...reading.job, warn: ignore, omissions: new Omissions(ignore) };
  const after = await openPatiently(job, () => survey({ ...reading, job }));
  const hasSameCount = ({ changes }: Server, at: number): boolean =>
    changes !== undefined && Bun.deepEquals(changes, after.servers[at]?.changes);
  if (before.servers.every(hasSameCount)) return false;
  const definitionsOf = ({ definitions }: Survey): Set<Item> => new Set(definitions);
  if (!Bun.deepEquals(definitionsOf(before), definitionsOf(after))) return true;
  const again = new SourceChecksum(job, checksum);
  const checkpoint = checkpoints(job);
  const aheadMs = Math.max(0, ...after.servers.map(({ wallMs }) => wallMs - job.env.clock.wallMs()));
  for await (const _ of readServers({ ...reading, job }, after, "checking", again)) await checkpoint();
  return !checksum.equals(again, job.env.clock.wallMs() + aheadMs + CLOCK_ERROR_MS);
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

async function survey(reading: Reading): Promise<Survey> {
  const { job, url, connect, isRedirected } = reading;
  using link = await connect(url.address);
  const facts = await factsOf(link);
  const definitions = await librariesOf(link);
  if (facts.isKeyDb) job.omissions.add("unchecked", {}, KEYDB_DEADLINES);
  // Redis has indexes only in database 0, but lists them in every database.
  const hasIndexesEverywhere = facts.isFlotilla || facts.isValkey;
  const addIndexes = async (number: number): Promise<void> => {
    if (number !== 0) accepted(link, "SELECT", await link.call("SELECT", `${number}`));
    const keyspace = isRedirected ? undefined : keyspaceOf(number);
    definitions.push(...(await indexesOf(job, link, keyspace, facts.isFlotilla)));
  };
  if (!url.database) await addIndexes(0);
  const layout = facts.isCluster ? await layoutOf(link, url.address.host) : undefined;
  const all = url.database === undefined ? await databasesOf(link, facts, connect) : undefined;
  if (all !== undefined) noteDenial(job, all);
  for (const keyspace of all?.named ?? [])
    definitions.push({ kind: "refused", omission: "keyspaces", keyspace, reason: NAMED_KEYSPACE });
  const numbers = all?.numbers ?? [url.database!];
  for (const number of numbers) if (number !== 0 && hasIndexesEverywhere) await addIndexes(number);
  if (layout === undefined) {
    if (facts.isStale)
      job.omissions.add(
        "inconsistent",
        {},
        `${link.name} is a replica without a primary, so its data may be stale`,
      );
    const databases = await withKeys(link, numbers);
    return { servers: [{ address: url.address, ...facts, databases }], definitions, layout };
  }
  job.warn(
    `${link.name} belongs to a Redis Cluster; reading from ${layout.primaries.map(formatAddress).join(", ")}`,
  );
  const servers: Server[] = [];
  for (const address of layout.primaries) {
    using other = await connect(address);
    servers.push({ address, ...(await factsOf(other)), databases: await withKeys(other, numbers) });
  }
  return { servers, definitions, layout };
}

/** Leaves out the empty databases, so that they need no connections. Database 0 alone needs no SELECT. */
async function withKeys(link: RedisLink, databases: readonly number[]): Promise<readonly number[]> {
  if (databases.every((number) => number === 0)) return databases;
  link.send(
    databases.flatMap((number) => [
      ["SELECT", `${number}`],
      ["SCAN", "0", "COUNT", "1"],
    ]),
  );
  const found: number[] = [];
  for (const number of databases) {
    accepted(link, "SELECT", await link.receive());
    const [cursor, keys] = listOf(link, accepted(link, "SCAN", await link.receive()));
    if (textOf(link, cursor) !== "0" || listOf(link, keys).length > 0) found.push(number);
  }
  return found;
}
