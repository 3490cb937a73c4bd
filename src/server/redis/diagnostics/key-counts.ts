import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { Counted } from "../../../../protocol/client/count-messages.ts";
import type { Routing } from "../../../../protocol/client/request-handler.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Keyspace, KeyValue } from "../../../../protocol/messages.ts";
import type { ShardRange } from "../../../../protocol/shard-range.ts";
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

type Estimate = Pick<Counted, "keys" | "expiring" | "bytes">;
type CountedServer = ServerContext & { readonly log: Log };

/**
 * INFO waits this long for new counts, and then returns the last ones. After such a delay it waits only
 * briefly, until a pass is fast again.
 */
const WAIT_MS = 500;
const SHORT_WAIT_MS = 20;
/** A slow pass is followed by a pause of this many times its duration. */
const PAUSES = 20;
/** A database within these limits is scanned. */
const SMALL = { keys: 10_000, bytes: 8 * 1024 * 1024 };
/** Of a larger one, at most this many keys are scanned, as a sample. */
const SAMPLED_KEYS_MAX = 256;
/** An estimate may count a key several times. */
const OVERESTIMATE_MAX = 4;
const SAMPLES_MAX = 64;

/**
 * How many keys each database has, for INFO. As for DBSIZE, cluster clients get the keys of the shards that
 * this node leads.
 */
export class KeyCounts implements DatabaseCounts {
  readonly #server: CountedServer;
  #counts: readonly DatabaseCount[] = [];
  #counting: Promise<void> | undefined;
  /** The pass that starts when the current one ends. */
  #following: Promise<void> | undefined;
  #isFast = true;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(server: CountedServer) {
    this.#server = server;
  }

  get cached(): readonly DatabaseCount[] {
    return this.#counts;
  }

  async latest(): Promise<readonly DatabaseCount[]> {
    const { clock } = this.#server;
    const isFast = this.#isFast;
    if (!isFast && clock.nowMs() >= this.#nextMs) this.#counting ??= this.#countAll();
    const counting = isFast ? this.#newCount() : this.#counting;
    if (counting !== undefined) {
      const late = Promise.withResolvers<void>();
      const timer = clock.timer(isFast ? WAIT_MS : SHORT_WAIT_MS, () => {
        if (this.#counting !== undefined) this.#isFast = false;
        late.resolve();
      });
      await Promise.race([counting, late.promise]);
      timer.cancel();
    }
    return this.#counts;
  }

  async bytesOf(database: Keyspace | undefined): Promise<number | undefined> {
    const { clock, cluster } = this.#server;
    const ranges = cluster.groupsOf(database).rangesOf(new DatabaseScope(this.#server, database).shards());
    const late = Promise.withResolvers<undefined>();
    const timer = clock.timer(WAIT_MS, () => late.resolve(undefined));
    const estimate = await Promise.race([this.#estimate(ranges, database), late.promise]);
    timer.cancel();
    return estimate?.bytes;
  }

  /** A pass in progress may have missed the caller's writes, so another one follows it. */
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
    const { clock } = this.#server;
    const startedMs = clock.nowMs();
    try {
      this.#counts = await this.#databases();
    } catch (error) {
      this.#server.log.debug("cannot count the keys now", { error });
    }
    const endedMs = clock.nowMs();
    this.#isFast = endedMs - startedMs < WAIT_MS;
    this.#nextMs = endedMs + PAUSES * (endedMs - startedMs);
    this.#counting = undefined;
  }

  async #databases(): Promise<readonly DatabaseCount[]> {
    const databases = await this.#ask(
      { kind: "listKeyspaces", consistency: "stale", forwarded: false },
      (response) =>
        response.kind === "keyspaces" ? response.keyspaces.filter(({ name }) => isDatabase(name)) : [],
    );
    const estimates = new Map<Keyspace | undefined, Estimate | undefined>();
    for (const keyspace of [undefined, ...databases]) {
      const ranges = new DatabaseScope(this.#server, keyspace).listedRanges();
      estimates.set(keyspace, ranges && (await this.#estimate(ranges, keyspace)));
    }
    // The scans may take longer than INFO waits. Until they end, estimates stand in for missing databases.
    this.#counts = [...estimates].flatMap(([keyspace, estimate]) => {
      const database = keyspace?.name ?? "0";
      const { keys = 0, expiring = 0 } = estimate ?? {};
      const standIn = keys > 0 ? [{ database, keys, expiring, averageTtlMs: 0, withExpiringFields: 0 }] : [];
      return this.#counts.find((count) => count.database === database) ?? standIn;
    });
    const counts: DatabaseCount[] = [];
    for (const [keyspace, estimate] of estimates) counts.push(await this.#count(keyspace, estimate));
    return counts.filter(({ keys }) => keys > 0);
  }

  async #count(keyspace: Keyspace | undefined, estimate: Estimate | undefined): Promise<DatabaseCount> {
    const scope = new DatabaseScope(this.#server, keyspace);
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
      database: keyspace?.name ?? "0",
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
    // Other nodes may not know the request yet.
    const routing = this.#server.features.isActive("keyCounters") ? "forward" : "redirect";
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
          routing,
        ).catch(() => undefined);
        if (counted === undefined) return undefined;
        sum.keys += counted.keys;
        sum.expiring += counted.expiring;
        sum.bytes += counted.bytes;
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
        step = await this.#ask(scan, (response) => scanning.next(response as ScanPage));
      }
      if (left <= 0) return (finished + 0.5) / shards.length;
    }
    return 1;
  }

  /**
   * A replica on a node of an earlier version does not know the step. Its error must not cost the other
   * counts.
   */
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
  #ask<T>(
    request: ClientRequest,
    use: (response: ClientResponse) => T,
    routing: Routing = "forward",
  ): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const reply = (_requestId: number, response: ClientResponse): void => {
      if (response.kind === "error") reject(new Error(response.message));
      else resolve(use(response));
    };
    const { access, handler } = this.#server;
    handler.execute(access.isOpen ? request : { ...request, caller: SERVER }, { reply }, 0, routing);
    return promise;
  }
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
