/** Finds the pending entries that the option CLAIM of XREADGROUP takes. */
import type { ConsumerGroup } from "../../data/stream/group.ts";
import type { StreamId } from "../../data/stream/id.ts";

export interface IdleEntry {
  readonly id: StreamId;
  readonly fields: Uint8Array;
  readonly idleMs: number;
  readonly deliveries: number;
}

/** One command adds at most this many entries to the indexes by time, or removes deleted ones from them. */
const UPKEEP_MAX = 10_000;
/** A blocked client looks for newly pending entries at most this often. */
const PAUSE_MS_MIN = 100;

/** Serves one command, for all its streams. */
export class IdleEntries {
  /** Falls with each change of an index. */
  upkeepLeft = UPKEEP_MAX;
  readonly idleMsMin: number;
  readonly #wallMs: number;

  constructor(idleMsMin: number, wallMs: number) {
    this.idleMsMin = idleMsMin;
    this.#wallMs = wallMs;
  }

  /**
   * The longest idle first. A deleted entry stays pending, as in Redis. No entry may be claimed meanwhile.
   */
  *of(group: ConsumerGroup): Generator<IdleEntry, void> {
    if (!group.byTime?.isComplete && this.upkeepLeft > 0)
      this.upkeepLeft -= Math.max(1, group.indexByTime(this.upkeepLeft));
    const { byTime, stream } = group;
    if (byTime === undefined) return;
    for (let left = byTime.countIdle(this.idleMsMin, this.#wallMs), found = 0; left > 0; left--) {
      const { id, deliveredMs } = byTime.at(found)!;
      const fields = stream.entries.get(id);
      if (fields !== undefined) {
        found++;
        const idleMs = Math.max(0, this.#wallMs - deliveredMs);
        yield { id, fields, idleMs, deliveries: group.findPending(id)!.deliveries };
      } else if (this.upkeepLeft <= 0) return;
      else {
        this.upkeepLeft--;
        byTime.delete(id, deliveredMs);
      }
    }
  }

  /** The time until an entry may be idle enough, even one that another consumer gets after this command. */
  delayOf({ byTime }: ConsumerGroup): number {
    if (!byTime?.isComplete) return 0;
    const dueMs = (byTime.at(0)?.deliveredMs ?? Number.POSITIVE_INFINITY) + this.idleMsMin;
    return Math.max(0, Math.min(dueMs - this.#wallMs, Math.max(this.idleMsMin, PAUSE_MS_MIN)));
  }
}

/** How many entries a blocked command may find. It must also return to complete the index. */
export function countIdle({ byTime }: ConsumerGroup, idleMsMin: number, wallMs: number): number {
  return byTime?.isComplete ? byTime.countIdle(idleMsMin, wallMs) : 1;
}
