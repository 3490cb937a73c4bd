/** Seeded documents and vectors for the search workload. */
import { type Random, seededRandom } from "../../src/lib/prng.ts";

export const DIMENSIONS = 384;
const TOPICS = 1000;
const LETTERS = "bacedifogulmnprstvwz";

/** By rank. Each word ends in `ok`, so that no stemmer changes it. */
export function wordOf(rank: number): string {
  const digits = [...(rank + 1000).toString(LETTERS.length)].reverse();
  return `${digits.map((digit) => LETTERS[Number.parseInt(digit, LETTERS.length)]).join("")}ok`;
}
const WORDS = Array.from({ length: 50_000 }, (_, rank) => wordOf(rank));

export interface Document {
  /** Five documents have the same owner, and a tenth has the same kind. */
  readonly owner: string;
  readonly kind: string;
  readonly price: number;
  /** 100 words by Zipf's law, without the ten most frequent ones. */
  readonly body?: string;
  readonly vector?: Float32Array;
}

export function documentOf(number: number, count: number, extra: "body" | "vector" | undefined): Document {
  const random = seededRandom(number);
  const word = (): string => WORDS[Math.floor(10 * 5000 ** random.float())]!;
  return {
    owner: `u${number % Math.ceil(count / 5)}`,
    kind: `k${random.below(10)}`,
    price: random.below(1e9),
    ...(extra === "body" && { body: Array.from({ length: 100 }, word).join(" ") }),
    ...(extra === "vector" && { vector: vectorOf(number) }),
  };
}

const [COMMON, ...CENTERS] = Array.from({ length: 1 + TOPICS }, (_, at) => noise(seededRandom(1e9 + at)));

/**
 * Like a text embedding: a direction that all vectors share, one of some topics of unequal size, and noise.
 */
export function vectorOf(number: number): Float32Array {
  const random = seededRandom(2e9 + number);
  const center = CENTERS[Math.floor(TOPICS * random.float() ** 2)]!;
  return noise(random).map((own, at) => own + center[at]! + COMMON![at]!);
}

function noise(random: Random): Float32Array {
  return new Float32Array(DIMENSIONS).map(() => random.float() + random.float() + random.float() - 1.5);
}
