import type { ShardId } from "../../../protocol/ids.ts";
import type { Completion } from "../../../protocol/log/effects.ts";
import type { SessionLimits, SessionTable } from "./sessions.ts";

/**
 * A group's memory limit for sessions, as a multiple of one shard's limit. All sessions of a group must fit
 * into the metadata of a snapshot.
 */
const SHARD_LIMITS_PER_GROUP = 3;
/** An eviction has to visit all sessions, so it frees this fraction of the limit at once. */
const EVICTED_PART = 1 / 8;

/**
 * The session tables of a group's shards. Each shard has its own table, so that a split can hand it over
 * whole.
 */
export class GroupSessions {
  readonly #first: ShardId;
  readonly #limits: SessionLimits;
  readonly #tables: SessionTable[];
  #weight = 0;

  /** `tables` has one table for each shard, starting with the shard `first`. */
  constructor(first: ShardId, tables: SessionTable[], limits: SessionLimits) {
    this.#first = first;
    this.#tables = tables;
    this.#limits = limits;
    this.#weigh();
  }

  of(shard: ShardId): SessionTable {
    return this.#tables[shard - this.#first]!;
  }

  open(shard: ShardId, timeMs: number): number {
    const table = this.of(shard);
    const before = table.weight;
    const id = table.open(timeMs);
    this.#grow(table.weight - before);
    return id;
  }

  remember({ shard, stamp, response }: Completion, timeMs: number): void {
    const table = this.of(shard);
    const before = table.weight;
    table.remember(stamp, timeMs, response);
    this.#grow(table.weight - before);
  }

  /** Removes the tables of the shards from `at` on, and returns them. */
  splitOff(at: ShardId): GroupSessions {
    const upper = this.#tables.splice(at - this.#first);
    this.#weigh();
    return new GroupSessions(at, upper, this.#limits);
  }

  dump(): unknown[] {
    return this.#tables.map((table) => table.dump());
  }

  /**
   * Replaces the session tables with `dumps`, one per shard. If the dumps were made after a split that this
   * replica has missed, they cover fewer shards. The tables of the other shards are then dropped.
   */
  restore(dumps: readonly unknown[]): void {
    this.#tables.length = dumps.length;
    for (const [offset, dump] of dumps.entries()) this.#tables[offset]!.restore(dump);
    this.#weigh();
  }

  #weigh(): void {
    this.#weight = this.#tables.reduce((sum, table) => sum + table.weight, 0);
  }

  /**
   * Adds `weight`, a measure of the sessions' memory, to the group's total. If the total exceeds the limit,
   * evicts the least recently used sessions. In a group with one shard, eviction is left to that shard's
   * table.
   */
  #grow(weight: number): void {
    this.#weight += weight;
    const limit = SHARD_LIMITS_PER_GROUP * this.#limits.responsesMax;
    if (this.#weight <= limit || this.#tables.length === 1) return;
    const sessions = this.#tables.flatMap((table) => table.list().map((session) => ({ table, ...session })));
    for (const { table, id } of sessions.sort((a, b) => a.lastUsedMs - b.lastUsedMs)) {
      if (this.#weight <= limit * (1 - EVICTED_PART)) return;
      this.#weight -= table.weight;
      table.evict(id);
      this.#weight += table.weight;
    }
  }
}
