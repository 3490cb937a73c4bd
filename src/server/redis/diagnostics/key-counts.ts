import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { Counted } from "../../../../protocol/client/count-messages.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Keyspace, KeyValue } from "../../../../protocol/messages.ts";
import { type ShardRange, shardRange, shardsIn } from "../../../../protocol/shard-range.ts";
import type { ScanPage } from "../../../data/transaction.ts";
import type { Log } from "../../../env/env.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { SERVER } from "../../../net/access.ts";
import { HAS_EXPIRING_FIELDS } from "../../../redis/commands/field-expiry-step.ts";
import { ALL_KEYS, scanRange } from "../../../redis/scan/scan.ts";
import { requestOf } from "../connection/local-call.ts";
import type { ServerContext } from "../context.ts";
import { DatabaseScope } from "../databases/database-scope.ts";
import { isDatabase } from "../databases/databases.ts";
import type { DatabaseCount, DatabaseCounts } from "./database-counts.ts";

type Estimate = Record<"keys" | "expiring" | "bytes", number>;
type CountedServer = ServerContext & { readonly log: Log };

/**
 * INFO waits this long for new counts, and then returns the last ones. After such a delay it waits only
 * briefly, until a count is fast again.
 */
const WAIT_MS = 500;
const SHORT_WAIT_MS = 20;
const CATCH_UP_POLL_MS = 10;
/** A slow count, or a listing, is not repeated for this many times its duration. */
const REST_FACTOR = 20;
/** A database within these limits is scanned. */
const SMALL = { keys: 10_000, bytes: 8 * 1024 * 1024 };
/** Of a larger one, at most this many keys are scanned, as a sample. */
const SAMPLED_KEYS_MAX = 256;
/** An estimate may count a key several times. */
const OVERESTIMATE_MAX = 4;
const SAMPLES_MAX = 64;
/** A listing extrapolates the size of a database from this many shards. */
const SAMPLED_SHARDS = 3;

/**
 * How many keys each database has, for INFO. As for DBSIZE, cluster clients get the keys of the shards that
 * this node leads.
 *
 * A _count_ reads from every shard and table, so it can take longer than INFO waits, above all after a start.
 * A _listing_ only looks for one key of each database. It precedes the first count, and keeps the set of
 * databases current while counts are slow or fail.
 */
export class KeyCounts implements DatabaseCounts {
  readonly #server: CountedServer;
  /**
   * Counts read the node's own replicas, which after a crash lack the last writes until they have replayed
   * their logs.
   */
  readonly #isCatchingUp: () => boolean;
  #counts: readonly DatabaseCount[] = [];
  #counting: Promise<void> | undefined;
  /** The count that starts when the current one ends. */
  #following: Promise<void> | undefined;
  #isFast = true;
  #nextCountMs = Number.NEGATIVE_INFINITY;
  #listing: Promise<void> | undefined;
  /** Unset until the first listing has ended. */
  #nextListingMs: number | undefined;
  /** Whether a listing has ended that began after the replay. */
  #hasFullList = false;

  constructor(server: CountedServer, isCatchingUp: () => boolean) {
    this.#server = server;
    this.#isCatchingUp = isCatchingUp;
  }

  get cached(): readonly DatabaseCount[] {
    return this.#counts;
  }

