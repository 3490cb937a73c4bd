/**
 * Merges what several replicas report about the same groups into one stream. All replicas give a change the
 * same revision, and a child group continues the revisions of its parent. So one cursor for each shard
 * removes the copies, and reveals a gap.
 */
import type { KeyspaceId } from "../../../../protocol/ids.ts";
import type { Clock } from "../../../env/env.ts";
import type { NamedEvent, Segment } from "./segments.ts";

export interface MergerDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  /** See `KeyStore.nameOf`. */
  readonly databaseOf: (keyspace: KeyspaceId | undefined) => string | undefined;
  readonly deliver: (events: readonly NamedEvent[]) => void;
  /** Events are lost. */
  readonly missed: () => void;
}

interface Received {
  readonly segment: Segment;
  readonly atMs: number;
}

/**
 * A segment waits this long for another replica to fill the gap before it, or for the name of a new keyspace.
 */
export const GAP_WAIT_MS = 1_000;
/**
 * The stream is not current once no leader has confirmed a shard for this long. An election takes less time.
 */
export const UNCONFIRMED_MS = 3_000;

export class EventMerger {
  /** Until this is set, segments only move the cursors. */
  isStarted = false;
  readonly #deps: MergerDependencies;
  /** By shard: the events up to this revision are delivered. */
  readonly #cursors: Float64Array;
  /** By shard: all events that were committed before this time are delivered. */
  readonly #confirmedMs: Float64Array;
  /** By shard: when the cursor last moved. */
  readonly #movedMs: Float64Array;
  /** By source: the segments that cannot be delivered yet. */
  readonly #waiting = new Map<string, Received[]>();

  constructor(shards: number, deps: MergerDependencies) {
    this.#deps = deps;
    this.#cursors = new Float64Array(shards);
    this.#movedMs = new Float64Array(shards);
    this.#confirmedMs = new Float64Array(shards).fill(Number.NEGATIVE_INFINITY);
  }

  get isCurrent(): boolean {
    const oldestMs = this.#deps.clock.nowMs() - UNCONFIRMED_MS;
    return this.#confirmedMs.every((atMs) => atMs >= oldestMs);
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  add(source: string, segments: readonly Segment[]): void {
    const atMs = this.#deps.clock.nowMs();
    const queue = this.#waiting.get(source) ?? [];
    for (const segment of segments) queue.push({ segment, atMs });
    this.#waiting.set(source, queue);
    this.advance();
  }

  /** Delivers what is ready, and what has waited too long. */
  advance(): void {
    const events: NamedEvent[] = [];
    const overdueMs = this.#deps.clock.nowMs() - GAP_WAIT_MS;
    let hasGap = false;
    for (;;) {
      if (this.#takeReady(events)) continue;
      const queue = this.#earliestQueue();
      if (queue === undefined || queue[0]!.atMs > overdueMs) break;
      hasGap = true;
      this.#take(queue.shift()!, events);
    }
    if (hasGap) this.#deps.missed();
    if (events.length > 0) this.#deps.deliver(events);
  }

  /** Returns whether it took a segment. */
  #takeReady(events: NamedEvent[]): boolean {
    let hasTaken = false;
    for (const [source, queue] of this.#waiting) {
      let count = 0;
      while (count < queue.length && this.#isReady(queue[count]!.segment))
        this.#take(queue[count++]!, events);
      hasTaken ||= count > 0;
      if (count === queue.length) this.#waiting.delete(source);
      else if (count > 0) queue.splice(0, count);
    }
    return hasTaken;
  }

  #earliestQueue(): Received[] | undefined {
    let earliest: Received[] | undefined;
    for (const queue of this.#waiting.values())
      if (earliest === undefined || queue[0]!.atMs < earliest[0]!.atMs) earliest = queue;
    return earliest;
  }

  #isReady({ shards, from, events }: Segment): boolean {
    if (!this.isStarted) return true;
    for (let shard: number = shards.first; shard < shards.end; shard++)
      if (this.#cursors[shard]! < from) return false;
    return events.every(({ keyspace }) => this.#deps.databaseOf(keyspace) !== undefined);
  }

  #take({ segment, atMs }: Received, events: NamedEvent[]): void {
    const { shards, to, ageMs } = segment;
    const cursors = this.#cursors;
    for (const { shard, revision, keyspace, key, name } of this.isStarted ? segment.events : []) {
      if (revision !== 0 && revision <= cursors[shard]!) continue;
      const database = this.#deps.databaseOf(keyspace);
      if (database) events.push({ database, key, name, revision, shard });
    }
    const confirmedMs = atMs - ageMs;
    const oldestMs = atMs - UNCONFIRMED_MS;
    for (let shard: number = shards.first; shard < shards.end; shard++) {
      // After `flotilla recover`, the new leader may lack the latest revisions, and uses their numbers again.
      const resumes =
        confirmedMs >= oldestMs && Math.max(this.#confirmedMs[shard]!, this.#movedMs[shard]!) < oldestMs;
      if (resumes || to > cursors[shard]!) {
        cursors[shard] = to;
        this.#movedMs[shard] = atMs;
      }
      if (confirmedMs > this.#confirmedMs[shard]!) this.#confirmedMs[shard] = confirmedMs;
    }
  }
}
