import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { SLOTS } from "../../../protocol/limits.ts";
import {
  type ChangeRestore,
  type Keyspace,
  NO_SESSION,
  type RestoreCatalog,
  type RestoreData,
} from "../../../protocol/messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import { BOOLEAN, CLUSTER_STATUS, INTEGER, KEYSPACES, VALUE } from "../../client/answers.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { Answer, Outgoing, Route } from "../../client/pending-request.ts";
import type { RequestRunner } from "../../client/request-runner.ts";
import { type Job, JobError, pause } from "../../migration/job.ts";
import { retrying } from "../../migration/retries.ts";

/** How long a request is repeated while nodes fail over or catch up. */
const PATIENCE_MS = 60_000;
const POLL_MS = 50;
const NO_DATA = new Uint8Array(0);

/**
 * The cluster that a restore fills. Every request can be repeated, so this repeats those that fail for a
 * passing reason.
 */
export class RestoreTarget {
  readonly #runner: RequestRunner;
  readonly #job: Job;
  readonly #token: number;
  #epoch = 0;
  #isStopped = false;
  /** The subjects of the failures that were reported. */
  readonly #warned = new Set<string | undefined>();

  constructor(runner: RequestRunner, job: Job) {
    this.#runner = runner;
    this.#job = job;
    this.#token = runner.drawToken() || 1;
  }

  /** Rejects if `begin` would, or if a leaderless keyspace lacks a replica. Changes nothing. */
  async check(catalog: RestoreCatalog): Promise<void> {
    try {
      await this.#change("check", catalog, BOOLEAN);
    } catch (cause) {
      if (!hasCode(cause, "DENIED")) throw cause;
      const need = "a restore needs a user with all commands, keys, channels and keyspaces";
      const advice =
        "Pass one in --user. In a new cluster, create an administrator first; see flotilla user --help";
      throw new JobError("DENIED", `${need}: ${(cause as Error).message}. ${advice}`, { cause });
    }
    await this.#onEachGroup("check", 0);
    const leaderless = catalog.keyspaces.find(({ mode }) => mode === "quorum");
    const fault = leaderless && (await this.#faultOfReplicas(leaderless.name));
    if (fault !== undefined) throw new JobError("UNAVAILABLE", fault);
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

  async merge(shard: ShardId, { id, name }: Pick<Keyspace, "id" | "name">, data: Uint8Array): Promise<void> {
    await this.#step(shard, { step: "merge", position: 0, data, keyspace: id }, BOOLEAN, name);
  }

  /**
   * Resolves when all nodes that respond serve clients again. `locksOut`: the restored users take this
   * client's permissions away.
   */
  async finish(catalog: RestoreCatalog, locksOut = false): Promise<void> {
    let isFinished = false;
    try {
      isFinished = await this.#change("finish", catalog, BOOLEAN);
      await this.#untilOpen();
    } catch (error) {
      if (!isFinished) {
        if (!locksOut || !hasCode(error, "UNAUTHENTICATED", "DENIED")) throw error;
        this.#job.warn(
          "the user default has lost its access, as expected; run status as a restored user to confirm that the restore has finished",
        );
      }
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
      if (nodes.some(({ status }) => status?.isRestoring)) continue;
      // An engine must write its memtables before it can drop deleted data, so an empty cluster may still
      // have a full disk.
      for (const { id } of nodes.filter(({ status }) => status?.readOnly))
        this.#job.warn(`${id} refuses writes until its disk has more free space; see flotilla doctor`);
      return;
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
    leaderless?: string,
  ): Promise<T> {
    const route = {
      slot: Math.ceil((shard * SLOTS) / this.#runner.shards),
      isLeaderless: leaderless !== undefined,
    };
    return this.#run(
      { kind: "restoreData", stamp: NO_SESSION, shard, epoch: this.#epoch, ...fields },
      answer,
      route,
      leaderless,
    );
  }

  /** `leaderless`: the name of the leaderless keyspace that the request writes to. */
  #run<T>(request: Outgoing, answer: Answer<T>, route: Route, leaderless?: string): Promise<T> {
    const attempt = async (): Promise<T> => {
      this.#job.signal.throwIfAborted();
      try {
        // The runner stamps the request that it gets.
        return await this.#runner.run({ ...request }, answer, route);
      } catch (cause) {
        if (leaderless === undefined || !hasCode(cause, "TIMEOUT", "UNAVAILABLE")) throw cause;
        const fault = await this.#faultOfReplicas(leaderless);
        throw fault === undefined ? cause : new FlotillaError("UNAVAILABLE", fault, "unknown", { cause });
      }
    };
    const shouldRetry = ({ code, message, retryable }: FlotillaError): boolean => {
      if (!(retryable || code === "SESSION_EXPIRED") || this.#isStopped || this.#epoch === 0) return false;
      if (!this.#warned.has(leaderless)) this.#job.warn(`${message}; trying again for up to a minute`);
      this.#warned.add(leaderless);
      return true;
    };
    return retrying(this.#job, attempt, { patienceMs: PATIENCE_MS, shouldRetry });
  }

  async #faultOfReplicas(keyspace: string): Promise<string | undefined> {
    const { nodes, shards } = await this.#run({ kind: "status", scope: "cluster" }, CLUSTER_STATUS, "any");
    const replicas = new Set(shards.flatMap(({ lag }) => lag.map(({ node }) => node)));
    const down = nodes.filter(({ id, status }) => status === null && replicas.has(id)).map(({ id }) => id);
    if (down.length === 0) return undefined;
    return `a restore of the leaderless keyspace ${keyspace} needs all its replicas: start ${down.join(", ")}`;
  }
}

function hasCode(error: unknown, ...codes: FlotillaError["code"][]): boolean {
  return error instanceof FlotillaError && codes.includes(error.code);
}
