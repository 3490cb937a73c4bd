import type { KeyspaceUsage, NodeKeyspaces } from "../../../protocol/client/keyspace-usage.ts";
import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../../protocol/ids.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import type { Clock } from "../../env/env.ts";
import { shareOf } from "../../replica/limits/group-limits.ts";
import { SECTIONS } from "../../replica/state/engine-keys.ts";
import type { GroupData } from "../../replica/state/group-data.ts";
import { damageOf, StorageError } from "../../storage/storage-error.ts";
import { type BackgroundWork, BLOCKED, type Job } from "../../time/background-work.ts";
import type { Keyspaces } from "../keyspaces.ts";

export interface KeyspaceMeterDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly background: Pick<BackgroundWork, "start">;
  readonly keyspaces: Pick<Keyspaces, "metadata" | "limits" | "redelivers" | "slotOf">;
  /** The data of the groups that this node leads. */
  readonly led: () => readonly GroupData[];
  readonly shards: () => number;
}

interface Size {
  readonly keys: number;
  readonly bytes: number;
}

const ESTIMATE_US = 50;
const REFUSING_MS = 60_000;

/**
 * Measures the keyspaces of the groups that this node leads: by counters where they exist, and otherwise by
 * the engine's estimates.
 */
export class KeyspaceMeter {
  readonly #deps: KeyspaceMeterDependencies;
  readonly #evicted = new Map<KeyspaceId | undefined, number>();
  readonly #refused = new Map<KeyspaceId | undefined, { readonly count: number; readonly atMs: number }>();
  /** By group and keyspace, with the state of the group that each describes. */
  readonly #estimates = new WeakMap<
    GroupData,
    Map<KeyspaceId | undefined, Size & { readonly state: string }>
  >();
  #isInPass = false;
  /** When the last complete pass began. */
  #estimatedAtMs: number | undefined;

  constructor(deps: KeyspaceMeterDependencies) {
    this.#deps = deps;
  }

  readonly evicted = (keyspace: KeyspaceId | undefined): void => {
    this.#evicted.set(keyspace, (this.#evicted.get(keyspace) ?? 0) + 1);
  };

  readonly refused = (keyspace: KeyspaceId | undefined): void => {
    this.#refused.set(keyspace, {
      count: (this.#refused.get(keyspace)?.count ?? 0) + 1,
      atMs: this.#deps.clock.nowMs(),
    });
  };

  status(): NodeKeyspaces {
    const led = this.#deps.led();
    // This status shows the results of the first step, and later statuses those of the others.
    if (!this.#isInPass) this.#deps.background.start(this.#pass(led), true);
    return {
      version: this.#deps.keyspaces.metadata.version,
      ...(this.#estimatedAtMs !== undefined && { ageMs: this.#deps.clock.nowMs() - this.#estimatedAtMs }),
      shards: led.reduce((sum, { shards }) => sum + widthOf(shards), 0),
      usage: this.#keyspaces().map(({ id, name }) => this.#usage(led, id, name)),
    };
  }

  #keyspaces(): readonly { readonly id: KeyspaceId | undefined; readonly name: string }[] {
    const created = this.#deps.keyspaces.metadata.live.filter(({ mode }) => mode === "raft");
    return [{ id: undefined, name: DEFAULT_KEYSPACE }, ...created];
  }

  #usage(led: readonly GroupData[], id: KeyspaceId | undefined, name: string): KeyspaceUsage {
    const limit = this.#deps.keyspaces.limits.get(id);
    const usage = { name, keys: 0, bytes: 0, isEstimate: false, peakBytes: 0, ...(limit && { limit }) };
    for (const data of led) {
      const counted = this.#counted(data, id);
      const { keys = 0, bytes = 0 } = counted ?? this.#estimates.get(data)?.get(id) ?? {};
      usage.keys += keys;
      usage.bytes += bytes;
      usage.isEstimate ||= counted === undefined;
      usage.peakBytes = Math.max(usage.peakBytes, Math.round(bytes / this.#shareOf(data, id).share));
    }
    const refused = this.#refused.get(id);
    const isRefusing = refused !== undefined && this.#deps.clock.nowMs() - refused.atMs < REFUSING_MS;
    return {
      ...usage,
      ...(this.#deps.keyspaces.redelivers(id) && { redeliver: true }),
      evictedKeys: this.#evicted.get(id) ?? 0,
      refusedWrites: refused?.count ?? 0,
      isRefusing,
    };
  }

  #shareOf(data: GroupData, id: KeyspaceId | undefined): ReturnType<typeof shareOf> {
    const { keyspaces, shards } = this.#deps;
    return shareOf(data.shards, id, {
      shards: shards(),
      slotOfKeyspace: (keyspace) => keyspaces.slotOf(keyspace),
    });
  }

  #counted(data: GroupData, id: KeyspaceId | undefined): Size | undefined {
    const size = { keys: 0, bytes: 0 };
    for (const shard of this.#shareOf(data, id).shards) {
      const counter = data.counters.find(shard, id);
      if (!counter?.isComplete) return undefined;
      size.keys += counter.keys;
      size.bytes += counter.bytes;
    }
    return size;
  }

  *#pass(led: readonly GroupData[]): Job {
    this.#isInPass = true;
    try {
      yield* this.#estimateAll(led);
    } catch (error) {
      // The node is stopping, or a request will report the damaged table.
      if (!(error instanceof StorageError) && damageOf(error) === undefined) throw error;
    }
    this.#isInPass = false;
  }

  *#estimateAll(led: readonly GroupData[]): Job {
    const startMs = this.#deps.clock.nowMs();
    for (const data of led) {
      const known = this.#estimates.get(data) ?? new Map();
      this.#estimates.set(data, known);
      for (const { id } of this.#keyspaces()) {
        const state = `${data.revision} ${data.shards.end}`;
        if (known.get(id)?.state === state || this.#counted(data, id) !== undefined) continue;
        let [keys, bytes] = [0, 0];
        for (const shard of this.#shareOf(data, id).shards) {
          const values = data.estimate(shard, id);
          keys += values.keys;
          bytes += values.bytes + data.estimate(shard, id, SECTIONS.pages).bytes;
          if (data.withChunks.size > 0) bytes += data.estimate(shard, id, SECTIONS.chunks).bytes;
          yield data.disk?.shouldYield ? BLOCKED : ESTIMATE_US;
        }
        known.set(id, { state, keys: Math.max(0, Math.round(keys)), bytes: Math.round(bytes) });
      }
    }
    this.#estimatedAtMs = startMs;
  }
}
