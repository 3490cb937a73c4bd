/** `flotilla export --follow`: keeps a copy of the cluster's databases in Redis or Valkey. */
import { isDatabase } from "../../../protocol/databases.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { Client } from "../../client/cluster-client.ts";
import { CutOver, expectPermission } from "../cut-over.ts";
import type { Source } from "../import/follow/source.ts";
import { Target } from "../import/follow/target.ts";
import { askerOf, describeIndex, indexNames } from "../index-info.ts";
import type { OmissionKind, Subject } from "../items.ts";
import { type Job, JobError } from "../job.ts";
import { retrying } from "../retries.ts";
import { Channel } from "./channel.ts";
import { ClusterFeed } from "./cluster-feed.ts";
import { ClusterStore } from "./cluster-store.ts";
import { EXPORT_MARK } from "./export-mark.ts";
import { type MirrorOptions, type MirrorResult, mirror } from "./mirror.ts";
import { RedisStore } from "./redis-store.ts";
import { isUntouched, RedisWriter } from "./redis-writer.ts";
import { hasKeys, OTHER_EXCLUSIONS } from "./selection.ts";
import type { OpenSides } from "./sides.ts";

/** Resolves when the copy is complete. */
export async function mirrorExport(
  outer: Job,
  client: Client,
  options: MirrorOptions,
): Promise<MirrorResult> {
  const runner = Client.runnerOf(client);
  using cutOver = new CutOver(outer);
  const { job } = cutOver;
  const server = await options.openServer(job);
  await expectUsable(server);
  const imported = await new Target(job, client).peek().catch((cause) => {
    if (!(cause instanceof JobError && cause.code === "DENIED")) throw cause;
    throw new JobError(cause.code, "--follow needs a user with all commands, keys and keyspaces", {
      cause,
      outcome: "notDone",
    });
  });
  if (imported !== undefined) {
    const message =
      "the cluster holds an unfinished import; complete it, or end it with flotilla import <url> --detach";
    throw new JobError("UNFINISHED_COPY", message, { outcome: "notDone" });
  }
  const idOfCluster = async (): Promise<string> => (await retrying(job, () => client.status())).clusterId;
  const clusterId = await idOfCluster();
  const own = {
    clusterId,
    run: runner.drawToken().toString(36),
    exclusions: job.exclusions?.fingerprint ?? "",
  };
  const reportOmissions = omissionReporterOf(job, client);
  let isMarked = false;
  const open: OpenSides = async (attempt, backlog, resources) => {
    if ((await idOfCluster()) !== clusterId)
      throw new JobError("OTHER_CLUSTER", "the address now leads to another cluster");
    const source = new ClusterStore(attempt, client);
    const target = resources.use(await RedisStore.open(attempt, server));
    const writer = new RedisWriter(resources.use(new Channel(await server.connect(0, attempt.signal))), own);
    const feed = await ClusterFeed.open(attempt, client, source, backlog);
    // An error of the feed, such as a missing permission, must come before the first write.
    await feed.catchUp(false);
    if (isMarked) await writer.verify();
    else await mark(attempt, target, writer, clusterId, options);
    isMarked = true;
    await reportOmissions();
    return { source, feed, target, writer, copyIndexes: reportOmissions };
  };
  const result = await mirror(cutOver, open, options);
  using channel = new Channel(await server.connect(0));
  await new RedisWriter(channel, own).release();
  return result;
}

/** Ends an unfinished export, and keeps the copy as it is. `false`: there is none. */
export async function detachExport(server: Source): Promise<boolean> {
  await expectUsable(server);
  using channel = new Channel(await server.connect(0));
  return (await channel.call("DEL", EXPORT_MARK)) === 1;
}

async function expectUsable(server: Source): Promise<void> {
  const { isCluster, isFlotilla, isRedis7 } = await server.facts(0);
  let problem: string | undefined;
  if (isFlotilla) problem = "is a node of Flotilla; copy a cluster with flotilla backup and flotilla restore";
  else if (isCluster) problem = "belongs to a Redis Cluster, but the export needs a single server";
  else if (!isRedis7) problem = "is older than Redis 7.0, so it cannot read the cluster's values";
  if (problem !== undefined)
    throw new JobError("BAD_INPUT", `${server.name} ${problem}`, { outcome: "notDone" });
}

/** The mirror's scan deletes whatever the cluster lacks, so the server needs no flush. */
async function mark(
  job: Job,
  target: RedisStore,
  writer: RedisWriter,
  clusterId: string,
  options: MirrorOptions,
): Promise<void> {
  let state = await writer.read();
  const isOwn = state.mark?.clusterId === clusterId;
  if (isOwn && isUntouched(state)) {
    if (state.mark!.exclusions !== (job.exclusions?.fingerprint ?? ""))
      await expectPermission(options, OTHER_EXCLUSIONS, "the server");
    job.warn("continuing the export; checking all keys");
  } else if ((await hasKeys(job, target)) || (await target.libraries()).size > 0) {
    const reason = isOwn
      ? `another client has written to ${target.name} since the last export, or it has restarted or failed over`
      : `${target.name} has keys or functions`;
    await expectPermission(options, reason, "the server");
    state = await writer.read();
  }
  await writer.takeOver(state);
}

/**
 * Each call of the result brings the omissions up to date with the cluster's keyspaces and search indexes.
 */
function omissionReporterOf(job: Job, client: Client): () => Promise<void> {
  let held = new Set<string>();
  return async () => {
    const current = new Set<string>();
    const hold = (kind: OmissionKind, subject: Subject, reason: string): void => {
      const id = `keyspace ${subject.keyspace}: ${reason}`;
      current.add(id);
      job.omissions.hold(id, kind, subject, reason);
    };
    const names = (await retrying(job, () => client.listKeyspaces())).map(({ name }) => name);
    for (const keyspace of [DEFAULT_KEYSPACE, ...names]) {
      if (keyspace !== DEFAULT_KEYSPACE && !isDatabase(keyspace)) {
        hold("keyspaces", { keyspace }, "Redis has only numbered databases");
        continue;
      }
      for (const index of await indexNames(
        askerOf(job, await retrying(job, () => client.keyspace(keyspace))),
      ))
        hold("indexes", { keyspace, isPart: true }, `${describeIndex(index)}: run FT.CREATE again in Redis`);
    }
    for (const id of held.difference(current)) job.omissions.withdraw(id);
    held = current;
  };
}
