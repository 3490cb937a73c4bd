/** The bounds of a range of a sorted set: ranks, scores or members. */
import type { RankRange, SortedSet } from "../../data/sorted-set.ts";
import { integer } from "../arguments.ts";
import { CommandError } from "../errors.ts";
import { parseLenientDouble } from "../lenient-double.ts";
import { rankRange } from "./collection-parts.ts";

export type RangeKind = "rank" | "score" | "lex";

/** Returns the number of members before the bound. */
type Bound = (set: SortedSet) => number;

const EXCLUSIVE = 0x28;
const INCLUSIVE = 0x5b;
const PLUS = 0x2b;
const MINUS = 0x2d;

/**
 * Parses two bounds, and returns a function that finds their ranks in a set with at least one member. In
 * reverse, ranks count from the highest member, and the upper score or member comes first.
 */
export function parseRange(
  kind: RangeKind,
  first: Uint8Array,
  second: Uint8Array,
  isReverse = false,
): (set: SortedSet) => RankRange {
  if (kind === "rank") {
    const start = integer(first);
    const stop = integer(second);
    return ({ size }) => {
      const { from, to } = rankRange(start, stop, size);
      return isReverse ? { from: size - to, to: size - from } : { from, to };
    };
  }
  const parse = kind === "score" ? parseScoreBound : parseMemberBound;
  const lower = parse(isReverse ? second : first, false);
  const upper = parse(isReverse ? first : second, true);
  return (set) => {
    const from = lower(set);
    return { from, to: Math.max(from, upper(set)) };
  };
}

function parseScoreBound(argument: Uint8Array, isUpper: boolean): Bound {
  const isExclusive = argument[0] === EXCLUSIVE;
  const score = parseLenientDouble(isExclusive ? argument.subarray(1) : argument, true);
  if (score === undefined) throw new CommandError("ERR min or max is not a float");
  return (set) => set.countBelowScore(score, isUpper !== isExclusive);
}

function parseMemberBound(argument: Uint8Array, isUpper: boolean): Bound {
  const [sign, next = 0] = argument;
  if (sign === MINUS && next === 0) return () => 0;
  if (sign === PLUS && next === 0) return (set) => set.size;
  if (sign !== EXCLUSIVE && sign !== INCLUSIVE)
    throw new CommandError("ERR min or max not valid string range item");
  return (set) => set.countBelowMember(argument.subarray(1), isUpper !== (sign === EXCLUSIVE));
}
