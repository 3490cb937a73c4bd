/** `flotilla import --follow` from a server that refuses replication. */
import type { Client } from "../../client/cluster-client.ts";
import { counted } from "../../lib/counted.ts";
import { CutOver, expectPermission } from "../cut-over.ts";
import { createIndex } from "../import/create-index.ts";
import { compareIndexes } from "../import/follow/copy-checks.ts";
import { dropIndex, dropIndexes } from "../import/follow/index-commands.ts";
import type { Source } from "../import/follow/source.ts";
import { databaseDropped, notEmpty, Target } from "../import/follow/target.ts";
import { askerOf } from "../index-info.ts";
import type { IndexItem, RefusedItem } from "../items.ts";
import { type Job, JobError } from "../job.ts";
import { slotsMoved } from "./channel.ts";
import { ClusterStore } from "./cluster-store.ts";
import { ClusterWriter } from "./cluster-writer.ts";
import { type MirrorOptions, type MirrorResult, mirror } from "./mirror.ts";
import { RedisFeed } from "./redis-feed.ts";
import { RedisStore } from "./redis-store.ts";
import { OTHER_EXCLUSIONS } from "./selection.ts";
import type { OpenSides } from "./sides.ts";

/**
 * `continue`: the marks belong to a mirror of this source. `empty`: the cluster must be empty. `replace`: the
 * import may empty it.
 */
export type Start = "continue" | "empty" | "replace";

/** After a restart, a primary that lacks a larger share of its keys has probably lost its data. */
const LOST_SHARE_MAX = 0.25;

/** Resolves when the copy is complete. */
export async function mirrorImport(
  outer: Job,
  client: Client,
  start: Start,
  options: MirrorOptions,
): Promise<MirrorResult> {
  using cutOver = new CutOver(outer);
  const { job } = cutOver;
  const source = await options.openServer(job);
  const target = new Target(job, client);
  const writer = new ClusterWriter(job, client, target);
  const evictedKeys = await writer.evictedKeys();
  const copyIndexes = indexCopierOf(job, client, source);
  const open: OpenSides = async (attempt, backlog, resources) => {
    if (await source.haveSlotsMoved()) throw slotsMoved();
    const redis = resources.use(await RedisStore.open(attempt, source));
    redis.readsRules = true;
    const feed = await RedisFeed.open(attempt, redis, backlog, resources);
    if (target.state === undefined) await mark(job, target, source, start, options);
    const copy = new ClusterStore(attempt, client);
    await noteRestart(job, target, redis, copy, options);
    return { source: redis, feed, target: copy, writer, copyIndexes };
  };
  const result = await mirror(cutOver, open, options);
  if (!(await target.hasAllDatabases())) throw databaseDropped();
  if ((await writer.evictedKeys()) > evictedKeys)
    throw new JobError(
      "KEYSPACE_FULL",
      "the copy is not complete, because the cluster has evicted keys; raise its size limits, and run the command again",
    );
  await compareIndexes(job, client, source);
  job.omissions.expectAccepted();
  await target.complete();
  await target.release();
  return result;
}

/** Marks all shards as read-only, so that the cluster has no write that the mirror could overwrite. */
async function mark(
  job: Job,
  target: Target,
  source: Source,
  start: Start,
  options: MirrorOptions,
): Promise<void> {
  const found = await target.takeOver();
  target.isReadOnly = true;
  const exclusions = job.exclusions?.fingerprint;
  if (
    start === "continue" &&
    typeof found === "object" &&
    found.state.phase === "mirroring" &&
    (await target.hasAllDatabases())
  ) {
    if (found.state.exclusions !== exclusions) await expectPermission(options, OTHER_EXCLUSIONS);
    target.state = { ...found.state, exclusions };
    return job.warn("continuing the import; checking all keys");
  }
  if (start !== "replace" && !(await target.isEmpty())) {
    if (found === "none") throw notEmpty();
    await expectPermission(options, "a part of the copy was deleted");
  } else if (start === "replace") {
    for (const { client } of await target.existingDatabases()) await dropIndexes(askerOf(job, client));
  }
  const copy = job.env.random.below(2 ** 32);
  await target.begin({
    copy,
    phase: "mirroring",
    source: source.name,
    layout: source.layout,
    savedMs: 0,
    exclusions,
    positions: [],
  });
}

/** A source that has lost its data would have the scan delete the copy, which may be all that is left. */
async function noteRestart(
  job: Job,
  target: Target,
  redis: RedisStore,
  copy: ClusterStore,
  options: MirrorOptions,
): Promise<void> {
  const { source } = redis;
  const runIds = (await Promise.all(source.primaries.map((_, primary) => source.facts(primary))))
    .map(({ runId }) => runId)
    .join();
  const earlier = target.state!.runIds;
  if (earlier !== undefined && earlier !== runIds) {
    const [keys, copied] = await Promise.all([redis.estimateKeys(), copy.estimateKeys()]);
    const news = `${source.name} has restarted or failed over, and has ${counted(keys, "key")}; the copy has about ${copied}`;
    if (copied - keys <= (LOST_SHARE_MAX * copied) / source.primaries.length) job.warn(news);
    else await expectPermission(options, news);
  }
  target.state = { ...target.state!, runIds };
  await target.saveEverywhere();
}

/**
 * Each call of the result creates the source's new indexes, and drops those that it has dropped or changed.
 */
function indexCopierOf(job: Job, client: Client, source: Source): () => Promise<void> {
  const ask = askerOf(job, client);
  let known: readonly (IndexItem | RefusedItem)[] | undefined;
  /** The omissions of each known index. */
  const reasons = new Map<string, string[]>();
  const nameOf = (index: IndexItem | RefusedItem): string =>
    index.kind === "index" ? index.name : index.reason;
  return async () => {
    const indexes = await source.indexes(known === undefined ? job : { ...job, warn: () => undefined });
    const lacks = (list: typeof known, index: IndexItem | RefusedItem): boolean =>
      !list?.some((other) => Bun.deepEquals(other, index));
    for (const index of known?.filter((index) => lacks(indexes, index)) ?? []) {
      if (index.kind === "index") await dropIndex(ask, index.name);
      for (const reason of reasons.get(nameOf(index)) ?? []) job.omissions.withdraw(reason);
      reasons.delete(nameOf(index));
    }
    for (const index of indexes.filter((index) => lacks(known, index))) {
      const refuse = (reason: string): void => {
        reasons.set(nameOf(index), [...(reasons.get(nameOf(index)) ?? []), reason]);
        job.omissions.hold(reason, "indexes", {}, reason);
      };
      if (index.kind === "refused") refuse(index.reason);
      else await createIndex(ask, index, false, refuse);
    }
    known = indexes;
  };
}
