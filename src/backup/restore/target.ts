import { ERRORS } from "../../../protocol/errors.ts";
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { SLOTS } from "../../../protocol/limits.ts";
import {
  type ChangeRestore,
  NO_SESSION,
  type RestoreCatalog,
  type RestoreData,
} from "../../../protocol/messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import { BOOLEAN, CLUSTER_STATUS, INTEGER, KEYSPACES, VALUE } from "../../client/answers.ts";
import type { Answer, Outgoing, Route } from "../../client/call.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { RequestRunner } from "../../client/request-runner.ts";
import { type Job, pause } from "../job.ts";

/** How long a request is repeated while nodes fail over or catch up. */
const PATIENCE_MS = 60_000;
const POLL_MS = 50;
const NO_DATA = new Uint8Array(0);

/** The cluster that a restore fills. Every request can be repeated, so this repeats those that fail for a passing reason. */
export class RestoreTarget {
  readonly #runner: RequestRunner;
  readonly #job: Job;
  readonly #token: number;
  #epoch = 0;
  #isStopped = false;
  #hasWarned = false;

  constructor(runner: RequestRunner, job: Job) {
    this.#runner = runner;
    this.#job = job;
    this.#token = runner.drawToken() || 1;
  }

  /** Rejects if `begin` would. Changes nothing. */
  async check(catalog: RestoreCatalog): Promise<void> {
    await this.#change("check", catalog, BOOLEAN);
    await this.#onEachGroup("check", 0);
  }

  /** Closes the cluster to clients, and returns its groups. They do not split until the restore ends. */
  async begin(catalog: RestoreCatalog, revisionMax: number): Promise<readonly ShardRange[]> {
    this.#epoch = Number(await this.#change("begin", catalog, INTEGER));
    try {
      return await this.#onEachGroup("begin", revisionMax);
    } catch (error) {
      // A client has written a key since the check.
      if (hasCode(error, "BAD_REQUEST")) await this.#change("abandon", undefined, BOOLEAN);
      throw error;
    }
  }

  /** Returns the ids of the keyspaces by name. */
  async addKeyspaces(catalog: RestoreCatalog): Promise<ReadonlyMap<string, KeyspaceId>> {
    await this.#change("addKeyspaces", catalog, BOOLEAN);
    const list = { kind: "listKeyspaces", consistency: "linearizable", forwarded: false } as const;
    return new Map((await this.#run(list, KEYSPACES, "any")).map(({ name, id }) => [name, id]));
  }

  /** Returns how many mutations the group has. */
  async write(shard: ShardId, step: "add" | "replay", position: number, data: Uint8Array): Promise<number> {
    return Number(await this.#step(shard, { step, position, data }, INTEGER));
  }

  async readPages(shard: ShardId, copy: Uint8Array, firstPage: number): Promise<Uint8Array> {
    return (
      (await this.#step(shard, { step: "readPages", position: firstPage, data: copy }, VALUE)) ?? NO_DATA
    );
  }

  async merge(shard: ShardId, keyspace: KeyspaceId, data: Uint8Array): Promise<void> {
    await this.#step(shard, { step: "merge", position: 0, data, keyspace }, BOOLEAN);
  }

  /** Resolves when all nodes that respond serve clients again. */
  async finish(catalog: RestoreCatalog): Promise<void> {
    let isFinished = false;
    try {
      isFinished = await this.#change("finish", catalog, BOOLEAN);
      await this.#untilOpen();
    } catch (error) {
      // The restored rules of the user `default` may lock this client out, which proves that the restore has finished.
      const isLockedOut = hasCode(error, "UNAUTHENTICATED") || hasCode(error, "DENIED");
      if (!isFinished && !(isLockedOut && catalog.users.length > 0)) throw error;
      await pause(this.#job.env.clock, 10 * POLL_MS);
    }
  }

  /** Ends the restore of any command, and deletes what it wrote. `false`: none was running. */
  async abandonAny(): Promise<boolean> {
    const wasRunning = await this.#change("abandon", undefined, BOOLEAN, 0);
    await this.#untilOpen();
    return wasRunning;
  }

  /** Stops repeating requests. */
  stop(): void {
    this.#isStopped = true;
  }

  async #untilOpen(): Promise<void> {
    const { clock } = this.#job.env;
    for (const endMs = clock.nowMs() + PATIENCE_MS; clock.nowMs() < endMs; await pause(clock, POLL_MS)) {
      const { nodes } = await this.#run({ kind: "status", scope: "cluster" }, CLUSTER_STATUS, "any");
      if (!nodes.some(({ status }) => status?.isRestoring)) return;
    }
    this.#job.warn("some nodes do not serve clients yet; see flotilla status");
  }

  async #onEachGroup(step: "check" | "begin", position: number): Promise<readonly ShardRange[]> {
    const groups: ShardRange[] = [];
    for (let first = shardId(0); first < this.#runner.shards; first = groups.at(-1)!.end) {
      const end = await this.#step(first, { step, position, data: NO_DATA }, INTEGER);
      groups.push({ first, end: shardId(Number(end)) });
    }
    return groups;
  }

  #change<T>(
    action: ChangeRestore["action"],
    catalog: RestoreCatalog | undefined,
    answer: Answer<T>,
    token = this.#token,
  ): Promise<T> {
    return this.#run({ kind: "changeRestore", action, token, catalog, forwarded: false }, answer, "any");
  }

  #step<T>(
    shard: ShardId,
    fields: Pick<RestoreData, "step" | "position" | "data" | "keyspace">,
    answer: Answer<T>,
  ): Promise<T> {
    const route = {
      slot: Math.ceil((shard * SLOTS) / this.#runner.shards),
      isLeaderless: fields.step === "merge",
    };
    return this.#run(
      { kind: "restoreData", stamp: NO_SESSION, shard, epoch: this.#epoch, ...fields },
      answer,
      route,
    );
  }

  async #run<T>(request: Outgoing, answer: Answer<T>, route: Route): Promise<T> {
    const { env, signal } = this.#job;
    for (const endMs = env.clock.nowMs() + PATIENCE_MS; ; await pause(env.clock, POLL_MS)) {
      signal.throwIfAborted();
      try {
        // The runner stamps the request that it gets.
        return await this.#runner.run({ ...request }, answer, route);
      } catch (error) {
        if (!isPassing(error) || this.#isStopped || this.#epoch === 0 || env.clock.nowMs() > endMs)
          throw error;
        if (!this.#hasWarned) this.#job.warn(`${error.message}; trying again for up to a minute`);
        this.#hasWarned = true;
      }
    }
  }
}

function isPassing(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && (ERRORS[error.code].retryable || error.code === "SESSION_EXPIRED");
}

function hasCode(error: unknown, code: FlotillaError["code"]): boolean {
  return error instanceof FlotillaError && error.code === code;
}
