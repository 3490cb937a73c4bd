/**
 * The mathematics of a t-digest (Dunning and Ertl, 2019). A centroid stands for `weight` neighboring values
 * by their mean. Centroids near both ends stay small, so that extreme quantiles are the most accurate.
 */

export interface Centroid {
  readonly mean: number;
  readonly weight: number;
}

/** Sorts the centroids, and joins neighbors as far as their place in the distribution allows. */
export function compress(centroids: readonly Centroid[], compression: number): Centroid[] {
  const total = weightOf(centroids);
  const scale = compression / (2 * Math.PI * total * Math.log(total));
  const roomAt = (rank: number): number => (rank / total) * (1 - rank / total);
  const joined: Centroid[] = [];
  let before = 0;
  for (const next of centroids.toSorted((a, b) => a.mean - b.mean)) {
    const last = joined.at(-1);
    const weight = (last?.weight ?? 0) + next.weight;
    if (last !== undefined && weight * scale <= Math.min(roomAt(before), roomAt(before + weight))) {
      const shift = ((next.mean - last.mean) * next.weight) / weight;
      const mean = Number.isFinite(shift)
        ? last.mean + shift
        : between(last.mean, next.mean, next.weight / weight);
      joined[joined.length - 1] = { mean, weight };
    } else {
      before += last?.weight ?? 0;
      joined.push(next);
    }
  }
  return joined;
}

export function weightOf(centroids: readonly Centroid[]): number {
  return centroids.reduce((sum, { weight }) => sum + weight, 0);
}

/** Does not overflow, even if the two values are further apart than the largest number. */
function between(low: number, high: number, share: number): number {
  return Math.max(low, Math.min(high, low * (1 - share) + high * share));
}

/**
 * Answers questions about compressed centroids. Half of a centroid's weight lies on either side of its mean,
 * and ranks between two means are interpolated. A centroid of weight 1 is an exact value, and so are `min`
 * and `max`.
 */
export class Distribution {
  readonly centroids: readonly Centroid[];
  readonly min: number;
  readonly max: number;
  readonly total: number;
  /** For each centroid, the rank of its mean. */
  readonly #middles: readonly number[];

  constructor(centroids: readonly Centroid[], min: number, max: number) {
    this.centroids = centroids;
    this.min = min;
    this.max = max;
    let total = 0;
    this.#middles = centroids.map(({ weight }) => {
      total += weight;
      return total - weight / 2;
    });
    this.total = total;
  }

  /** The share of the values below `value`, where equal ones count half. */
  shareBelow(value: number): number {
    const { centroids, min, max, total } = this;
    if (total === 0) return Number.NaN;
    if (value < min || value > max) return value < min ? 0 : 1;
    if (centroids.length === 1) return 0.5;
    const [first, last] = [centroids[0]!, centroids.at(-1)!];
    const tail = ({ mean, weight }: Centroid, end: number): number =>
      (value === end ? 0.5 : 1 + ((value - end) / (mean - end)) * (weight / 2 - 1)) / total;
    if (value < first.mean) return tail(first, min);
    if (value > last.mean) return 1 - tail(last, max);
    const at = this.#firstWhere((index) => centroids[index]!.mean >= value);
    const right = centroids[at]!;
    if (right.mean === value) {
      const end = this.#firstWhere((index) => centroids[index]!.mean > value) - 1;
      const [from, to] = [
        this.#middles[at]! - right.weight / 2,
        this.#middles[end]! + centroids[end]!.weight / 2,
      ];
      return (from + (to - from) / 2) / total;
    }
    const [from, to] = this.#gapBefore(at);
    const { mean } = centroids[at - 1]!;
    return (from + (from === to ? 0 : ((to - from) * (value - mean)) / (right.mean - mean))) / total;
  }

  /** `share` lies between 0 and 1. */
  quantile(share: number): number {
    const { centroids, min, max, total } = this;
    if (centroids.length < 2) return centroids[0]?.mean ?? Number.NaN;
    const rank = share * total;
    if (rank < 1 || rank > total - 1) return rank < 1 ? min : max;
    const [first, last] = [centroids[0]!, centroids.at(-1)!];
    if (rank < first.weight / 2) return between(min, first.mean, (rank - 1) / (first.weight / 2 - 1));
    if (total - rank <= last.weight / 2)
      return last.weight <= 2 ? max : between(last.mean, max, 1 - (total - rank - 1) / (last.weight / 2 - 1));
    const at = this.#firstWhere((index) => this.#middles[index]! > rank);
    const [left, right] = [centroids[at - 1]!.mean, centroids[at]!.mean];
    const [from, to] = this.#gapBefore(at);
    if (rank < from || rank >= to) return rank < from ? left : right;
    const mean = (left * (to - rank) + right * (rank - from)) / (to - from);
    return Number.isFinite(mean) ? Math.max(left, Math.min(right, mean)) : between(left, right, 0.5);
  }

  /** The mean of the values between two shares. */
  trimmedMean(low: number, high: number): number {
    const { centroids, total } = this;
    if (centroids.length < 2) return centroids[0]?.mean ?? Number.NaN;
    const [from, to] = [Math.floor(total * low), Math.ceil(total * high)];
    let [rank, sum] = [0, 0];
    for (const { mean, weight } of centroids) {
      sum += mean * Math.max(0, Math.min(to, rank + weight) - Math.max(from, rank));
      rank += weight;
    }
    return sum / (to - from);
  }

  /** The ranks over which the values rise from the mean of the previous centroid to that of this one. */
  #gapBefore(at: number): readonly [from: number, to: number] {
    const exact = (index: number): number => (this.centroids[index]!.weight === 1 ? 0.5 : 0);
    return [this.#middles[at - 1]! + exact(at - 1), this.#middles[at]! - exact(at)];
  }

  /** The first index that passes a test which all later ones pass too, or the number of centroids. */
  #firstWhere(passes: (index: number) => boolean): number {
    let [low, high] = [0, this.centroids.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (passes(middle)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
