import type { ShardId } from "../../protocol/ids.ts";
import type { Engine } from "../storage/engine.ts";
import { damageOf } from "../storage/storage-error.ts";
import { recordsOfShard } from "./keys.ts";
import { ReadableRows, type Rows } from "./readable-rows.ts";

/**
 * Scans whole shards for anti-entropy. Once a scan has met damage, later scans of that shard return its
 * readable records, and the replica must not pass for a complete one.
 */
export class ShardRows {
  readonly #engine: Engine;
  readonly #isEngineDamaged: () => boolean;
  readonly #damaged = new Set<ShardId>();

  constructor(engine: Engine, isEngineDamaged: () => boolean) {
    this.#engine = engine;
    this.#isEngineDamaged = isEngineDamaged;
  }

  isDamaged(shard: ShardId): boolean {
    return this.#damaged.has(shard);
  }

  open(shard: ShardId): Rows {
    const span = recordsOfShard(shard);
    return this.isDamaged(shard) ? new ReadableRows(this.#engine, span) : this.#engine.iterate(span);
  }

  /** Handles the error of a scan, which the caller then repeats. Throws the error unless it is damage. */
  failed(shard: ShardId, error: unknown): void {
    if (damageOf(error) === undefined) throw error;
    // A compaction may have replaced the damaged table during the scan. No rebuild would end the mark then.
    if (this.#isEngineDamaged()) this.#damaged.add(shard);
  }
}