  async latest(needsList = false): Promise<readonly DatabaseCount[]> {
    const { clock, limits } = this.#server;
    if (needsList) await this.#untilReplayed();
    if (this.#isFast) {
      await this.#within(WAIT_MS, this.#newCount(), () => (this.#isFast &&= this.#counting === undefined));
    } else {
      if (clock.nowMs() >= this.#nextCountMs) this.#counting ??= this.#countAll();
      const isDue = clock.nowMs() >= (this.#nextListingMs ?? Number.POSITIVE_INFINITY);
      await this.#within(SHORT_WAIT_MS, Promise.all([this.#counting, isDue && this.#list()]));
    }
    if (needsList && !this.#hasFullList) await this.#within(limits.forwardMsMax, this.#listAnew());
    return this.#counts;
  }

  async bytesOf(database: Keyspace | undefined): Promise<number | undefined> {
    const shards = new DatabaseScope(this.#server, database).shards();
    const ranges = this.#server.cluster.groupsOf(database).rangesOf(shards);
    return (await this.#within(WAIT_MS, this.#estimate(ranges, database)))?.bytes;
  }

  /** The wait has a limit, because a node without a majority never catches up. */
  async #untilReplayed(): Promise<void> {
    const { clock, limits } = this.#server;
    const endMs = clock.nowMs() + limits.forwardMsMax;
    while (this.#isCatchingUp() && clock.nowMs() < endMs)
      await new Promise<void>((resolve) => clock.timer(CATCH_UP_POLL_MS, resolve));
  }

  /** The result of `work`, or `undefined` if it takes longer than `waitMs`. */
  async #within<T>(waitMs: number, work: Promise<T>, onLate?: () => void): Promise<T | undefined> {
    const late = Promise.withResolvers<undefined>();
    const timer = this.#server.clock.timer(waitMs, () => {
      onLate?.();
      late.resolve(undefined);
    });
    const result = await Promise.race([work, late.promise]);
    timer.cancel();
    return result;
  }

  /** A count in progress may have missed the caller's writes, so another one follows it. */
  #newCount(): Promise<void> {
    if (this.#counting === undefined) {
      this.#counting = this.#countAll();
      return this.#counting;
    }
    this.#following ??= this.#counting.then(() => {
      this.#following = undefined;
      if (this.#isFast) this.#counting ??= this.#countAll();
      return this.#counting;
    });
    return this.#following;
  }

