/**
 * What a repair asks a node about its own records of a shard. Works in the background, since a shard may have
 * millions of records.
 */

import type { ShardId } from "../../protocol/ids.ts";
import type { Clock } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { type BackgroundWork, BLOCKED, type Job } from "../time/background-work.ts";
import { type HashTree, nodeAt } from "./core/hash-tree.ts";
import { deadFromEncoded, hashOfRecord } from "./core/record-format.ts";
import { msOf, NO_TIMESTAMP, type Timestamp } from "./core/version.ts";
import {
  ALL_DEAD,
  deadBefore,
  endOfDead,
  placeOfDead,
  placeOfRecord,
  repairKey,
  timestampOfDead,
} from "./keys.ts";
import type { RecordStore } from "./record-store.ts";
import type { KeyHash } from "./replica-messages.ts";
import { hashOfKey, RECORD_US } from "./shard-trees.ts";

const SEEK_US = 10;
const TREE_RETRY_MS = 20;

/** How far a shard was repaired, and how far deletions were forgotten. */
export interface RepairMarks {
  readonly through: Timestamp;
  readonly forgotten: Timestamp;
}

/**
 * `saved`: the `through` on disk, which may be behind. After a restart, deletions are then kept for longer.
 */
interface SavedMarks extends RepairMarks {
  readonly saved: Timestamp;
}

/** How far it may be behind: shards in which nothing changes should not write to the disk all the time. */
const SAVE_AFTER_MS = 600_000;

export class ShardSurvey {
  readonly #clock: Clock;
  readonly #background: BackgroundWork;
  readonly #engine: Engine;
  readonly #store: RecordStore;
  readonly #marks = new Map<ShardId, SavedMarks>();

  constructor(clock: Clock, background: BackgroundWork, engine: Engine, store: RecordStore) {
    this.#clock = clock;
    this.#background = background;
    this.#engine = engine;
    this.#store = store;
  }

  /** The hash tree of a shard, once it is built. */
  async treeOf(shard: ShardId): Promise<HashTree> {
    for (;;) {
      const tree = this.#store.treeOf(shard);
      if (tree !== undefined) return tree;
      await new Promise<void>((resolve) => this.#clock.timer(TREE_RETRY_MS, resolve));
    }
  }

  /** The keys whose records lie below these nodes of one level of the hash tree. */
  async keysOf(shard: ShardId, level: number, nodes: ReadonlySet<number>): Promise<KeyHash[]> {
    // The engine does not show records that are on their way to the disk, and a repair must not miss any.
    await this.#store.settled();
    for (;;) {
      try {
        return await this.#background.resultOf(this.#listKeys(shard, level, nodes));
      } catch (error) {
        this.#store.rows.failed(shard, error);
      }
    }
  }

  *#listKeys(shard: ShardId, level: number, nodes: ReadonlySet<number>): Job<KeyHash[]> {
    const keys: KeyHash[] = [];
    using records = this.#store.rows.open(shard);
    while (records.next()) {
      if (nodes.has(nodeAt(level, hashOfKey(records.key))) && records.value !== undefined) {
        const { key, keyspace } = placeOfRecord(records.key);
        keys.push({ keyspace, key, hash: hashOfRecord(records.value) });
      }
      yield records.shouldYield ? BLOCKED : RECORD_US;
    }
    return keys;
  }

  marksOf(shard: ShardId): SavedMarks {
    const known = this.#marks.get(shard);
    if (known !== undefined) return known;
    // Without its marks, a replica only keeps its deletions for longer.
    const bytes = unlessDamaged(() => this.#engine.getSync(repairKey(shard)));
    const numbers = bytes === undefined ? undefined : new DataView(bytes.buffer, bytes.byteOffset);
    const through = (numbers?.getFloat64(0) ?? NO_TIMESTAMP) as Timestamp;
    const forgotten = (numbers?.getFloat64(8) ?? NO_TIMESTAMP) as Timestamp;
    const marks: SavedMarks = { through, forgotten, saved: through };
    this.#marks.set(shard, marks);
    return marks;
  }

  /** The shard's data is being deleted. */
  cleared(shard: ShardId): void {
    this.#marks.delete(shard);
  }

  /** Notes how far all replicas have everything. */
  repaired(shard: ShardId, through: Timestamp): void {
    const { forgotten, saved, through: known } = this.marksOf(shard);
    if (through <= known) return;
    if (msOf(through) - msOf(saved) < SAVE_AFTER_MS) this.#marks.set(shard, { through, forgotten, saved });
    else this.#mark(shard, { through, forgotten });
  }

  /**
   * The shards in which something was deleted or has expired before the timestamp that `timestampOf` tells.
   */
  shardsToForget(timestampOf: (shard: ShardId) => Timestamp): Promise<ReadonlySet<ShardId>> {
    return this.#background.resultOf(this.#findShardsToForget(timestampOf));
  }

  *#findShardsToForget(timestampOf: (shard: ShardId) => Timestamp): Job<ReadonlySet<ShardId>> {
    const found = new Set<ShardId>();
    const skipsDamage = this.#store.isDamaged;
    using dead = this.#engine.iterate({ prefix: ALL_DEAD, keysOnly: true, skipsDamage });
    while (dead.next()) {
      const { shard } = placeOfDead(dead.key);
      if (timestampOfDead(dead.key) < timestampOf(shard)) found.add(shard);
      dead.seek(endOfDead(shard));
      yield dead.shouldYield ? BLOCKED : SEEK_US;
    }
    return found;
  }

  /** Removes what was deleted or has expired before `timestamp`. All replicas have these deletions. */
  forget(shard: ShardId, timestamp: Timestamp): Promise<void> {
    return this.#background.resultOf(this.#forget(shard, timestamp));
  }

  *#forget(shard: ShardId, timestamp: Timestamp): Job {
    const marks = this.marksOf(shard);
    if (timestamp <= marks.forgotten) return;
    const skipsDamage = this.#store.isDamaged;
    using dead = this.#engine.iterate({ ...deadBefore(shard, timestamp), keysOnly: true, skipsDamage });
    // The next call continues behind the damage.
    while (unlessDamaged(() => dead.next())) {
      const entry = dead.key.slice();
      const place = placeOfDead(entry);
      // The next time: what is on its way to the disk would outlive this.
      if (this.#store.isPending(place)) continue;
      const record = this.#store.newest(place);
      const deadFrom = record ? deadFromEncoded(record) : undefined;
      // The key may have been written again since; then only the old entry goes.
      if (deadFrom !== undefined && deadFrom < timestamp) this.#store.forget(place, record!, entry);
      else this.#store.batch.delete(entry);
      yield dead.shouldYield ? BLOCKED : RECORD_US;
    }
    this.#mark(shard, {
      through: timestamp > marks.through ? timestamp : marks.through,
      forgotten: timestamp,
    });
  }

  #mark(shard: ShardId, marks: RepairMarks): void {
    const { forgotten, through } = marks;
    this.#marks.set(shard, { ...marks, saved: through });
    const bytes = new Uint8Array(16);
    const numbers = new DataView(bytes.buffer);
    numbers.setFloat64(0, through);
    numbers.setFloat64(8, forgotten);
    this.#store.batch.put(repairKey(shard), bytes);
  }
}
