import { DATABASES } from "../../../../protocol/databases.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { Keyspace } from "../../../../protocol/messages.ts";
import { type ShardRange, scanFieldsOf, shardRange } from "../../../../protocol/shard-range.ts";
import type { ScanPage } from "../../../data/transaction.ts";
import type { ServerContext } from "../context.ts";
import { DatabaseScope } from "../databases/database-scope.ts";
import type { DatabaseCount } from "./database-counts.ts";
import {
  addEstimate,
  ask,
  databasesOf,
  type Estimate,
  estimateOf,
  nameOf,
  WAIT_MS,
  within,
} from "./own-requests.ts";

/** The names 0 to 15. */
export const ALL_DATABASES: readonly string[] = Array.from({ length: DATABASES }, (_, number) => `${number}`);

/** The size of a database is extrapolated from this many shards, beginning with one that has a key. */
const SAMPLED_SHARDS = 4;
const ONE_KEY = {
  kind: "scan",
  shard: undefined,
  start: new Uint8Array(0),
  end: undefined,
  limit: 1,
  keysOnly: true,
  withTypes: true,
  consistency: "linearizable",
} as const;

/**
 * Asks the leaders which databases are empty, because this node's replicas may be behind. Programs that copy
 * a server skip the databases that INFO omits. So a database counts as having a key until a leader denies it.
 */
export class DatabaseListing {
  readonly #server: ServerContext;
  readonly #existing: SharedQuestion<readonly (Keyspace | undefined)[]>;
  /** By database. Each resolves to a shard with a key, or to `null` if there is none. */
  readonly #searches: readonly SharedQuestion<ShardId | null>[];

  constructor(server: ServerContext) {
    this.#server = server;
    this.#existing = new SharedQuestion(server);
    this.#searches = ALL_DATABASES.map(() => new SharedQuestion(server));
  }

  /**
   * Resolves within `WAIT_MS` to those of the `databases` that may have keys. Their counts are rough, and
   * only the `uncounted` ones get more than one key.
   */
  async list(databases: readonly string[], uncounted: readonly string[]): Promise<readonly DatabaseCount[]> {
    if (databases.length === 0) return [];
    const listed = new Map(databases.map((database) => [database, countOf(database, 1, 0)]));
    const check = async (database: string, existing: readonly (Keyspace | undefined)[]): Promise<void> => {
      const at = existing.map(nameOf).indexOf(database);
      const keyspace = existing[at];
      const search =
        at < 0 ? null : this.#searches[Number(database)]!.ask(() => this.#shardWithKey(keyspace));
      // After many deletions, even the search for one key can be slow.
      const isSlow = search !== null && (await within(this.#server.clock, WAIT_MS / 2, search)) === undefined;
      if (isSlow && uncounted.includes(database)) {
        const ranges = new DatabaseScope(this.#server, keyspace).listedRanges();
        const estimate = ranges && (await estimateOf(this.#server, ranges, keyspace));
        if (estimate !== undefined) listed.set(database, roughCountOf(keyspace, estimate));
      }
      const shard = await search;
      if (shard === null) listed.delete(database);
      else if (shard !== undefined && uncounted.includes(database))
        for await (const count of this.#extrapolations(keyspace, shard)) listed.set(database, count);
    };
    const checkAll = async (): Promise<void> => {
      const existing = await this.#existing.ask(() => databasesOf(this.#server, "linearizable"));
      if (existing !== undefined) await Promise.allSettled(databases.map((name) => check(name, existing)));
    };
    await within(this.#server.clock, WAIT_MS, checkAll());
    return [...listed.values()];
  }

  /**
   * Searches the groups side by side, so that one that fails or hangs does not hide the keys of another.
   * Rejects if no group has a key, and one could not be read.
   */
  async #shardWithKey(keyspace: Keyspace | undefined): Promise<ShardId | null> {
    const scope = new DatabaseScope(this.#server, keyspace);
    const { promise, resolve, reject } = Promise.withResolvers<ShardId | null>();
    const finds = (range: ShardRange | undefined): Promise<boolean> =>
      ask(
        this.#server,
        { ...ONE_KEY, ...(range && scanFieldsOf(range)), keyspace: keyspace?.id },
        (response) => {
          const [entry] = (response as ScanPage).entries;
          if (entry !== undefined) resolve(scope.shardOf(entry.key));
          return entry !== undefined;
        },
      );
    // A scan of a range reads from the disk for each of its shards, so the first shard goes alone.
    const searches = scope.listedRanges()?.map(async ({ first, end }) => {
      return (await finds(shardRange(first))) || (first + 1 < end && finds(shardRange(first + 1, end)));
    }) ?? [finds(undefined)];
    void Promise.allSettled(searches)
      .then(() => Promise.all(searches))
      .then(() => resolve(null), reject);
    return promise;
  }

  /**
   * Yields a better count after each sampled shard, because a cold disk may leave no time for all of them.
   * The `found` shard stands for the others only at first, because it may be the only one with keys.
   */
  async *#extrapolations(
    keyspace: Keyspace | undefined,
    found: ShardId,
  ): AsyncGenerator<DatabaseCount, void> {
    if (keyspace?.mode === "quorum") return;
    const shards = new DatabaseScope(this.#server, keyspace).listedShards();
    const at = shards.indexOf(found);
    const parts: Estimate[] = [];
    for (const shard of [...shards.slice(at), ...shards.slice(0, at)].slice(0, SAMPLED_SHARDS)) {
      const part = await estimateOf(this.#server, [shardRange(shard)], keyspace);
      if (part === undefined) return;
      parts.push(part);
      const others = parts.length > 1 ? parts.slice(1) : parts;
      const sum = { ...parts[0]! };
      for (const other of others) addEstimate(sum, other, (shards.length - 1) / others.length);
      yield roughCountOf(keyspace, sum);
    }
  }
}

function roughCountOf(keyspace: Keyspace | undefined, { keys, expiring }: Estimate): DatabaseCount {
  return countOf(nameOf(keyspace), Math.max(1, Math.round(keys)), Math.round(expiring));
}

export function countOf(database: string, keys: number, expiring: number): DatabaseCount {
  return { database, keys, expiring: Math.min(keys, expiring), averageTtlMs: 0, withExpiringFields: 0 };
}

/** A question that concurrent callers share, so that at most one request for it is in flight. */
class SharedQuestion<Answer> {
  readonly #server: Pick<ServerContext, "clock">;
  #current: { readonly answer: Promise<Answer | undefined>; readonly startedMs: number } | undefined;
  #next: Promise<Answer | undefined> | undefined;

  constructor(server: Pick<ServerContext, "clock">) {
    this.#server = server;
  }

  /**
   * Resolves to the result of a `request` that began after this call. `undefined`: the request has failed, or
   * an earlier one is overdue.
   */
  ask(request: () => Promise<Answer>): Promise<Answer | undefined> {
    const nowMs = this.#server.clock.nowMs();
    if (this.#current === undefined) {
      const answer = request()
        .catch(() => undefined)
        .finally(() => {
          this.#current = undefined;
        });
      this.#current = { answer, startedMs: nowMs };
      return answer;
    }
    if (nowMs - this.#current.startedMs >= WAIT_MS) return Promise.resolve(undefined);
    this.#next ??= this.#current.answer.then(() => {
      this.#next = undefined;
      return this.ask(request);
    });
    return this.#next;
  }
}
