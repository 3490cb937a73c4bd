/**
 * The client's side of a _moment_: the snapshots of all Raft groups at one point in time, which exports and
 * backups read. `docs/internals/decisions/moving-data.md#moments` explains how the nodes fix it.
 */
import { decodeObject } from "../../protocol/cbor-object.ts";
import { COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { MOMENT_LEASE_MS, type Moment, momentSchema } from "../../protocol/client/moment-requests.ts";
import { LEVEL_10 } from "../../protocol/feature-level.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { SLOTS } from "../../protocol/limits.ts";
import { ASK_TOPOLOGY } from "../../protocol/messages.ts";
import { BOOLEAN, TOPOLOGY, VALUE } from "../client/answers.ts";
import { FlotillaError } from "../client/errors.ts";
import type { Route } from "../client/pending-request.ts";
import type { RequestRunner } from "../client/request-runner.ts";
import { type Job, JobError, waited } from "./job.ts";
import { type RetryPolicy, retrying } from "./retries.ts";

const ATTEMPTS_MAX = 5;
const RENEW_EVERY_MS = MOMENT_LEASE_MS / 6;
const RELEASE_WAIT_MS = 1000;
/** For a cluster that has no leader or is overloaded. */
const UNTIL_AVAILABLE: RetryPolicy = { patienceMs: 60_000, shouldRetry: ({ retryable }) => retryable };
/** For a node that keeps a snapshot, and may have failed. */
const UNTIL_ANSWERED: RetryPolicy = {
  patienceMs: 5000,
  shouldRetry: ({ code, retryable }) => retryable && code !== "SNAPSHOT_GONE",
};

/** A node no longer has its snapshots, or cannot be reached. */
class MomentLost extends JobError {}

/** Whether all nodes are new enough to fix a moment. */
export async function hasMoments(job: Job, runner: RequestRunner): Promise<boolean> {
  const { featureLevel = 0 } = await retrying(job, () => runner.run(ASK_TOPOLOGY, TOPOLOGY, "any"));
  return featureLevel >= LEVEL_10.level;
}

/**
 * Fixes a moment, and keeps it while `read` runs. If a snapshot is lost, `read` runs again with a new
 * moment, and must then discard all that it has read before.
 */
export async function atOneMoment<Result>(
  job: Job,
  runner: RequestRunner,
  purpose: "backup" | "export",
  read: (moment: Moment) => Promise<Result>,
): Promise<Result> {
  // A large value may need long to cross a slow link, and a repeated request would queue up behind it.
  runner.overdueMsMax = MOMENT_LEASE_MS;
  const request = { kind: "openMoment", isBackup: purpose === "backup", forwarded: false } as const;
  const open = () => runner.run(request, VALUE, routeTo(runner, COORDINATOR_SHARD));
  for (let attempt = 1; ; attempt++) {
    job.signal.throwIfAborted();
    const moment = momentSchema(decodeObject((await retrying(job, open, UNTIL_AVAILABLE))!), "moment");
    await using _lease = keep(job, runner, moment);
    try {
      return await read(moment);
    } catch (error) {
      if (!(error instanceof MomentLost) || attempt === ATTEMPTS_MAX) throw error;
      job.warn(`starting the ${purpose} again: ${error.message}`);
    }
  }
}

/** Repeats a request to a node that keeps a snapshot. If it keeps failing, `atOneMoment` starts again. */
export async function askKeeper<Result>(job: Job, request: () => Promise<Result>): Promise<Result> {
  job.signal.throwIfAborted();
  try {
    return await retrying(job, request, UNTIL_ANSWERED);
  } catch (cause) {
    if (!isTransient(cause)) throw cause;
    throw new MomentLost(cause.code, `a snapshot is lost: ${cause.message}`, { cause, outcome: "notDone" });
  }
}

export function isTransient(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && (error.retryable || error.code === "SNAPSHOT_GONE");
}

/** The leader of a shard has probably taken its snapshot. If not, it passes the request on. */
export function routeTo(runner: RequestRunner, shard: ShardId): Route {
  return { slot: Math.ceil((shard * SLOTS) / runner.shards) };
}

/** Renews the leases until the result is disposed of. A failure shows when that snapshot is read. */
function keep(job: Job, runner: RequestRunner, { groups, id }: Moment): AsyncDisposable {
  const nodes = new Map(groups.map(({ node, shards }) => [node, routeTo(runner, shards.first)]));
  const tell = (action: "renew" | "release"): Promise<unknown> =>
    Promise.allSettled(
      Array.from(nodes, ([node, route]) =>
        runner.run({ kind: "keepMoment", node, moment: id, action }, BOOLEAN, route),
      ),
    );
  const over = new AbortController();
  void (async () => {
    while (await waited(job, RENEW_EVERY_MS, over.signal)) void tell("renew");
  })();
  return {
    async [Symbol.asyncDispose]() {
      over.abort();
      // A node that does not answer soon releases its snapshots when their lease ends.
      const told = new AbortController();
      void tell("release").then(() => told.abort());
      await waited(job, RELEASE_WAIT_MS, told.signal);
    },
  };
}
