import { decodeResult, sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { withCaller } from "../../../../protocol/client/caller.ts";
import type { LocalCall } from "../../../../protocol/client/local-pipeline.ts";
import type { RequestHandler } from "../../../../protocol/client/request-handler.ts";
import { shardId } from "../../../../protocol/ids.ts";
import { keyAfter } from "../../../../protocol/key-after.ts";
import { SCAN_ENTRIES_MAX } from "../../../../protocol/limits.ts";
import type { ClientRequest, ClientResponse, Keyspace, Scan } from "../../../../protocol/messages.ts";
import type { Clock, Log } from "../../../env/env.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Access, SERVER } from "../../../net/access.ts";
import { HAS_EXPIRING_FIELDS } from "../../../redis/commands/field-expiry-step.ts";
import type { ClusterMap, RedirectMode } from "../cluster/cluster-map.ts";
import { isDatabase, shardOfDatabase } from "../databases/databases.ts";

/** A database with keys. */
export interface DatabaseCount {
  /** 0 to 15. */
  readonly database: string;
  readonly keys: number;
  /** Keys that expire, and the average time that is left to them. Both come from a sample, if there are many keys. */
  readonly expiring: number;
  readonly averageTtlMs: number;
  /** Hashes in which a field expires. It comes from a sample, if there are many hashes. */
  readonly withExpiringFields: number;
}

interface CountedServer {
  readonly clock: Clock;
  readonly log: Log;
  readonly handler: RequestHandler;
  readonly access: Pick<Access, "isOpen">;
  readonly cluster: Pick<ClusterMap, "self" | "topology">;
  readonly redirect: RedirectMode;
}

/** INFO waits this long for new counts, and then returns the last ones. */
const WAIT_MS = 20;
/** A store with at most this many keys, which are counted within this time, is counted for each INFO. */
const SMALL_KEYS_MAX = 1_000;
const SMALL_WAIT_MS = 250;
/** Counting reads all keys, so it pauses for this many times as long as it takes. */
const PAUSES = 20;
const SAMPLES_MAX = 64;
/** An upper bound of what the encoding of a query adds to its step. */
const HEADER_BYTES = 256;

/** How many keys each database has, for INFO. As for DBSIZE, cluster clients get the keys of the shards that this node leads. */
export class KeyCounts {
  readonly #server: CountedServer;
  #counts: readonly DatabaseCount[] = [];
  #counting: Promise<void> | undefined;
  /** The pass that starts when the current one ends. */
  #following: Promise<void> | undefined;
  #isSmall = true;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(server: CountedServer) {
    this.#server = server;
  }

  /** The result of the last count. */
  get cached(): readonly DatabaseCount[] {
    return this.#counts;
  }

  /** The current counts of a small store, and the latest ones of a large store. */
  async latest(): Promise<readonly DatabaseCount[]> {
    const { clock } = this.#server;
    const isSmall = this.#isSmall;
    if (!isSmall && clock.nowMs() >= this.#nextMs) this.#counting ??= this.#countAll();
    const counting = isSmall ? this.#newCount() : this.#counting;
    if (counting !== undefined) {
      const late = Promise.withResolvers<void>();
      const timer = clock.timer(isSmall ? SMALL_WAIT_MS : WAIT_MS, () => {
        if (this.#counting !== undefined) this.#isSmall = false;
        late.resolve();
      });
      await Promise.race([counting, late.promise]);
      timer.cancel();
    }
    return this.#counts;
  }

  /** A pass in progress may have missed the caller's writes, so another one follows it. */
  #newCount(): Promise<void> {
    if (this.#counting === undefined) {
      this.#counting = this.#countAll();
      return this.#counting;
    }
    this.#following ??= this.#counting.then(() => {
      this.#following = undefined;
      if (this.#isSmall) this.#counting ??= this.#countAll();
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
    const keys = this.#counts.reduce((sum, count) => sum + count.keys, 0);
    this.#isSmall = keys <= SMALL_KEYS_MAX && endedMs - startedMs < SMALL_WAIT_MS;
    this.#nextMs = endedMs + PAUSES * (endedMs - startedMs);
    this.#counting = undefined;
  }

  async #databases(): Promise<readonly DatabaseCount[]> {
    const counts = [await this.#count("0", undefined)];
    const databases = await this.#ask(
      { kind: "listKeyspaces", consistency: "stale", forwarded: false },
      (response) =>
        response.kind === "keyspaces" ? response.keyspaces.filter(({ name }) => isDatabase(name)) : [],
    );
    for (const database of databases) counts.push(await this.#count(database.name, database));
    return counts.filter(({ keys }) => keys > 0);
  }

  async #count(database: string, keyspace: Keyspace | undefined): Promise<DatabaseCount> {
    const { cluster, redirect } = this.#server;
    const shards = cluster.topology()?.shards ?? [];
    const only = shardOfDatabase(keyspace, shards.length);
    const sample = new Sample();
    const hashes = new Sample();
    for (const [shard, { leader }] of shards.entries()) {
      if ((only !== undefined && shard !== only) || (redirect === "moved" && leader !== cluster.self))
        continue;
      let start: Uint8Array | undefined = new Uint8Array(0);
      while (start !== undefined) {
        const scan: Scan = {
          kind: "scan",
          start,
          end: undefined,
          limit: SCAN_ENTRIES_MAX,
          keysOnly: true,
          withTypes: true,
          consistency: "stale",
          shard: shardId(shard),
          keyspace: keyspace?.id,
        };
        start = await this.#ask(scan, (response) => {
          if (response.kind !== "entries") return undefined;
          for (const { key, type } of response.entries) {
            sample.add(key);
            if (type === "hash") hashes.add(key);
          }
          const last = response.more ? response.entries.at(-1) : undefined;
          return last === undefined ? undefined : keyAfter(last.key);
        });
      }
    }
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
      database,
      keys: sample.count,
      expiring: sample.extrapolate(expiring),
      averageTtlMs: expiring === 0 ? 0 : Math.round(leftMs / expiring),
      withExpiringFields: hashes.extrapolate(withExpiringFields),
    };
  }

  /** A replica on a node of an earlier version does not know the step. Its error must not cost the other counts. */
  #hasExpiringFields(key: Uint8Array, keyspace: Keyspace | undefined): Promise<boolean> {
    const step = [HAS_EXPIRING_FIELDS, key];
    const request: LocalCall = {
      kind: "query",
      consistency: "stale",
      key,
      keyspace: keyspace?.id,
      commands: new Uint8Array(0),
      isTransaction: false,
      isPipeline: true,
      protocolVersion: 2,
      pipeline: { database: undefined, scripts: [], steps: [step], bytes: HEADER_BYTES + sizeOfStep(step) },
    };
    return this.#ask(
      request,
      (response) =>
        response.kind === "value" && fromUtf8(decodeResult(response.value!).replies[0]!) === ":1\r\n",
    ).catch(() => false);
  }

  /** Sends a request, and resolves with what `use` makes of the response, which it borrows. Rejects if that is an error. */
  #ask<T>(request: ClientRequest, use: (response: ClientResponse) => T): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const reply = (_requestId: number, response: ClientResponse): void => {
      if (response.kind === "error") reject(new Error(response.message));
      else resolve(use(response));
    };
    const { access, handler } = this.#server;
    handler.execute(access.isOpen ? request : withCaller(request, SERVER), { reply }, 0, "forward");
    return promise;
  }
}

/**
 * Counts keys, and keeps a sample of them. Keeping every n-th key would miss a regular pattern, such as two keys per user of which one
 * expires. So each key gets a ticket from its position by Fibonacci hashing, and the sample has the keys with the lowest tickets.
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
