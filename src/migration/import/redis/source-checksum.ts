/** Tells whether two readings of a server have found the same keys, apart from those that expire. */
import { utf8 } from "../../../lib/bytes.ts";
import { xxh64 } from "../../../lib/hash.ts";
import { RDB_TYPE, RdbError, type RdbValue } from "../../../redis/rdb/value.ts";
import { CLOCK_ERROR_MS, fingerprintOf } from "../../difference.ts";
import { type Collection, type KeyItem, Refusal, type RefusedItem } from "../../items.ts";
import { checkpoints, type Job } from "../../job.ts";
import type { TypedValue } from "./typed-reads.ts";

type Place = Pick<KeyItem, "keyspace" | "key" | "expiresAtMs" | "deadlineKind">;

/** An import is assumed to end within this time, so all later deadlines share one sum. */
const SECONDS_MAX = 24 * 3600;
/** The payloads of these types change only with their values. Others depend on hash tables and on time. */
const STABLE_TYPES: ReadonlySet<number> = new Set([
  RDB_TYPE.string,
  RDB_TYPE.intset,
  RDB_TYPE.zset,
  RDB_TYPE.zsetZiplist,
  RDB_TYPE.hashZiplist,
  RDB_TYPE.listOfZiplists,
  RDB_TYPE.hashListpack,
  RDB_TYPE.zsetListpack,
  RDB_TYPE.listOfListpacks,
  RDB_TYPE.setListpack,
]);

export class SourceChecksum {
  readonly #startMs: number;
  /** By the hash of its key: each approximate deadline as it was first read. Both readings share the map. */
  readonly #deadlines: Map<number, number>;
  readonly #checkpoint: () => Promise<void> | undefined;
  /** Sums of the hashes of keys and hash fields, by the seconds from the start to their deadlines. */
  readonly #sums = new Map<number, bigint>();

  /** The second reading passes the checksum of the `first`. */
  constructor(job: Job, first?: SourceChecksum) {
    this.#startMs = first === undefined ? job.env.clock.wallMs() : first.#startMs;
    this.#deadlines = first === undefined ? new Map() : first.#deadlines;
    this.#checkpoint = checkpoints(job);
  }

  /** `payload`: the result of DUMP, if it is in memory. Returns a promise if it must read the value. */
  add(place: Place, value: TypedValue, payload?: Uint8Array): Promise<void> | undefined {
    const expiresAtMs = this.#deadlineOf(place);
    const seed = xxh64(place.key, xxh64(utf8(`${place.keyspace} ${expiresAtMs}`)));
    if (payload !== undefined && STABLE_TYPES.has(payload[0]!))
      return void this.#include(xxh64(payload, seed), expiresAtMs);
    return this.#addValue(seed, value, expiresAtMs).catch((error) => {
      // The importer meets the same error, and reports it.
      if (!(error instanceof Refusal || error instanceof RdbError)) throw error;
    });
  }

  /** Only the name of a key that cannot be copied counts, or else the reason. */
  addRefused({ keyspace, key, reason }: RefusedItem): void {
    this.#include(xxh64(key ?? utf8(reason), xxh64(utf8(`${keyspace}`))), Number.POSITIVE_INFINITY);
  }

  /** Ignores what expires up to `endMs`. */
  equals(other: SourceChecksum, endMs: number): boolean {
    const first = Math.min(this.#secondOf(endMs) + 1, SECONDS_MAX);
    return this.#sumFrom(first) === other.#sumFrom(first);
  }

  /** A deadline from a time to live differs a little in each reading, so the first one stands for both. */
  #deadlineOf({ keyspace, key, expiresAtMs, deadlineKind }: Place): number {
    if (expiresAtMs === undefined || deadlineKind === undefined)
      return expiresAtMs ?? Number.POSITIVE_INFINITY;
    const id = Number(xxh64(key, xxh64(utf8(`${keyspace}`))));
    const firstMs = this.#deadlines.get(id) ?? expiresAtMs;
    this.#deadlines.set(id, firstMs);
    return Math.abs(firstMs - expiresAtMs) <= CLOCK_ERROR_MS ? firstMs : expiresAtMs;
  }

  async #addValue(seed: bigint, value: TypedValue, expiresAtMs: number): Promise<void> {
    const opened = "open" in value ? value.open() : undefined;
    const parts = this.#withoutFields(seed, "open" in value ? [opened!] : value.pages(), expiresAtMs);
    const rest = opened?.type === "string" ? opened : ({ type: "parts", parts } as const);
    const fingerprint = await fingerprintOf({ value: rest, expiresAtMs: undefined }, 0, this.#checkpoint);
    if (fingerprint !== undefined) this.#include(xxh64(utf8(fingerprint), seed), expiresAtMs);
  }

  /** Adds each field of a hash on its own, because it may expire before its key. */
  async *#withoutFields(
    seed: bigint,
    parts: Iterable<RdbValue> | AsyncIterable<Collection>,
    expiresAtMs: number,
  ): AsyncGenerator<Collection, void> {
    for await (const part of parts) {
      if (part.type !== "hash") {
        yield part as Collection;
        continue;
      }
      for (const [field, bytes, deadlineMs] of part.elements) {
        const hash = xxh64(bytes, xxh64(field, seed ^ BigInt(deadlineMs ?? 0)));
        this.#include(hash, Math.min(expiresAtMs, deadlineMs ?? expiresAtMs));
        const pause = this.#checkpoint();
        if (pause !== undefined) await pause;
      }
      yield { type: "hash", elements: [] };
    }
  }

  #include(hash: bigint, deadlineMs: number): void {
    const second = this.#secondOf(deadlineMs);
    this.#sums.set(second, (this.#sums.get(second) ?? 0n) + hash);
  }

  #secondOf(ms: number): number {
    return Math.max(0, Math.min(Math.ceil((ms - this.#startMs) / 1000), SECONDS_MAX));
  }

  #sumFrom(first: number): bigint {
    return this.#sums.entries().reduce((total, [second, sum]) => (second < first ? total : total + sum), 0n);
  }
}