  async #countAll(): Promise<void> {
    const { clock, log } = this.#server;
    if (this.#nextListingMs === undefined) await this.#list();
    const isFull = !this.#isCatchingUp();
    const startedMs = clock.nowMs();
    try {
      const counts: DatabaseCount[] = [];
      for (const keyspace of await this.#databases()) counts.push(await this.#count(keyspace));
      if (isFull || !this.#hasFullList) this.#counts = counts.filter(({ keys }) => keys > 0);
    } catch (error) {
      log.debug("cannot count the keys now", { error });
      await this.#list();
    }
    const endedMs = clock.nowMs();
    this.#isFast = endedMs - startedMs < WAIT_MS;
    this.#nextCountMs = endedMs + REST_FACTOR * (endedMs - startedMs);
    this.#counting = undefined;
  }

  #list(): Promise<void> {
    this.#listing ??= this.#listAll();
    return this.#listing;
  }

  /** The listing in progress may have begun before the end of the replay. */
  async #listAnew(): Promise<void> {
    await this.#listing;
    if (!this.#hasFullList) await this.#list();
  }

  async #listAll(): Promise<void> {
    const { clock, log } = this.#server;
    const isFull = !this.#isCatchingUp();
    const startedMs = clock.nowMs();
    const report = (error: unknown): void => log.debug("cannot list the databases now", { error });
    try {
      const databases = await this.#databases();
      this.#counts = this.#counts.filter(({ database }) => databases.map(nameOf).includes(database));
      await Promise.all(databases.map((keyspace) => this.#listOne(keyspace).catch(report)));
    } catch (error) {
      report(error);
    }
    const endedMs = clock.nowMs();
    // The first listing meets empty caches, so its duration says little about the next.
    const restMs = this.#nextListingMs === undefined ? 0 : REST_FACTOR * (endedMs - startedMs);
    this.#nextListingMs = endedMs + restMs;
    this.#hasFullList = isFull;
    this.#listing = undefined;
  }

  /** Even the scan for one key can be slow, after many deletions. Until it ends, an estimate decides. */
  async #listOne(keyspace: Keyspace | undefined): Promise<void> {
    let isScanned = false;
    const scanned = this.#listByScan(keyspace).then(() => {
      isScanned = true;
    });
    await this.#within(WAIT_MS / 2, scanned);
    const ranges = isScanned ? undefined : new DatabaseScope(this.#server, keyspace).listedRanges();
    const estimate = ranges && (await Promise.race([scanned, this.#estimate(ranges, keyspace)]));
    // Deletions can outnumber the keys, so an estimate of 0 does not show that the database is empty.
    if (!estimate || estimate.keys <= 0 || isScanned) await scanned;
    else this.#addUnlisted(nameOf(keyspace), estimate);
  }

  /** Removes the database from the counts if it is empty, and otherwise adds an estimate if it is missing. */
  async #listByScan(keyspace: Keyspace | undefined): Promise<void> {
    const scope = new DatabaseScope(this.#server, keyspace);
    const shards = scope.listedShards();
    const groups = scope.listedRanges()?.map(shardsIn);
    const found = await this.#shardWithKeys(groups ?? [shards], keyspace);
    const database = nameOf(keyspace);
    if (found === undefined) this.#counts = this.#counts.filter((count) => count.database !== database);
    if (found === undefined || this.#isListed(database)) return;
    // The found shard does not stand for the others, because it may be the only one with keys.
    const at = shards.indexOf(found);
    const others = [...shards.slice(at + 1), ...shards.slice(0, at)].slice(0, SAMPLED_SHARDS);
    const sum = { keys: 0, expiring: 0, bytes: 0 };
    for (const shard of groups === undefined ? [] : [found, ...others]) {
      const part = await this.#estimate([shardRange(shard)], keyspace);
      if (part) addEstimate(sum, part, shard === found ? 1 : (shards.length - 1) / others.length);
    }
    this.#addUnlisted(database, sum);
  }

  #isListed(database: string): boolean {
    return this.#counts.some((count) => count.database === database);
  }

  #addUnlisted(database: string, sum: Estimate): void {
    if (this.#isListed(database)) return;
    const keys = Math.max(1, Math.round(sum.keys));
    const expiring = Math.min(keys, Math.round(sum.expiring));
    const count = { database, keys, expiring, averageTtlMs: 0, withExpiringFields: 0 };
    this.#counts = [...this.#counts, count].sort((a, b) => Number(a.database) - Number(b.database));
  }

  /**
   * Searches the groups side by side, so that one that fails or hangs does not hide the keys of another.
   * Rejects if no group has a key, and one could not be read.
   */
  #shardWithKeys(
    groups: readonly (readonly ShardId[])[],
    keyspace: Keyspace | undefined,
  ): Promise<ShardId | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<ShardId | undefined>();
    const searches = groups.map((shards) =>
      this.#scan(shards, keyspace, 0, (_entry, shard) => resolve(shard)),
    );
    void Promise.allSettled(searches)
      .then(() => Promise.all(searches))
      .then(() => resolve(undefined), reject);
    return promise;
  }

  /** `undefined` is database 0. */
  async #databases(): Promise<readonly (Keyspace | undefined)[]> {
    return this.#ask({ kind: "listKeyspaces", consistency: "stale", forwarded: false }, (response) => [
      undefined,
      ...(response.kind === "keyspaces" ? response.keyspaces.filter(({ name }) => isDatabase(name)) : []),
    ]);
  }

  async #count(keyspace: Keyspace | undefined): Promise<DatabaseCount> {
    const scope = new DatabaseScope(this.#server, keyspace);
    const ranges = scope.listedRanges();
    const estimate = ranges && (await this.#estimate(ranges, keyspace));
    const sample = new Sample();
    const hashes = new Sample();
    const share = await this.#scan(scope.listedShards(), keyspace, scanLimit(estimate), ({ key, type }) => {
      sample.add(key);
      if (type === "hash") hashes.add(key);
    });
    const known = share === 1 ? undefined : estimate;
    const keys = Math.round(Math.max(sample.count, known?.keys ?? sample.count / share));
    const scale = keys / Math.max(1, sample.count);
    let expiring = 0;
    let leftMs = 0;
    for (const { key } of sample.kept) {
      const ttl = await this.#ask(
        { kind: "ttl", key, form: "left", consistency: "stale", keyspace: keyspace?.id },
        (response) => (response.kind === "integer" ? Number(response.value) : -1),
      );
      if (ttl < 0) continue;
      expiring++;
      leftMs += ttl;
    }
    let withExpiringFields = 0;
    for (const { key } of hashes.kept) if (await this.#hasExpiringFields(key, keyspace)) withExpiringFields++;
    return {
      database: nameOf(keyspace),
      keys,
      expiring: Math.min(keys, known?.expiring ?? sample.extrapolate(expiring * scale)),
      averageTtlMs: expiring === 0 ? 0 : Math.round(leftMs / expiring),
      withExpiringFields: hashes.extrapolate(withExpiringFields * scale),
    };
  }

  /** From counters, or else from the engines. `undefined`: a replica cannot be asked. */
  async #estimate(
    ranges: readonly ShardRange[],
    keyspace: Keyspace | undefined,
  ): Promise<Estimate | undefined> {
    const sum = { keys: 0, expiring: 0, bytes: 0 };
    for (const { first, end } of ranges) {
      for (let shard = first; shard < end; ) {
        const counted = await this.#ask(
          {
            kind: "count",
            shard,
            shardEnd: end,
            isExact: false,
            consistency: "stale",
            keyspace: keyspace?.id,
          },
          (response) => response as Counted,
        ).catch(() => undefined);
        if (counted === undefined) return undefined;
        addEstimate(sum, counted);
        shard = counted.next;
      }
    }
    return sum;
  }

  /**
   * Visits up to `limit` keys. Returns the share of the shards that it has read, of which an unfinished one
   * counts half.
   */
  async #scan(
    shards: readonly ShardId[],
    keyspace: Keyspace | undefined,
    limit: number,
    visit: (entry: KeyValue, shard: ShardId) => void,
  ): Promise<number> {
    // One more key shows whether the limit is exceeded.
    let left = limit + 1;
    for (const [finished, shard] of shards.entries()) {
      const scanning = scanRange({ ...ALL_KEYS, shard, limit: left }, (entry) => {
        left--;
        visit(entry, shard);
      });
      let step = scanning.next();
      while (!step.done) {
        const scan = { ...step.value, consistency: "stale", keyspace: keyspace?.id } as const;
        step = await this.#ask(scan, (response) => scanning.next(response as ScanPage));
      }
      if (left <= 0) return (finished + 0.5) / shards.length;
    }
    return 1;
  }

  /** An error must not cost the other counts. */
  #hasExpiringFields(key: Uint8Array, keyspace: Keyspace | undefined): Promise<boolean> {
    const request = { ...requestOf(key, [HAS_EXPIRING_FIELDS, key], "stale"), keyspace: keyspace?.id };
    return this.#ask(
      request,
      (response) =>
        response.kind === "value" && fromUtf8(decodeResult(response.value!).replies[0]!) === ":1\r\n",
    ).catch(() => false);
  }

  /**
   * Sends a request, and resolves with what `use` makes of the response, which it borrows. Rejects if that is
   * an error.
   */
  #ask<T>(request: ClientRequest, use: (response: ClientResponse) => T): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const reply = (_requestId: number, response: ClientResponse): void => {
      if (response.kind === "error") reject(new Error(response.message));
      else resolve(use(response));
    };
    const { access, handler } = this.#server;
    handler.execute(access.isOpen ? request : { ...request, caller: SERVER }, { reply }, 0, "forward");
    return promise;
  }
}

