/**
 * The versions of leaderless keyspaces. Each change of a key is a dot: the replica that coordinated it (its
 * actor) and the moment of that replica's hybrid clock. A replica never uses a moment twice, so a dot names
 * one change for good.
 *
 * A version vector holds one dot for each actor. Since an actor makes its dots of a key one after the other,
 * each from a state that includes those before, the newest dot of an actor stands for all older ones
 * (Preguiça et al. 2010, dotted version vectors).
 */
import { MOMENTS_PER_MS } from "../../../protocol/client/causal-clock.ts";
import { assert } from "../../lib/assert.ts";

declare const brand: unique symbol;

/**
 * A moment of a hybrid clock: milliseconds since the epoch times `MOMENTS_PER_MS`, and a counter. Safe until
 * the year 2109.
 */
export type Timestamp = number & { readonly [brand]: "Stamp" };
/**
 * A node with the data that it has, as a number of 48 bits: a node that loses its disk, or deletes its data
 * of a shard, is another actor.
 */
export type Actor = number & { readonly [brand]: "Actor" };

export const NO_TIMESTAMP = 0 as Timestamp;
const ACTOR_MAX = 2 ** 48 - 1;

export const timestampAt = (ms: number): Timestamp => (Math.floor(ms) * MOMENTS_PER_MS) as Timestamp;
export const msOf = (timestamp: Timestamp): number => Math.floor(timestamp / MOMENTS_PER_MS);

export function actor(value: number): Actor {
  assert(Number.isInteger(value) && value > 0 && value <= ACTOR_MAX, `invalid actor ${value}`);
  return value as Actor;
}

/** The actor that takes the place of `first` after `changes` losses of its data. */
export function nextActor(first: Actor, changes: number): Actor {
  return actor(((first - 1 + changes) % ACTOR_MAX) + 1);
}

/** One change of a key. */
export interface Dot {
  readonly actor: Actor;
  readonly timestamp: Timestamp;
}

/** The order in which the last writer wins: by time, then by actor, so that all replicas agree about ties. */
export function compareDots(a: Dot, b: Dot): number {
  return a.timestamp - b.timestamp || a.actor - b.actor;
}

/** The newest dot of each actor, ordered by actor; each actor once. */
export type VersionVector = readonly Dot[];

/** Whether `vector` includes the change `dot`. */
export function covers(vector: VersionVector, { actor, timestamp }: Dot): boolean {
  const found = vector.find((entry) => entry.actor === actor);
  return found !== undefined && found.timestamp >= timestamp;
}

/** The smallest vector that includes both. */
export function join(a: VersionVector, b: VersionVector): VersionVector {
  const joined: Dot[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const left = a[i];
    const right = b[j];
    if (right === undefined || (left !== undefined && left.actor < right.actor)) {
      joined.push(left!);
      i++;
    } else if (left === undefined || right.actor < left.actor) {
      joined.push(right);
      j++;
    } else {
      joined.push(left.timestamp >= right.timestamp ? left : right);
      i++;
      j++;
    }
  }
  return joined;
}
