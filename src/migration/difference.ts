/**
 * Defines when two keys are equal. Each key is reduced to a digest, which ignores its encoding, its division
 * into parts, and the order of sets and hashes. `differenceOf` tolerates what differs between two servers
 * that hold the same data. `fingerprintOf` ignores only the records of idempotent producers.
 */
import { formatId } from "../data/stream/id.ts";
import { DEFAULT_SETTINGS } from "../data/stream/producers.ts";
import type { Clock } from "../env/env.ts";
import { equalBytes, fromUtf8, nameOfBytes, utf8 } from "../lib/bytes.ts";
import { xxh3, xxh64 } from "../lib/hash.ts";
import { CHUNK_CODECS } from "../redis/rdb/chunk-codecs.ts";
import { decodeHead } from "../redis/rdb/time-series-head.ts";
import { HEADER_ITERATOR, type RdbStreamState, type RdbValue } from "../redis/rdb/value.ts";
import type { Collection, KeyItem, Value } from "./items.ts";
import { RoundedSums } from "./rounded-sums.ts";
import { unpack } from "./values.ts";

/** The value is read at most once. */
export type Content = Pick<KeyItem, "value" | "expiresAtMs" | "siblings">;

/** `existence`: only one store has the key. */
export type Aspect =
  | (typeof ASPECTS)[number]
  | "existence"
  | "expiring fields"
  | "expiry time"
  | "compaction rules";

export interface Comparison {
  readonly clock: Pick<Clock, "wallMs">;
  /** `false`: a deadline was computed from a time to live, so it is only approximate. */
  readonly hasExactDeadlines: boolean;
  /** Ignores the counters of streams and of their groups, which Redis 6.2 does not have. */
  readonly lacksCounters?: boolean;
  /** Ignores the settings and records of idempotent producers. */
  readonly ignoresProducers?: boolean;
  /** Tolerates no rounding in the numbers of module types. */
  readonly isUnrounded?: boolean;
  /** The name of both keys. With it, the compaction rules count, which the DUMP of Redis lacks. */
  readonly key?: Uint8Array;
  /** See `checkpoints`. */
  readonly checkpoint: () => Promise<void> | undefined;
}

const ASPECTS = [
  "type",
  "value",
  "stream counters",
  "consumer groups",
  "pending entries",
  "idempotent producers",
] as const;

/** Sums of 64-bit hashes, so that a collection of any size can be compared. */
interface Digest extends Record<Exclude<(typeof ASPECTS)[number], "type">, bigint> {
  type: string;
  /** A string, or the text of a JSON document. */
  bytes: Uint8Array | undefined;
  /**
   * The sums of the fields that expire, by the seconds from the start of the comparison to their deadlines.
   * Which of them count is known only after both keys are read.
   */
  readonly expiring: (bigint | undefined)[];
  /** Like `expiring`, for the records of idempotent producers. `undefined`: there are none to compare. */
  records: (bigint | undefined)[] | undefined;
  /** The members with the score -0, which Redis turns into 0 in some encodings. */
  negativeZeros: bigint;
  /** The header of a time series, which has its compaction rules. */
  seriesHeader: Uint8Array | undefined;
  readonly rounded: RoundedSums;
}

/**
 * The stores are read at different moments, and their clocks differ. So a key or field that expires this soon
 * may be missing, and an approximate deadline may be off by this much.
 */
