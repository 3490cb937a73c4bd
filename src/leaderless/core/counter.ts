/**
 * Counters that converge. Each actor keeps the sum of its own increments, and only that actor changes it, so
 * the newer one of two sums includes the older one. A deletion notes how far it has seen each actor's sum;
 * increments that it has not seen count on.
 */
import type { CounterPart, CounterRecord } from "./record.ts";
import { type Actor, NO_TIMESTAMP, type Timestamp } from "./version.ts";

export const NO_COUNTER: CounterRecord = { kind: "counter", latest: NO_TIMESTAMP, parts: [] };

/** The value that a client reads; it may be beyond 64 bits, which callers check. */
export function totalOf({ parts }: CounterRecord): bigint {
  return parts.reduce((sum, part) => sum + part.total - part.removedTotal, 0n);
}

/**
 * The record after the replica `actor` has added `by`.
 *
 * An actor's sum begins at 0, and again after a deletion of all its increments. Another replica may still
 * have the earlier sum as removed, so the new part states that nothing of the new sum was removed.
 */
export function increment(
  record: CounterRecord,
  by: bigint,
  actor: Actor,
  timestamp: Timestamp,
): CounterRecord {
  const live = record.parts.find((part) => part.actor === actor && part.timestamp !== part.removedTimestamp);
  const { removedTimestamp, removedTotal, total } = live ?? {
    removedTimestamp: (timestamp - 1) as Timestamp,
    removedTotal: 0n,
    total: 0n,
  };
  const own: CounterPart = { actor, timestamp, total: total + by, removedTimestamp, removedTotal };
  const others = record.parts.filter((part) => part.actor !== actor);
  return {
    kind: "counter",
    latest: Math.max(record.latest, timestamp) as Timestamp,
    parts: [...others, own].sort((a, b) => a.actor - b.actor),
  };
}

/** The record after a deletion of all increments that it includes. */
export function deleteCounter(record: CounterRecord, timestamp: Timestamp): CounterRecord {
  return {
    kind: "counter",
    latest: Math.max(record.latest, timestamp) as Timestamp,
    parts: record.parts.map((part) => ({
      ...part,
      removedTimestamp: part.timestamp,
      removedTotal: part.total,
    })),
  };
}

export function mergeCounters(a: CounterRecord, b: CounterRecord): CounterRecord {
  const parts = new Map(a.parts.map((part) => [part.actor, part]));
  for (const part of b.parts) {
    const known = parts.get(part.actor);
    parts.set(part.actor, known === undefined ? part : mergeParts(known, part));
  }
  return {
    kind: "counter",
    latest: Math.max(a.latest, b.latest) as Timestamp,
    parts: [...parts.values()].sort((x, y) => x.actor - y.actor),
  };
}

function mergeParts(a: CounterPart, b: CounterPart): CounterPart {
  const newest = a.timestamp >= b.timestamp ? a : b;
  const removed = a.removedTimestamp >= b.removedTimestamp ? a : b;
  return {
    actor: a.actor,
    timestamp: newest.timestamp,
    total: newest.total,
    removedTimestamp: removed.removedTimestamp,
    removedTotal: removed.removedTotal,
  };
}
