import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { Keyspace, KeyValue } from "../../../../protocol/messages.ts";
import type { ShardRange } from "../../../../protocol/shard-range.ts";
import type { ScanPage } from "../../../data/transaction.ts";
import type { Log, Timer } from "../../../env/env.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { HAS_EXPIRING_FIELDS } from "../../../redis/commands/field-expiry-step.ts";
import { ALL_KEYS, scanRange } from "../../../redis/scan/scan.ts";
import { requestOf } from "../connection/local-call.ts";
import type { ServerContext } from "../context.ts";
import { DatabaseScope } from "../databases/database-scope.ts";
import type { DatabaseCount, DatabaseCounts } from "./database-counts.ts";
import { ALL_DATABASES, countOf, DatabaseListing } from "./database-listing.ts";
import {
  ask,
  countFrom,
  databasesOf,
  type Estimate,
  estimateOf,
  nameOf,
  WAIT_MS,
  within,
} from "./own-requests.ts";

type CountedServer = ServerContext & { readonly log: Log };

/** After a count has taken longer than `WAIT_MS`, INFO waits only this long, until a count is fast again. */
const SHORT_WAIT_MS = 20;
/** A slow count is not repeated for this many times its duration. */
const REST_FACTOR = 20;
/** A database within these limits is counted exactly. */
const SMALL = { keys: 10_000, bytes: 8 * 1024 * 1024 };
/** Of a larger one, at most this many keys are scanned, as a sample. */
const SAMPLED_KEYS_MAX = 256;
/** An estimate may count a key several times. */
const OVERESTIMATE_MAX = 4;
const SAMPLES_MAX = 64;
/** An exact count ends after this many unfinished steps, because the estimate must have been far too low. */
const PAUSES_MAX = 32;

/**
 * How many keys each database has, for INFO. As for DBSIZE, cluster clients get the keys of the shards that
 * this node leads.
 *
 * A _count_ reads from every shard and table of this node's replicas. So it can take longer than INFO waits,
 * and it misses the writes that a replica lacks. A _listing_ asks the leaders for one key of each database
 * that has no current count, so that INFO omits no database with keys.
 */
export class KeyCounts implements DatabaseCounts {
  cached: readonly DatabaseCount[] = [];
  readonly #server: CountedServer;
  readonly #listing: DatabaseListing;
  /** The result of the last count, without the empty databases. */
  #counts: readonly DatabaseCount[] = [];
  #counting: Promise<void> | undefined;
  /** The count that starts when the current one ends. */
  #following: Promise<void> | undefined;
  /** Set until the count that `atOnce` has begun ends. */
  #refresh: Timer | undefined;
  #isFast = true;
  #nextCountMs = Number.NEGATIVE_INFINITY;

  constructor(server: CountedServer) {
    this.#server = server;
    this.#listing = new DatabaseListing(server);
  }

