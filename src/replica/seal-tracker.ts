import { type GroupId, INDEX_ZERO, type LogIndex, logIndex, SYSTEM_GROUP } from "../../protocol/ids.ts";
import { assert } from "../lib/assert.ts";
import type { SealListener, WriteBatch } from "../storage/engine.ts";
import type { Replica } from "./replica.ts";
import { metaKey } from "./state/engine-keys.ts";

/** The last applied entry of a group, and its log time. */
interface Applied {
  readonly index: LogIndex;
  readonly timeMs: number;
}

const appliedOf = ({ appliedIndex, logTimeMs }: Replica): Applied => ({
  index: appliedIndex,
  timeMs: logTimeMs,
});

/**
 * Ties the engine's tables to the Raft log. When a memtable is sealed, the applied index of every group goes
 * into it. So data and applied index become durable together, and the log knows which entries it may drop.
 */
export class SealTracker implements SealListener {
  readonly #replicas = new Set<Replica>();
  /** The state of each attached replica that is in durable tables. */
  readonly #flushed = new Map<GroupId, Applied>();
  readonly #sealed: { readonly seal: number; readonly applied: Map<Replica, Applied> }[] = [];

  /** To be called once the replica has restored its state from the engine. */
  attach(replica: Replica): void {
    this.#replicas.add(replica);
    this.#flushed.set(replica.group, appliedOf(replica));
  }

  /** The replica is removed. */
  detach(replica: Replica): void {
    this.#replicas.delete(replica);
    this.#flushed.delete(replica.group);
  }

  /**
   * A snapshot has taken the replica back to an earlier index. A restart may need all entries after that one.
   */
  rewind(replica: Replica): void {
    const flushed = this.#flushed.get(replica.group)!;
    this.#flushed.set(replica.group, {
      ...flushed,
      index: logIndex(Math.min(flushed.index, replica.appliedIndex)),
    });
    for (const { applied } of this.#sealed) applied.delete(replica);
  }

  /** The engine's durable tables include a group's entries up to this index. */
  flushedIndex(group: GroupId): LogIndex {
    return this.#flushed.get(group)?.index ?? INDEX_ZERO;
  }

  /**
   * A log time that every replica has passed for good. Data in durable tables was applied at this time or
   * later, so a restart, which applies the later entries again, does not go back behind it.
   */
  get flushedTimeMs(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const [group, { timeMs }] of this.#flushed) {
      if (group !== SYSTEM_GROUP && timeMs < earliest) earliest = timeMs;
    }
    return earliest === Number.POSITIVE_INFINITY ? 0 : earliest;
  }

  /** What `flushedTimeMs` would be after a flush. */
  get appliedTimeMs(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const { group, logTimeMs } of this.#replicas) {
      if (group !== SYSTEM_GROUP && logTimeMs < earliest) earliest = logTimeMs;
    }
    return earliest === Number.POSITIVE_INFINITY ? 0 : earliest;
  }

  beforeSeal(seal: number, batch: WriteBatch): void {
    const applied = new Map<Replica, Applied>();
    for (const replica of this.#replicas) {
      batch.put(metaKey(replica.group), replica.metaForSeal());
      applied.set(replica, appliedOf(replica));
    }
    this.#sealed.push({ seal, applied });
  }

  flushed(seal: number): void {
    const done = this.#sealed.shift();
    assert(done?.seal === seal, `the engine flushed seal ${seal} where ${done?.seal} was next`);
    for (const [replica, applied] of done.applied) {
      // The seal may be of a removed replica, and says nothing about its successor.
      if (this.#replicas.has(replica)) this.#flushed.set(replica.group, applied);
    }
  }
}
