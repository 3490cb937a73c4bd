/**
 * `flotilla compare`: finds the keys and function libraries in which a Redis server and the cluster differ.
 * It scans every database that either side has, also one that seems empty, and looks up each key on the other
 * side. A server's own count of keys must not exceed what the scan has found.
 */
import { quoteKey } from "../../../protocol/quote-key.ts";
import { bytesOfName, concatBytes, utf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { RdbError } from "../../redis/rdb/value.ts";
import {
  type Aspect,
  type Comparison,
  type Content,
  differenceOf,
  differingLibraries,
} from "../difference.ts";
import { Vanished } from "../export/read-collection.ts";
import { SeenMembers } from "../export/seen-members.ts";
import { type Words, wordsOf } from "../import/follow/units.ts";
import { plainOf } from "../index-info.ts";
import { Refusal } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import { isRejection } from "../retries.ts";
import { hasIncludedName, standingsOf } from "./selection.ts";
import { inBatches, sizesOf } from "./sizes.ts";
import {
  extraKeys,
  type Found,
  readSmall,
  SMALL_BYTES_MAX,
  type Store,
  type StoredKey,
  TOO_LARGE,
} from "./store.ts";

/** `unreadable`: the reason says why the key cannot be compared. */
export type Verdict =
  | { readonly kind: "onlyInRedis" | "onlyInCluster" }
  | { readonly kind: "differs"; readonly aspect: Exclude<Aspect, "existence"> }
  | { readonly kind: "unreadable"; readonly reason: string };

export type Difference = Verdict &
  ({ readonly database: number; readonly key: Uint8Array } | { readonly library: string });

export interface Stores {
  readonly redis: Store;
  readonly cluster: Store;
}

/** Compares all databases and the functions, or `only` one database. Returns the number of Redis' keys. */
export async function compareStores(
  job: Job,
  stores: Stores,
  only: number | undefined,
  report: (difference: Difference) => Promise<void>,
): Promise<number> {
  const { redis, cluster } = stores;
  const reported = new SeenMembers();
  const compare = async (database: number, page: Words): Promise<number> => {
    const keys = page.filter((key) => hasIncludedName(job, key));
    const standings = await standingsOf(job, redis, cluster, database, keys);
    const included = keys.filter((_, at) => standings[at] !== "excluded");
    for await (const [key, verdict] of verdictsOf(job, stores, database, included))
      if (reported.add(concatBytes([Uint8Array.of(database >> 8, database), key])))
        await report({ database, key, ...verdict });
    return included.length;
  };
  let count = 0;
  job.progress.begin("comparing", "keys", only === undefined ? await redis.estimateKeys() : undefined);
  for (const database of only === undefined ? await redis.databases() : [only]) {
    let scanned = 0;
    for await (const keys of redis.scan(database)) {
      count += await compare(database, keys);
      scanned += keys.length;
      job.progress.advance(keys.length);
    }
    const unseen = ((await redis.countLastingKeys?.(database)) ?? 0) - scanned;
    if (unseen > 0) {
      const reason = `${counted(unseen, "key")} in database ${database}, which ${redis.name} counts but has not listed`;
      job.omissions.add("unchecked", {}, reason);
    }
  }
  job.progress.end();
  for (const database of only === undefined ? await cluster.databases() : [only])
    for await (const keys of extraKeys(cluster, redis, database)) await compare(database, keys);
  if (only !== undefined) return count;
  const [ofRedis, ofCluster] = await Promise.all([redis.libraries(), cluster.libraries()]);
  for (const library of differingLibraries(ofRedis, ofCluster)) {
    if (ofRedis.has(library) && ofCluster.has(library))
      await report({ library, kind: "differs", aspect: "value" });
    else await report({ library, kind: ofRedis.has(library) ? "onlyInRedis" : "onlyInCluster" });
  }
  return count;
}

export function describeDifference(difference: Difference): string {
  const subject =
    "key" in difference
      ? describeKey(difference.database, difference.key)
      : `the function library ${quoteKey(bytesOfName(difference.library))}`;
  return `${subject} ${predicateOf(difference)}`;
}

export function describeKey(database: number, key: Uint8Array): string {
  return `the key ${quoteKey(key)} in database ${database}`;
}

/** The rest of a sentence about a key or a function library that differs. */
export function predicateOf(verdict: Verdict): string {
  if (verdict.kind === "differs") return `differs in its ${verdict.aspect}`;
  if (verdict.kind === "unreadable") return `cannot be compared: ${escapeControls(verdict.reason)}`;
  return `exists only in ${verdict.kind === "onlyInRedis" ? "Redis" : "the cluster"}`;
}

async function* verdictsOf(
  job: Job,
  { redis, cluster }: Stores,
  database: number,
  keys: Words,
): AsyncGenerator<[Uint8Array, Verdict], void> {
  const comparison = { ...comparisonOf(job, redis, cluster), lacksCounters: !redis.hasExactDeadlines };
  const sizes = await sizesOf([redis, cluster], database, keys);
  const items = keys.map((key, at) => ({ key, bytes: sizes.bytes[at]! }));
  const large = items.filter(({ bytes }) => bytes > SMALL_BYTES_MAX).map(({ key }) => key);
  /** The time series that are equal so far. */
  const series: Uint8Array[] = [];
  const judge = async (key: Uint8Array, a: Found, b: Found): Promise<[Uint8Array, Verdict][]> => {
    const verdict = await verdictOf(a, b, comparison);
    if (verdict !== undefined) return [[key, verdict]];
    if (!(a instanceof Refusal) && a?.isSeries && b !== undefined) series.push(key);
    return [];
  };
  for (const batch of inBatches(items.filter(({ bytes }) => bytes <= SMALL_BYTES_MAX))) {
    const read = (store: Store) =>
      readSmall(
        store,
        database,
        batch.map(({ key }) => key),
        job.env.clock,
      );
    const [ofRedis, ofCluster] = await Promise.all([read(redis), read(cluster)]);
    for (const [at, { key }] of batch.entries()) {
      const a = ofRedis[at];
      const b = ofCluster[at];
      if (a === TOO_LARGE || b === TOO_LARGE) large.push(key);
      else yield* await judge(key, a, b);
    }
  }
  for (const key of large) {
    const [a, b] = await Promise.all([redis.readLarge(database, key), cluster.readLarge(database, key)]);
    yield* await judge(key, a, b);
  }
  // The DUMP of Redis lacks the rules, and that of the cluster also has those that have ended.
  const ask = (store: Store) => store.ask(database, series, [wordsOf("TS.INFO")]);
  const infos = series.length === 0 ? [] : await Promise.all([redis, cluster].map(ask));
  for (const [at, key] of series.entries()) {
    const replies = infos.map((ofStore) => ofStore[at]![0]);
    const error = replies.find((reply) => reply instanceof Error);
    if (error !== undefined) yield [key, { kind: "unreadable", reason: error.message }];
    else if (rulesIn(replies[0]) !== rulesIn(replies[1]))
      yield [key, { kind: "differs", aspect: "compaction rules" }];
  }
}

/** In both versions of the protocol, a reply to TS.INFO has four words for each rule. */
function rulesIn(info: unknown): string {
  const fields = plainOf(info, utf8);
  const words = [fields[fields.lastIndexOf("rules") + 1]].flat(2);
  const rules = Array.from({ length: words.length / 4 }, (_, at) => words.slice(4 * at, 4 * at + 4));
  return JSON.stringify(rules.sort());
}

async function verdictOf(
  ofRedis: Found,
  ofCluster: Found,
  comparison: Comparison,
): Promise<Verdict | undefined> {
  const aspect = await compareFound(ofRedis, ofCluster, comparison);
  if (aspect instanceof Refusal) return { kind: "unreadable", reason: aspect.message };
  if (aspect === "existence") return { kind: ofRedis === undefined ? "onlyInCluster" : "onlyInRedis" };
  return aspect && { kind: "differs", aspect };
}

export function comparisonOf(job: Job, a: Store, b: Store): Comparison {
  const hasExactDeadlines = a.hasExactDeadlines && b.hasExactDeadlines;
  return { clock: job.env.clock, hasExactDeadlines, checkpoint: checkpoints(job) };
}

/** Like `differenceOf`, but returns the reason if a key cannot be read. */
export async function compareFound(
  a: Found,
  b: Found,
  comparison: Comparison,
): Promise<Aspect | Refusal | undefined> {
  if (a instanceof Refusal) return a;
  if (b instanceof Refusal) return b;
  try {
    return await differenceOf(a && contentOf(a), b && contentOf(b), comparison);
  } catch (error) {
    return refusalOf(error);
  }
}

function contentOf(stored: StoredKey): Content {
  const value = "open" in stored ? stored.open() : ({ type: "parts", parts: stored.pages() } as const);
  return { value, expiresAtMs: stored.deadlineMs };
}

/** Throws `error` again unless it says that one value cannot be read. */
export function refusalOf(error: unknown): Refusal {
  if (error instanceof Vanished) return new Refusal("the key was deleted while it was read");
  if (error instanceof Refusal || error instanceof RdbError || isRejection(error))
    return new Refusal(error.message);
  throw error;
}
