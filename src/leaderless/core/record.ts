/**
 * What a replica of a leaderless keyspace stores for a key. `merge.ts` makes two replicas' records one.
 *
 * | kind | holds | concurrent writes |
 * |---|---|---|
 * | register | one value, or the fact that it was deleted | the latest one wins |
 * | siblings | the values that no later write has replaced, and which changes this replica has seen | all of them stay |
 * | counter | what each actor has added | they add up |
 *
 * A deletion is a change like others; its record stays until every replica has it (`deadFrom`).
 */
import { type Actor, type Dot, type Timestamp, timestampAt, type VersionVector } from "./version.ts";

export interface RegisterRecord extends Dot {
  readonly kind: "register";
  /** `undefined`: deleted. */
  readonly value: Uint8Array | undefined;
  /** Milliseconds since the epoch from which the value is gone; 0 for never. */
  readonly expiresAt: number;
  /** A deadline that was set after the value was written, in place of `expiresAt`. */
  readonly deadline?: Deadline | undefined;
}

/**
 * A change of a value's deadline alone. It wins or loses by itself, so it never undoes a write that it has
 * not seen.
 */
export interface Deadline extends Dot {
  readonly expiresAt: number;
}

export interface Sibling extends Dot {
  readonly value: Uint8Array;
  readonly expiresAt: number;
}

export interface SiblingsRecord {
  readonly kind: "siblings";
  /** The timestamp of the newest change, which may be a deletion. */
  readonly latest: Timestamp;
  /** Covers every change that this record reflects, including writes whose values were replaced later. */
  readonly seen: VersionVector;
  /** Ordered by timestamp and actor. */
  readonly values: readonly Sibling[];
}

export interface CounterPart {
  readonly actor: Actor;
  /** Of the actor's last increment, and the sum of all of them. */
  readonly timestamp: Timestamp;
  readonly total: bigint;
  /** The actor's last increment that a deletion has seen, and the sum up to there, which counts no more. */
  readonly removedTimestamp: Timestamp;
  readonly removedTotal: bigint;
}

export interface CounterRecord {
  readonly kind: "counter";
  readonly latest: Timestamp;
  /** Ordered by actor. */
  readonly parts: readonly CounterPart[];
}

export type LeaderlessRecord = RegisterRecord | SiblingsRecord | CounterRecord;

/** When a register's value is gone; 0 for never. */
export function expiryOf(record: RegisterRecord): number {
  return (record.deadline ?? record).expiresAt;
}

/** The timestamp of the newest change in a record. */
export function latestOf(record: LeaderlessRecord): Timestamp {
  return record.kind === "register" ? (record.deadline ?? record).timestamp : record.latest;
}

/**
 * From when on a record holds nothing that can be read, if nothing changes: a deletion since it was made, a
 * value since it expires. `undefined` if never.
 */
export function deadFrom(record: LeaderlessRecord): Timestamp | undefined {
  switch (record.kind) {
    case "register":
      return record.value === undefined ? record.timestamp : expiryTimestamp(record.deadline ?? record);
    case "siblings": {
      let from = record.latest;
      for (const sibling of record.values) {
        const expiry = expiryTimestamp(sibling);
        if (expiry === undefined) return undefined;
        if (expiry > from) from = expiry;
      }
      return from;
    }
    case "counter":
      return record.parts.every((part) => part.timestamp === part.removedTimestamp)
        ? record.latest
        : undefined;
  }
}

function expiryTimestamp({
  expiresAt,
  timestamp,
}: Dot & { readonly expiresAt: number }): Timestamp | undefined {
  return expiresAt === 0 ? undefined : (Math.max(timestamp, timestampAt(expiresAt)) as Timestamp);
}