export const CLOCK_ERROR_MS = 1000;
/** The nodes lower later deadlines. */
export const DEADLINE_MS_MAX = 2 ** 52;
/** No comparison takes longer, so the fields with later deadlines share one sum. */
const SECONDS_MAX = 3600;
const ELEMENTS_PER_CHECKPOINT = 1024;
/** Odd, so that a product with it loses no bits. */
const FACTOR = 0x9e37_79b9_7f4a_7c15n;
/** Where a HyperLogLog caches its count. PFCOUNT, which is a read, changes these bytes. */
const [CACHE_START, CACHE_END] = [8, 16];
const JSON_STRING_OR_FLOAT = /("[^"\\]*(?:\\.[^"\\]*)*")|(-?\d+[.eE][\d.eE+-]*)/g;
/** Redis may change the last digits of a float when it parses a document. */
const FLOAT_ERROR = 4 * Number.EPSILON;

/** Returns `undefined` if the keys are equal. Throws what reading a value throws. */
export async function differenceOf(
  a: Content | undefined,
  b: Content | undefined,
  comparison: Comparison,
): Promise<Aspect | undefined> {
  if (a === undefined || b === undefined) {
    const only = a ?? b;
    if (only === undefined || endsSoon(only.expiresAtMs, comparison)) return undefined;
    return (await hasOnlyEndingFields(only.value, comparison)) ? undefined : "existence";
  }
  const startMs = comparison.clock.wallMs();
  const first = await digestOf(a, startMs, comparison);
  const second = await digestOf(b, startMs, comparison);
  const aspect = ASPECTS.find((name) => first[name] !== second[name]);
  if (aspect !== undefined) return aspect;
  if (first.bytes !== undefined && !isSameContent(first.type, first.bytes, second.bytes!)) return "value";
  if (!first.rounded.isCloseTo(second.rounded, comparison.isUnrounded === true)) return "value";
  if (linksOf(first, comparison) !== linksOf(second, comparison)) return "compaction rules";
  const lasting = secondOf(comparison.clock.wallMs() + CLOCK_ERROR_MS, startMs) + 1;
  const differ = (...sums: [Digest["expiring"], Digest["expiring"]]): boolean =>
    sums.some((one) =>
      one.some((_, at) => at >= Math.min(lasting, SECONDS_MAX) && sums[0][at] !== sums[1][at]),
    );
  if (differ(first.expiring, second.expiring)) return "expiring fields";
  if (first.records && second.records && differ(first.records, second.records)) return "idempotent producers";
  if (a.expiresAtMs === b.expiresAtMs) return undefined;
  const errorMs = Math.abs(
    (a.expiresAtMs ?? Number.POSITIVE_INFINITY) - (b.expiresAtMs ?? Number.POSITIVE_INFINITY),
  );
  return !comparison.hasExactDeadlines && errorMs <= CLOCK_ERROR_MS ? undefined : "expiry time";
}

/**
 * A hash that is equal for keys that are exactly equal at `nowMs`. `undefined`: the key or all its fields
 * have expired by then. Throws what reading the value throws.
 */
export async function fingerprintOf(
  content: Content,
  nowMs: number,
  checkpoint: Comparison["checkpoint"],
): Promise<string | undefined> {
  const { expiresAtMs } = content;
  if (expiresAtMs !== undefined && expiresAtMs <= nowMs) return undefined;
  const { bytes, expiring, records: _, ...sums } = await digestOf(content, nowMs, { checkpoint });
  const unexpired = expiring.reduce<bigint>((total, sum = 0n, at) => (at === 0 ? total : total + sum), 0n);
  if (sums.type === "hash" && sums.value + unexpired === 0n) return undefined;
  return `${xxh3(utf8([...Object.values(sums), unexpired, bytes && xxh3(bytes), expiresAtMs].join()))}`;
}

/** The links of a series count only under the key for which they were made. */
function linksOf({ seriesHeader }: Digest, { key }: Comparison): string {
  const head = key && seriesHeader && decodeHead(seriesHeader);
  if (head === undefined || head.name !== nameOfBytes(key!)) return "";
  const rules = head.rules.map((rule) => [rule.destination, rule.aggregator, rule.duration, rule.alignment]);
  return [head.source, ...rules.sort()].join();
}

function secondOf(ms: number, startMs: number): number {
  return Math.max(0, Math.min(Math.ceil((ms - startMs) / 1000), SECONDS_MAX));
}

function endsSoon(deadlineMs: number | undefined, { clock }: Comparison): boolean {
  return deadlineMs !== undefined && deadlineMs <= clock.wallMs() + CLOCK_ERROR_MS;
}

async function hasOnlyEndingFields(value: Value, comparison: Comparison): Promise<boolean> {
  for await (const part of partsOf(value)) {
    if (part.type !== "hash") return false;
    for (const [, , deadlineMs] of part.elements) if (!endsSoon(deadlineMs, comparison)) return false;
  }
  return true;
}

function partsOf(value: Value): Iterable<RdbValue> | AsyncIterable<Collection> {
  if (value.type === "parts") return value.parts;
  return [value.type === "payload" ? unpack(value) : value];
}

async function digestOf(
  { value, siblings }: Content,
  startMs: number,
  { checkpoint, lacksCounters = false, ignoresProducers }: Omit<Comparison, "clock" | "hasExactDeadlines">,
): Promise<Digest> {
  const digest: Digest = {
    type: "",
    bytes: undefined,
    value: 0n,
    expiring: [],
    records: undefined,
    negativeZeros: 0n,
    seriesHeader: undefined,
    rounded: new RoundedSums(),
    "stream counters": 0n,
    "consumer groups": 0n,
    "pending entries": 0n,
    "idempotent producers": 0n,
  };
  let last: RdbValue | undefined;
  let count = 0;
  for await (const part of partsOf(value)) {
    last = part;
    if (part.type === "string") digest.bytes = part.bytes;
    else
      for (const _ of addElements(digest, part, startMs))
        if (++count % ELEMENTS_PER_CHECKPOINT === 0) await checkpoint();
  }
  digest.type = last!.type;
  if (siblings !== undefined) {
    // Concurrent values have no order, so it does not matter which of them is the newest.
    for (const bytes of [digest.bytes!, ...siblings]) digest.value += xxh64(bytes);
    digest.bytes = undefined;
  }
  if (last!.type !== "stream") return digest;
  const state = last!.state();
  addState(digest, state, lacksCounters);
  if (!ignoresProducers) addProducers(digest, state, startMs);
  return digest;
}

/** Yields after each element. */
function* addElements(digest: Digest, part: Collection, startMs: number): Generator<void, void> {
  const append = (bytes: Uint8Array): void => {
    // Without the shift, the hash would be a polynomial, which is equal for some regular lists.
    digest.value = BigInt.asUintN(64, (digest.value ^ (digest.value >> 29n)) * FACTOR + xxh64(bytes));
  };
  const include = (hash: bigint): void => {
    digest.value += hash;
  };
  switch (part.type) {
    case "list":
      for (const element of part.elements) yield append(element);
      return;
    case "set":
      for (const member of part.elements) yield include(xxh64(member));
      return;
    case "zset":
      for (const { member, score } of part.elements) {
        if (Object.is(score, -0)) digest.negativeZeros += xxh64(member);
        yield include(pairOf(member, utf8(`${score}`)));
      }
      return;
    case "hash":
      for (const [field, value, deadlineMs] of part.elements) {
        if (deadlineMs === undefined) include(pairOf(field, value));
        else {
          const at = secondOf(deadlineMs, startMs);
          digest.expiring[at] = (digest.expiring[at] ?? 0n) + pairOf(field, value) * BigInt(deadlineMs);
        }
        yield;
      }
      return;
    case "stream":
      for (const { id, fields } of part.elements) {
        for (const bytes of fields) append(bytes);
        yield include(pairOf(id, utf8(`${fields.length}`)));
      }
      return;
    case "json":
      [digest.bytes] = part.elements;
      return;
    default:
      for (const chunk of part.elements) {
        if (part.type === "timeseries" && chunk.iterator === HEADER_ITERATOR)
          digest.seriesHeader = chunk.data.slice();
        yield include(CHUNK_CODECS[part.type].digest(chunk, digest.rounded.add));
      }
  }
}

/** Times of deliveries and consumers are left out. DUMP lacks some, and a replica of Redis has others. */
function addState(
  digest: Digest,
  { lastId, maxDeletedId, entriesAdded, groups }: RdbStreamState,
  lacksCounters: boolean,
): void {
  digest["stream counters"] = hashOf(
    formatId(lastId),
    ...(lacksCounters ? [] : [formatId(maxDeletedId), entriesAdded]),
  );
  for (const { name, lastId: groupId, entriesRead, consumers } of groups) {
    const group = nameOfBytes(name);
    digest["consumer groups"] += hashOf(group, formatId(groupId), lacksCounters ? 0 : entriesRead);
    for (const { name: owner, pending } of consumers) {
      const consumer = nameOfBytes(owner);
      digest["consumer groups"] += hashOf(group, consumer);
      for (const { id, deliveries } of pending)
        digest["pending entries"] += hashOf(group, consumer, formatId(id), deliveries);
    }
  }
}

/** The counts of messages and duplicates are left out, because a copy may have others. */
function addProducers(digest: Digest, { idempotence, unreadRecords }: RdbStreamState, startMs: number): void {
  const { durationSeconds, recordsMax } = idempotence ?? DEFAULT_SETTINGS;
  digest["idempotent producers"] = hashOf(durationSeconds, recordsMax);
  if (unreadRecords) return;
  digest.records = [];
  for (const { name: producer, records } of idempotence?.producers ?? []) {
    for (const { name, id } of records) {
      const at = secondOf(Number.parseInt(formatId(id), 10) + 1000 * durationSeconds, startMs);
      digest.records[at] = (digest.records[at] ?? 0n) + xxh64(id, pairOf(producer, name));
    }
  }
}

function hashOf(...parts: readonly (string | number)[]): bigint {
  return xxh64(utf8(JSON.stringify(parts)));
}

function pairOf(name: Uint8Array, value: Uint8Array): bigint {
  return BigInt.asUintN(64, (xxh64(name) | 1n) * (xxh3(value) | 1n));
}

function isSameContent(type: string, a: Uint8Array, b: Uint8Array): boolean {
  if (equalBytes(a, b)) return true;
  if (type === "json") return isSameDocument(fromUtf8(a), fromUtf8(b));
  const isSameOutsideCache =
    equalBytes(a.subarray(0, CACHE_START), b.subarray(0, CACHE_START)) &&
    equalBytes(a.subarray(CACHE_END), b.subarray(CACHE_END));
  return isSameOutsideCache && a.length === b.length && nameOfBytes(a.subarray(0, 4)) === "HYLL";
}

function isSameDocument(a: string, b: string): boolean {
  const [first, second] = [a.split(JSON_STRING_OR_FLOAT), b.split(JSON_STRING_OR_FLOAT)];
  // The parts are other text, a string and a float in turn.
  const isSame = (part: string | undefined, at: number): boolean =>
    part === second[at] ||
    (at % 3 === 2 && Math.abs(Number(part) - Number(second[at])) <= FLOAT_ERROR * Math.abs(Number(part)));
  return first.length === second.length && first.every(isSame);
}

/** The names of the function libraries that differ, or that only one store has. */
export function differingLibraries(
  a: ReadonlyMap<string, Uint8Array>,
  b: ReadonlyMap<string, Uint8Array>,
): string[] {
  const isSame = (name: string): boolean =>
    a.has(name) && b.has(name) && equalBytes(a.get(name)!, b.get(name)!);
  return [...new Set([...a.keys(), ...b.keys()])].filter((name) => !isSame(name));
}
