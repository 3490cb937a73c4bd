import type { SizeLimit } from "../../../protocol/client/keyspaces.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isLockKey } from "../../../protocol/lock-keys.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { bytesReadOf, lengthOf } from "../../data/value-parts.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import type { EngineIterator, StoredEntry } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import { parseExpiryRow, prefixBytesOf, SECTIONS, type Section } from "../state/engine-keys.ts";
import type { GroupData } from "../state/group-data.ts";
import { hasImportMark } from "../state/import-mark.ts";
import { BYTES_PER_ENTRY, type CountBudget, type KeyCounter, spend } from "../state/key-counter.ts";
import { LargeKeys, type ShardKey } from "./large-keys.ts";

/** A group's part of a keyspace with a size limit. `bytes` is its budget. */
export interface KeyspacePart extends SizeLimit {
  readonly keyspace: KeyspaceId | undefined;
  readonly shards: readonly ShardId[];
}

export interface Victim extends ShardKey {
  readonly bytes: number;
  /** The revision of its last read or write when it was sampled. A key that was used since is spared. */
  readonly lastUse: number;
}

/**
 * One of this many sampled keys is evicted. More samples hardly raise the hit ratio, and take most of the
 * time of an eviction.
 */
const SAMPLES_PER_VICTIM = 3;
/**
 * A run reads neighboring keys, because a seek costs as much as dozens of them. Neighbors often have one age,
 * so a choice needs many runs.
 */
const RUNS_PER_CHOICE = 16;
/** If fewer runs of a choice have met a collection with pages, runs from landmarks make up the difference. */
const LANDMARK_RUNS = 8;
/** A run from a landmark ends after this many keys in a row without pages. */
const UNPAGED_KEYS_MAX = 8;
const RUN_ENTRIES_MIN = 32;
const RUN_ENTRIES_MAX = 256;
/** A run has this share of the keys, within those bounds. */
const RUN_SHARE = 1 / 256;
const SLICE_ENTRIES = 1024;
const DELETED_KEYS_MAX = 1024;
const VICTIM_KEY_BYTES_MAX = 512 * 1024;

/**
 * Finds the keys of a keyspace that were used least recently, from samples. A pool keeps the oldest keys of
 * earlier samples.
 *
 * Random runs may find nothing: they may begin among deleted keys, or few keys may have an expiry time. So
 * the first run of each choice continues a sweep over all keys, or over the expiry index. Only that sweep can
 * show that no key is left to evict.
 *
 * Random runs also seldom meet collections with pages, so further runs begin at such keys (`large-keys.ts`).
 */
export class Victims {
  readonly #data: GroupData;
  readonly #part: KeyspacePart;
  readonly #random: Random;
  readonly #largeKeys: LargeKeys;
  /** By shard and key. */
  #pool = new Map<string, Victim>();
  /** While the pool is full, the last use of its newest key. A key that was written later cannot enter it. */
  #newestUse = Number.POSITIVE_INFINITY;
  #runs = 0;
  /** How many of the sweep's and the random runs have met a collection with pages since the last choice. */
  #pagedRuns = 0;
  /** The keys that the runs have offered since the last choice. */
  #sampled = 0;
  /** The sweep's shard, as an index, and its last engine key there. */
  #sweptShard = 0;
  #sweptKey: Uint8Array | undefined;
  /** The shards that the sweep has ended since a run last found a key. */
  #emptyShards = 0;

  constructor(data: GroupData, part: KeyspacePart, random: Random) {
    this.#data = data;
    this.#part = part;
    this.#random = random;
    this.#largeKeys = new LargeKeys(part.bytes);
  }

  /** Whether there is no key that may be evicted. */
  get isExhausted(): boolean {
    return this.#emptyShards > this.#part.shards.length;
  }

  /** Forgets that no key was left. */
  searchAgain(): void {
    this.#emptyShards = 0;
  }

  /** The leader has executed a write. */
  written(mutations: readonly Mutation[], revision: number): void {
    this.#largeKeys.written(mutations, revision);
  }

