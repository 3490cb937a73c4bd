/**
 * Links the tables into `lost-engine` before a snapshot or a removal deletes what may be the last copy of
 * some data. Each reason has one folder, because a reason can last forever, and a new folder for each
 * snapshot would fill the disk.
 */
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { Env } from "../../env/env.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { DamagedNodes } from "./damaged-nodes.ts";
import { LOST_FOLDERS } from "./kept-files.ts";

export interface LastCopiesDependencies {
  readonly env: Pick<Env, "fs" | "log" | "clock">;
  readonly dataDirectory: string;
  readonly engine: Pick<DurableEngine, "checkpoint">;
  readonly damage: Pick<DamageRecord, "isDisputed" | "isRebuilding">;
  readonly damagedNodes: Pick<DamagedNodes, "isOlderThanSalvage">;
}

const RETRY_MS = 5000;

export class LastCopies {
  readonly #deps: LastCopiesDependencies;
  #busyUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: LastCopiesDependencies) {
    this.#deps = deps;
  }

  /** See `DamagePolicy.prepareDeletion`. */
  prepareDeletion(shards: ShardRange): boolean {
    const { damage, damagedNodes } = this.#deps;
    if (damage.isDisputed(shards) && !damage.isRebuilding("engine")) return this.#keep("disputed");
    return !damagedNodes.isOlderThanSalvage() || this.#keep("before-salvage");
  }

  /** Starts a checkpoint unless it exists, and returns whether it is durable. */
  #keep(reason: string): boolean {
    const { env, dataDirectory, engine } = this.#deps;
    const directory = `${dataDirectory}/${LOST_FOLDERS.engine}/${reason}`;
    if (env.clock.nowMs() < this.#busyUntilMs) return false;
    if (env.fs.exists(directory)) return true;
    this.#busyUntilMs = Number.POSITIVE_INFINITY;
    engine.checkpoint(directory, { mayLackTables: true }).then(
      () => {
        env.log.error("keeps files that may hold the last copy of some data", { directory });
        this.#busyUntilMs = env.clock.nowMs();
      },
      (error: unknown) => {
        env.log.warn("cannot keep the old files now, so snapshots and removals wait", { directory, error });
        this.#busyUntilMs = env.clock.nowMs() + RETRY_MS;
      },
    );
    return false;
  }
}
