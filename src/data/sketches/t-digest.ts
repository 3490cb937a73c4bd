/**
 * A t-digest as it is stored. Its array has the compressed centroids, and then the values that were added
 * since. An addition only appends, until the array is full. A read compresses a copy.
 *
 *     header   = the fields of `DigestState`, as f64
 *     centroid = f64 mean, f64 weight
 */
import { Collection } from "../collection.ts";
import type { Transaction } from "../transaction.ts";
import { type Centroid, compress, Distribution, weightOf } from "./centroids.ts";
import { bytesOfDoubles, doublesOf, Sketch } from "./sketch.ts";

/** All centroids fit into one value. */
export const COMPRESSION_MAX = 50_000;
export const CENTROID_BYTES = 16;
/** Weights stay exact. */
export const WEIGHT_MAX = Number.MAX_SAFE_INTEGER;

const FIELDS = [
  "compression",
  "min",
  "max",
  "compressions",
  "merged",
  "mergedWeight",
  "unmerged",
  "unmergedWeight",
] as const;
export type DigestState = Record<(typeof FIELDS)[number], number>;

export class TDigest extends Sketch {
  readonly state = {} as DigestState;
  /** The values that follow the stored ones. */
  #added: Centroid[] = [];

  private constructor(collection: Collection, values: ArrayLike<number>) {
    super(collection);
    for (const [at, field] of FIELDS.entries()) this.state[field] = values[at] ?? 0;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): TDigest | undefined {
    const collection = Collection.open(transaction, key, "tdigest");
    return collection && new TDigest(collection, doublesOf(collection.state));
  }

  static create(transaction: Transaction, key: Uint8Array, compression: number, deadline = 0): TDigest {
    const collection = Collection.create(transaction, key, "tdigest", deadline);
    return new TDigest(collection, [compression, Number.MAX_VALUE, -Number.MAX_VALUE]);
  }

  header(): Uint8Array {
    return bytesOfDoubles(FIELDS.map((field) => this.state[field]));
  }

  get weight(): number {
    return this.state.mergedWeight + this.state.unmergedWeight;
  }

  get deadline(): number {
    return this.collection.deadline;
  }

  /** The total weight must stay within `WEIGHT_MAX`. */
  add(centroids: Iterable<Centroid>): void {
    const { state } = this;
    for (const centroid of centroids) {
      this.collection.work.chargeBytes();
      if (state.merged + state.unmerged >= capacityOf(state.compression) - 1) this.compress();
      this.#added.push(centroid);
      state.unmerged++;
      state.unmergedWeight += centroid.weight;
      this.widen(centroid.mean, centroid.mean);
    }
    const stored = state.merged + state.unmerged - this.#added.length;
    this.bits.write(CENTROID_BYTES * stored, encodeCentroids(this.#added));
    this.#added = [];
  }

  widen(min: number, max: number): void {
    this.state.min = Math.min(this.state.min, min);
    this.state.max = Math.max(this.state.max, max);
  }

  compress(): void {
    if (this.state.unmerged === 0) return;
    this.replace(this.distribution().centroids);
    this.state.compressions++;
  }

  /** The centroids must be compressed. */
  replace(centroids: readonly Centroid[]): void {
    this.bits.write(0, encodeCentroids(centroids));
    this.#added = [];
    const mergedWeight = weightOf(centroids);
    Object.assign(this.state, { merged: centroids.length, mergedWeight, unmerged: 0, unmergedWeight: 0 });
  }

  distribution(): Distribution {
    const { compression, min, max, merged, unmerged } = this.state;
    const bytes = CENTROID_BYTES * (merged + unmerged - this.#added.length);
    this.collection.work.chargeBytes(bytes);
    const centroids = decodeCentroids(this.bits.read(0, bytes)).concat(this.#added);
    return new Distribution(unmerged === 0 ? centroids : compress(centroids, compression), min, max);
  }
}

/** The length of the array, as in Redis. */
export function capacityOf(compression: number): number {
  return 6 * compression + 10;
}

export function encodeCentroids(centroids: readonly Centroid[]): Uint8Array {
  const numbers = new Float64Array(2 * centroids.length);
  for (const [at, { mean, weight }] of centroids.entries()) {
    numbers[2 * at] = mean;
    numbers[2 * at + 1] = weight;
  }
  return new Uint8Array(numbers.buffer);
}

export function decodeCentroids(bytes: Uint8Array): Centroid[] {
  const numbers = doublesOf(bytes);
  const centroids: Centroid[] = [];
  for (let at = 0; at + 1 < numbers.length; at += 2)
    centroids.push({ mean: numbers[at]!, weight: numbers[at + 1]! });
  return centroids;
}