  /** The keys of at least `bytes` that recent writes have left. Evicting other keys cannot make them fit. */
  oversized(bytes: number): readonly Victim[] {
    const data = this.#data;
    const victims: Victim[] = [];
    this.#largeKeys.suspects = this.#largeKeys.suspects.filter(({ shard, key, revision }) => {
      const entry = hasImportMark(data, shard) ? undefined : data.get(shard, this.#part.keyspace, key);
      const victim = entry && this.#victimOf(shard, key, entry);
      if (victim === undefined || victim.bytes < bytes) return revision > data.revision;
      victims.push(victim);
      return true;
    });
    return victims;
  }

  /**
   * Does a short slice of sampling. Once there are enough samples, returns the keys to evict, which free at
   * most `bytes` and one key more. `undefined`: call it again. `counters`: of the keyspace's shards.
   */
  choose(counters: readonly KeyCounter[], bytes: number): readonly Victim[] | undefined {
    const keys = counters.map((counter) => this.#evictableIn(counter));
    const total = keys.reduce((sum, count) => sum + count, 0);
    const entries = Math.min(RUN_ENTRIES_MAX, Math.max(RUN_ENTRIES_MIN, total * RUN_SHARE));
    if (!this.#data.prepareScan(SLICE_ENTRIES)) return undefined;
    for (let spent = 0; this.#runs < RUNS_PER_CHOICE + this.#landmarkRuns; spent += entries) {
      if (spent >= SLICE_ENTRIES || (spent > 0 && this.#data.disk?.shouldYield)) return undefined;
      if (this.#runs++ === 0) this.#sweep(counters, { entries });
      else if (this.#runs > RUNS_PER_CHOICE) unlessDamaged(() => this.#sampleCollections({ entries }));
      else if (total > 0)
        this.#sample(this.#part.shards[drawn(keys, this.#random.float() * total)]!, { entries });
    }
    const victims = this.#takeOldest(
      Math.ceil(this.#sampled / SAMPLES_PER_VICTIM),
      bytes,
      RUNS_PER_CHOICE * entries,
    );
    [this.#runs, this.#pagedRuns, this.#sampled] = [0, 0, 0];
    return victims.length > 0 || this.isExhausted ? victims : undefined;
  }

  get #landmarkRuns(): number {
    return Math.max(0, Math.min(LANDMARK_RUNS - this.#pagedRuns, this.#largeKeys.landmarks.length));
  }

  #evictableIn({ keys, expiring }: KeyCounter): number {
    return this.#part.whenFull === "evict" ? keys : expiring;
  }

  #sample(shard: ShardId, budget: CountBudget): void {
    const start = this.#data.placeByBytes(shard, this.#part.keyspace, this.#random);
    unlessDamaged(() => this.#run(shard, SECTIONS.values, start, budget));
  }

  /**
   * Continues from a random landmark. These samples do not raise the number of victims, because they might
   * all be of collections that are in use.
   */
  #sampleCollections(budget: CountBudget): void {
    const { landmarks } = this.#largeKeys;
    const index = this.#random.below(landmarks.length);
    const landmark = landmarks[index]!;
    const { shard, key, next } = landmark;
    let [pagedKeys, unpagedKeys] = [0, 0];
    landmark.next = key;
    if (hasImportMark(this.#data, shard)) return;
    using row = this.#data.iterate(shard, this.#part.keyspace, next, undefined, 0, DELETED_KEYS_MAX);
    while (unpagedKeys < UNPAGED_KEYS_MAX && row.next()) {
      if (!spend(budget, row) && pagedKeys > 0) {
        landmark.next = this.#keyOf(row);
        return;
      }
      if (pageBytesIn(row) === 0) unpagedKeys++;
      else {
        [pagedKeys, unpagedKeys] = [pagedKeys + 1, 0];
        if (row.revision <= this.#newestUse) this.#offer(shard, this.#keyOf(row), row);
      }
    }
    if (pagedKeys === 0 && next === key) landmarks.splice(index, 1);
  }

  #sweep(counters: readonly KeyCounter[], budget: CountBudget): void {
    const { shards, whenFull } = this.#part;
    const section = whenFull === "evict" ? SECTIONS.values : SECTIONS.expiry;
    for (let ended = 0; ended <= shards.length && budget.entries > 0; ended++) {
      const counter = counters[this.#sweptShard]!;
      if (this.#evictableIn(counter) > 0 || !counter.isComplete) {
        // A damaged block ends the sweep of its shard.
        const run = (): boolean =>
          this.#run(shards[this.#sweptShard]!, section, this.#sweptKey, budget, true);
        if (unlessDamaged(run) === false) return;
      }
      this.#sweptShard = (this.#sweptShard + 1) % shards.length;
      this.#sweptKey = undefined;
      this.#emptyShards++;
    }
  }

  /** Offers the keys after the engine key `after`. Returns whether it has reached the end of the shard. */
  #run(
    shard: ShardId,
    section: Section,
    after: Uint8Array | undefined,
    budget: CountBudget,
    isSweep = false,
  ): boolean {
    const { keyspace } = this.#part;
    budget.entries--;
    // The later commands of an import need the keys that it has written.
    if (hasImportMark(this.#data, shard)) return true;
    using row = this.#data.iterateSection(shard, keyspace, section, after, DELETED_KEYS_MAX);
    let firstPaged: Uint8Array | undefined;
    let pageBytes = 0;
    let continues = true;
    while (continues && row.next()) {
      pageBytes += pageBytesIn(row);
      if (pageBytes > 0) firstPaged ??= this.#keyOf(row);
      if (row.revision > this.#newestUse || this.#offerRow(shard, section, row, budget)) this.#found();
      continues = spend(budget, row);
    }
    if (firstPaged !== undefined) {
      this.#pagedRuns++;
      this.#largeKeys.met(shard, firstPaged, pageBytes);
    }
    const isAtEnd = continues && !row.isInterrupted;
    if (isSweep && !isAtEnd) this.#sweptKey = row.key.slice();
    return isAtEnd;
  }

  #offerRow(shard: ShardId, section: Section, row: EngineIterator, budget: CountBudget): boolean {
    if (section === SECTIONS.values) return this.#offer(shard, this.#keyOf(row), row);
    const { keyspace } = this.#part;
    const key = new Uint8Array(parseExpiryRow(row.key, keyspace).key);
    const entry = this.#data.get(shard, keyspace, key)!;
    budget.entries -= bytesReadOf(entry, false) / BYTES_PER_ENTRY;
    return this.#offer(shard, key, entry);
  }

  /** Adds the key to the pool. Returns `false` if it may not be evicted. */
  #offer(shard: ShardId, key: Uint8Array, entry: StoredEntry): boolean {
    const victim = this.#victimOf(shard, key, entry);
    if (victim !== undefined) this.#pool.set(`${shard} ${nameOfBytes(key)}`, victim);
    return victim !== undefined;
  }

  #victimOf(shard: ShardId, key: Uint8Array, entry: StoredEntry): Victim | undefined {
    const { keyspace, whenFull } = this.#part;
    // All keys of a lock are strings with an expiry time.
    const isSpared =
      entry.expiresAt === 0 ? whenFull === "evict-expiring" : !entry.isCollection && isLockKey(key);
    if (isSpared) return undefined;
    const lastUse = this.#data.lastUse(shard, keyspace, key, entry.revision);
    return { shard, key, bytes: key.length + storedBytesOf(entry), lastUse };
  }

  #keyOf(row: EngineIterator): Uint8Array {
    return row.keyBytes.slice(row.keyStart + prefixBytesOf(this.#part.keyspace), row.keyEnd);
  }

  #found(): void {
    this.#sampled++;
    this.#emptyShards = 0;
  }

  /** Takes at most `count` keys from the pool, and leaves enough for one choice from `samples` keys. */
  #takeOldest(count: number, bytes: number, samples: number): readonly Victim[] {
    const oldest = [...this.#pool].sort(([, a], [, b]) => a.lastUse - b.lastUse);
    const victims: Victim[] = [];
    let [freedBytes, keyBytes] = [0, 0];
    for (const [, victim] of oldest) {
      if (victims.length >= count || freedBytes >= bytes || keyBytes >= VICTIM_KEY_BYTES_MAX) break;
      victims.push(victim);
      freedBytes += victim.bytes;
      keyBytes += victim.key.length;
    }
    const end = victims.length + Math.floor(samples / SAMPLES_PER_VICTIM);
    this.#pool = new Map(oldest.slice(victims.length, end));
    this.#newestUse = oldest[end - 1]?.[1].lastUse ?? Number.POSITIVE_INFINITY;
    return victims;
  }
}

function pageBytesIn(row: EngineIterator): number {
  return row.isCollection ? storedBytesOf(row) - lengthOf(row) : 0;
}

/** The index at which the sum of the weights exceeds `point`. */
function drawn(weights: readonly number[], point: number): number {
  let index = 0;
  for (let sum = weights[0]!; sum <= point && index < weights.length - 1; ) sum += weights[++index]!;
  return index;
}