  async latest(): Promise<readonly DatabaseCount[]> {
    // The listing comes first, because a slow count would delay it.
    const asked = this.#isFast ? this.#uncounted() : ALL_DATABASES;
    const listed = await this.#listing.list(asked, this.#uncounted());
    await this.#awaitCount();
    const counts = this.#counts;
    const vanished = this.#uncounted().filter((database) => !asked.includes(database));
    const mayHaveKeys = [...listed, ...(await this.#listing.list(vanished, vanished))];
    this.cached = ALL_DATABASES.flatMap((name) => {
      const isNamed = ({ database }: DatabaseCount): boolean => database === name;
      const rough = mayHaveKeys.find(isNamed);
      return rough === undefined && asked.includes(name) ? [] : (counts.find(isNamed) ?? rough ?? []);
    });
    return this.cached;
  }

  atOnce(): readonly DatabaseCount[] {
    const { clock } = this.#server;
    // The caller is a step, during which no request may reach a replica.
    this.#refresh ??= clock.timer(0, async () => {
      await this.latest();
      this.#refresh = undefined;
    });
    const existing = new Set(["0"]);
    // The node answers this request synchronously.
    ask(this.#server, { kind: "listKeyspaces", consistency: "stale", forwarded: false }, (response) => {
      if (response.kind === "keyspaces") for (const { name } of response.keyspaces) existing.add(name);
    }).catch(() => {});
    return ALL_DATABASES.filter((name) => existing.has(name)).map(
      (name) => this.cached.find(({ database }) => database === name) ?? countOf(name, 1, 0),
    );
  }

  async bytesOf(database: Keyspace | undefined): Promise<number | undefined> {
    const server = this.#server;
    const ranges = server.cluster.groupsOf(database).rangesOf(new DatabaseScope(server, database).shards());
    return (await within(server.clock, WAIT_MS, estimateOf(server, ranges, database)))?.bytes;
  }

  #uncounted(): readonly string[] {
    return ALL_DATABASES.filter((name) => !this.#counts.some(({ database }) => database === name));
  }

  async #awaitCount(): Promise<void> {
    const { clock } = this.#server;
    if (this.#isFast) {
      await within(clock, WAIT_MS, this.#newCount(), () => (this.#isFast &&= this.#counting === undefined));
      return;
    }
    if (clock.nowMs() >= this.#nextCountMs) this.#counting ??= this.#countAll();
    if (this.#counting !== undefined) await within(clock, SHORT_WAIT_MS, this.#counting);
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
    const startedMs = clock.nowMs();
    try {
      const counts: DatabaseCount[] = [];
      for (const keyspace of await databasesOf(this.#server, "stale"))
        counts.push(await this.#count(keyspace));
      this.#counts = counts.filter(({ keys }) => keys > 0);
    } catch (error) {
      log.debug("cannot count the keys now", { error });
    }
    const endedMs = clock.nowMs();
    this.#isFast = endedMs - startedMs < WAIT_MS;
    this.#nextCountMs = endedMs + REST_FACTOR * (endedMs - startedMs);
    this.#counting = undefined;
  }

  async #count(keyspace: Keyspace | undefined): Promise<DatabaseCount> {
    const scope = new DatabaseScope(this.#server, keyspace);
    const ranges = scope.listedRanges();
    const estimate = ranges && (await estimateOf(this.#server, ranges, keyspace));
    const exact = estimate && isSmall(estimate) ? await this.#countExactly(ranges, keyspace) : undefined;
    return exact ?? this.#sample(scope, keyspace, estimate);
  }

  /** Asks the replicas for their counters. `undefined`: those cannot tell all figures. */
  async #countExactly(
    ranges: readonly ShardRange[],
    keyspace: Keyspace | undefined,
  ): Promise<DatabaseCount | undefined> {
    let [keys, expiring, leftMs, withExpiringFields, pauses] = [0, 0, 0, 0, 0];
    for (const range of ranges) {
      for (let shard = range.first; shard < range.end; ) {
        const counted = await countFrom(this.#server, shard, range.end, keyspace, true);
        if (counted?.details === undefined || counted.state === "needsScan") return undefined;
        if (counted.state === "paused" && ++pauses > PAUSES_MAX) return undefined;
        keys += counted.keys;
        expiring += counted.expiring;
        leftMs += counted.expiring * counted.details.averageTtlMs;
        withExpiringFields += counted.details.withExpiringFields;
        shard = counted.next;
      }
    }
    return {
      ...countOf(nameOf(keyspace), keys, expiring),
      averageTtlMs: Math.round(leftMs / Math.max(1, expiring)),
      withExpiringFields: Math.min(keys, withExpiringFields),
    };
  }

  async #sample(
    scope: DatabaseScope,
    keyspace: Keyspace | undefined,
    estimate: Estimate | undefined,
  ): Promise<DatabaseCount> {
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
    for (const { key } of known?.expiring === 0 ? [] : sample.kept) {
      const ttl = await ask(
        this.#server,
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

  /**
   * Visits up to `limit` keys. Returns the share of the shards that it has read, of which an unfinished one
   * counts half.
   */
  async #scan(
    shards: readonly ShardId[],
    keyspace: Keyspace | undefined,
    limit: number,
    visit: (entry: KeyValue) => void,
  ): Promise<number> {
    // One more key shows whether the limit is exceeded.
    let left = limit + 1;
    for (const [finished, shard] of shards.entries()) {
      const scanning = scanRange({ ...ALL_KEYS, shard, limit: left }, (entry) => {
        left--;
        visit(entry);
      });
      let step = scanning.next();
      while (!step.done) {
        const scan = { ...step.value, consistency: "stale", keyspace: keyspace?.id } as const;
        step = await ask(this.#server, scan, (response) => scanning.next(response as ScanPage));
      }
      if (left <= 0) return (finished + 0.5) / shards.length;
    }
    return 1;
  }

  /** An error must not cost the other counts. */
  #hasExpiringFields(key: Uint8Array, keyspace: Keyspace | undefined): Promise<boolean> {
    const request = { ...requestOf(key, [HAS_EXPIRING_FIELDS, key], "stale"), keyspace: keyspace?.id };
    return ask(
      this.#server,
      request,
      (response) =>
        response.kind === "value" && fromUtf8(decodeResult(response.value!).replies[0]!) === ":1\r\n",
    ).catch(() => false);
  }
}

function isSmall({ keys, bytes }: Estimate): boolean {
  return keys <= OVERESTIMATE_MAX * SMALL.keys && bytes <= OVERESTIMATE_MAX * SMALL.bytes;
}

/** How many keys to scan in a database of about this size. */
function scanLimit(estimate: Estimate | undefined): number {
  if (estimate === undefined) return SMALL.keys;
  // The bytes may belong to deleted keys. Then the estimate has few keys, and a sample may still find all of
  // them.
  const fitting = Math.ceil((SMALL.bytes * estimate.keys) / estimate.bytes) || SAMPLED_KEYS_MAX;
  return isSmall(estimate) ? SMALL.keys : Math.min(SAMPLED_KEYS_MAX, fitting);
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
