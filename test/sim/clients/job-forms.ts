/** The commands of a job queue on a list or a sorted set, with each of the pops that make receipts. */
import type { Random } from "../../../src/lib/prng.ts";

type Words = readonly string[];

export interface JobForm {
  /** Later elements have higher numbers. */
  push(key: string, elements: readonly { readonly number: number; readonly text: string }[]): Words;
  /** `count` 0 selects the command that takes one element and has no `COUNT`. */
  pop(keys: Words, count: number, timeoutMs: number): Words;
  /** The elements are read from the first to the last that a pop would take, unless `isReversed`. */
  read(key: string): Words;
  readonly isReversed: boolean;
}

function popOf(single: string, several: string, end: string): JobForm["pop"] {
  return (keys, count, timeoutMs) =>
    count === 0
      ? [single, ...keys, `${timeoutMs / 1000}`]
      : [several, `${timeoutMs / 1000}`, `${keys.length}`, ...keys, end, "COUNT", `${count}`];
}

function list(isReversed: boolean): JobForm {
  return {
    push: (key, elements) => [isReversed ? "LPUSH" : "RPUSH", key, ...elements.map(({ text }) => text)],
    pop: isReversed ? popOf("BRPOP", "BLMPOP", "RIGHT") : popOf("BLPOP", "BLMPOP", "LEFT"),
    read: (key) => ["LRANGE", key, "0", "-1"],
    isReversed,
  };
}

function sortedSet(isReversed: boolean): JobForm {
  return {
    push: (key, elements) => [
      ...["ZADD", key],
      ...elements.flatMap(({ number, text }) => [`${isReversed ? -number : number}`, text]),
    ],
    pop: isReversed ? popOf("BZPOPMAX", "BZMPOP", "MAX") : popOf("BZPOPMIN", "BZMPOP", "MIN"),
    read: (key) => ["ZRANGE", key, "0", "-1"],
    isReversed,
  };
}

export function drawJobForm(random: Random): JobForm {
  return (random.below(3) === 0 ? sortedSet : list)(random.below(2) === 0);
}
