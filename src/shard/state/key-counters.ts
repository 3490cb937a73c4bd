import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import type { StoredEntry } from "../../storage/engine.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import { type EngineKeys, partsOf, shardOfEngineKey } from "./engine-keys.ts";
import { KeyCounter } from "./key-counter.ts";
import { positionOf } from "./positions.ts";

/** A counter makes each write look up the value that it replaces. So it is dropped after this much log time without a use. */
export const UNUSED_MS_MAX = 10 * 60_000;

interface KeptCounter {
  readonly counter: KeyCounter;
  /** The log time of the first entry after its last use. The log time of an idle group is too old to date the use itself. */
  usedAtMs: number | undefined;
}

/** The counters that a replica has at present (`docs/internals/decisions/key-counts.md`). They are neither stored nor replicated. */
export class KeyCounters {
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** By position. */
  readonly #kept = new Map<number, KeptCounter>();

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  get isEmpty(): boolean {
    return this.#kept.size === 0;
  }

  find(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter | undefined {
    return this.isEmpty ? undefined : this.#kept.get(positionOf(shard, keyspace))?.counter;
  }

  /** Starts the counter if there is none, and keeps it for `UNUSED_MS_MAX`. */
  use(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const counter = this.find(shard, keyspace) ?? new KeyCounter(shard, keyspace, this.#keys, this.#buffer);
    this.#kept.set(positionOf(shard, keyspace), { counter, usedAtMs: undefined });
    return counter;
  }

  /** Whether `beforeWrite` will look up the key. */
  covers({ shard, keyspace, key }: KeyMutation): boolean {
    return this.find(shard, keyspace)?.covers(key) === true;
  }

  /** To be called before the engine gets a new value of a key, or its deletion. */
  beforeWrite(engineKey: Uint8Array, entry: StoredEntry | undefined): void {
    const { keyspace, key } = partsOf(engineKey);
    const counter = this.find(shardOfEngineKey(engineKey), keyspace);
    if (!counter?.covers(key)) return;
    counter.change(key, this.#buffer.reader().getEntry(engineKey), -1);
    counter.change(key, entry, 1);
  }

  /** To be called for each log entry, with its time. */
  dropUnused(logMs: number): void {
    if (this.isEmpty) return;
    for (const [position, kept] of this.#kept) {
      kept.usedAtMs ??= logMs;
      if (logMs - kept.usedAtMs > UNUSED_MS_MAX) this.#kept.delete(position);
    }
  }

  /** Removes the counters of the positions that match, and gives them to `heir` if there is one. */
  remove(matches: (position: number) => boolean, heir?: KeyCounters): void {
    for (const [position, kept] of this.#kept) {
      if (!matches(position)) continue;
      this.#kept.delete(position);
      if (heir !== undefined) heir.#kept.set(position, kept);
    }
  }

  clear(): void {
    this.#kept.clear();
  }
}
