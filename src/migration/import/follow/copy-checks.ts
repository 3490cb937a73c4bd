/**
 * The checks of the cut-over. They find what other clients have changed in the copy, and what the stream has
 * not told. The source must be quiet, and the copy must have caught up.
 */
import { quoteKey } from "../../../../protocol/quote-key.ts";
import type { Client } from "../../../client/cluster-client.ts";
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import { CLOCK_ERROR_MS } from "../../difference.ts";
import { askerOf, describeIndex, readIndex } from "../../index-info.ts";
import { type Job, JobError } from "../../job.ts";
import { ClusterStore } from "../../mirror/cluster-store.ts";
import { compareStores, type Difference, describeDifference, predicateOf } from "../../mirror/compare.ts";
import { RedisStore } from "../../mirror/redis-store.ts";
import { hasIncludedName, standingsOf } from "../../mirror/selection.ts";
import { deadlineOf } from "../../mirror/store.ts";
import { createIndex } from "../create-index.ts";
import { NO_KEY } from "../redis/database-scan.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import { askerOfLink, librariesOf } from "../redis/redis-server.ts";
import type { Applier } from "./applier.ts";
import type { Source } from "./source.ts";
import { type Unit, unitOfValue, wordsOf } from "./units.ts";

/** Compares all keys and the functions. */
export async function compareCopy(job: Job, client: Client, source: Source): Promise<void> {
  using redis = await RedisStore.open(job, source);
  const report = async (difference: Difference): Promise<void> => {
    const kind = difference.kind === "unreadable" ? "unchecked" : "altered";
    if ("library" in difference) return job.omissions.add(kind, {}, describeDifference(difference));
    const subject = { keyspace: keyspaceOf(difference.database), key: difference.key };
    job.omissions.add(kind, subject, `it ${predicateOf(difference)}`);
  };
  await compareStores(job, { redis, cluster: new ClusterStore(job, client) }, undefined, report);
}

/** A read-only cluster still accepts changes of its functions. */
export async function compareLibraries(job: Job, client: Client, source: Source): Promise<void> {
  const copied = new Set((await new ClusterStore(job, client).libraries()).values().map(nameOfBytes));
  const wanted = new Set<string>();
  for (const primary of source.primaries.keys()) {
    using link = await source.connect(primary);
    for (const item of await librariesOf(link)) {
      if (item.kind === "library") wanted.add(nameOfBytes(item.code));
      // A source without functions needs no permission to list them.
      else if (item.kind === "refused")
        return copied.size === 0 ? undefined : job.omissions.add("unchecked", {}, item.reason);
    }
  }
  if (copied.symmetricDifference(wanted).size > 0)
    job.omissions.add(
      "altered",
      {},
      "the functions differ from those of the source; flotilla compare names the libraries",
    );
}

/**
 * A read-only cluster also accepts changes of its search indexes. The source cannot list its aliases, so it
 * is asked for those of the copy, and for the `known` ones.
 */
export async function compareIndexes(
  job: Job,
  client: Client,
  source: Source,
  known: Iterable<string> = [],
): Promise<void> {
  // The import has already named the indexes that the cluster has refused.
  if (job.omissions.count("indexes") > 0) return;
  const ask = askerOf(job, client);
  const refuse = (reason: string): void => job.omissions.add("indexes", {}, reason);
  const aliases = new Set(known);
  for (const index of await source.indexes({ ...job, warn: () => undefined })) {
    if (index.kind !== "index") continue;
    if ((await createIndex(ask, index, true, refuse)) === "written")
      refuse(`${describeIndex(index.name)} is missing from the cluster`);
    for (const alias of [...index.aliases, ...((await readIndex(ask, index.name))?.aliases ?? [])])
      aliases.add(alias);
  }
  using link = await source.connect(0);
  for (const alias of aliases)
    if ((await readIndex(ask, alias))?.name !== (await readIndex(askerOfLink(link), alias))?.name)
      refuse(`the alias ${quoteKey(bytesOfName(alias))} does not name the same index as in the source`);
}

/**
 * Gives the keys of the copy the deadlines that they have in the source. The result is right only if the
 * source is quiet, but a later call corrects it.
 */
export async function correctDeadlines(
  job: Job,
  client: Client,
  source: Source,
  applier: Applier,
): Promise<void> {
  using redis = await RedisStore.open(job, source);
  const cluster = new ClusterStore(job, client);
  const isExact = redis.hasExactDeadlines;
  const baseMs = (): number => (isExact ? 0 : Math.ceil(job.env.clock.wallMs()));
  const errorMs = isExact ? 0 : CLOCK_ERROR_MS / 2;
  job.progress.begin("checking", "keys", await redis.estimateKeys());
  for (const database of await redis.databases()) {
    for await (const page of redis.scan(database)) {
      const named = page.filter((key) => hasIncludedName(job, key));
      const standings = await standingsOf(job, redis, cluster, database, named);
      const keys = named.filter((_, at) => standings[at] === "included");
      const sentMs = baseMs();
      const times = await redis.ask(database, keys, [wordsOf(isExact ? "PEXPIRETIME" : "PTTL")]);
      const receivedMs = baseMs();
      const copies = await cluster.ask(database, keys, [wordsOf("PEXPIRETIME")]);
      const corrections = keys.flatMap((key, at): Unit[] => {
        const [time, copied] = [times[at]![0], copies[at]![0]];
        if (time instanceof Error) throw new JobError("BAD_REQUEST", time.message);
        if (time === NO_KEY || copied === null) return [];
        const [earliestMs, latestMs, copiedMs] = [
          deadlineOf(time, sentMs),
          deadlineOf(time, receivedMs),
          deadlineOf(copied),
        ].map((ms) => ms ?? Number.POSITIVE_INFINITY) as [number, number, number];
        // The copy hides a key whose deadline has passed, but the import's writes still find it.
        if (copied !== NO_KEY && copiedMs >= earliestMs - errorMs && copiedMs <= latestMs + errorMs)
          return [];
        return [
          unitOfValue(database, time === -1 ? wordsOf("PERSIST", key) : wordsOf("PEXPIREAT", key, latestMs)),
        ];
      });
      await applier.apply(corrections);
      job.progress.advance(page.length);
    }
  }
}