function addEstimate(sum: Estimate, part: Readonly<Estimate>, weight = 1): void {
  sum.keys += part.keys * weight;
  sum.expiring += part.expiring * weight;
  sum.bytes += part.bytes * weight;
}

function nameOf(database: Keyspace | undefined): string {
  return database?.name ?? "0";
}

/** How many keys to scan in a database of about this size. */
function scanLimit(estimate: Estimate | undefined): number {
  if (estimate === undefined) return SMALL.keys;
  const isSmall =
    estimate.keys <= OVERESTIMATE_MAX * SMALL.keys && estimate.bytes <= OVERESTIMATE_MAX * SMALL.bytes;
  // The bytes may belong to deleted keys. Then the estimate has few keys, and a sample may still find all of
  // them.
  const fitting = Math.ceil((SMALL.bytes * estimate.keys) / estimate.bytes) || SAMPLED_KEYS_MAX;
  return isSmall ? SMALL.keys : Math.min(SAMPLED_KEYS_MAX, fitting);
}

/**
 * Counts keys, and keeps a sample of them. Keeping every n-th key would miss a regular pattern, such as two
 * keys per user of which one expires. So each key gets a ticket from its position by Fibonacci hashing, and
 * the sample has the keys with the lowest tickets.
 */
class Sample {
  count = 0;
  kept: { readonly key: Uint8Array; readonly ticket: number }[] = [];
  #ticketEnd = 2 ** 32;

  add(key: Uint8Array): void {
    const ticket = Math.imul(this.count++, 0x9e37_79b9) >>> 0;
    if (ticket >= this.#ticketEnd) return;
    this.kept.push({ key: new Uint8Array(key), ticket });
    if (this.kept.length <= SAMPLES_MAX) return;
    this.#ticketEnd = this.kept.sort((a, b) => a.ticket - b.ticket).pop()!.ticket;
  }

  /** Estimates how many of all keys have a property that `found` of the kept ones have. */
  extrapolate(found: number): number {
    return Math.round((this.count * found) / Math.max(1, this.kept.length));
  }
}
