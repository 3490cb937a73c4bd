/**
 * Random Redis commands whose replies depend on nothing but the commands before them: no times, no order of
 * keys.
 */
import type { Random } from "../../../../src/lib/prng.ts";
import { BIT_SHAPES } from "./bits.ts";
import { CONNECTION_SHAPES, OUTSIDE_SHAPES } from "./connection.ts";
import { HYPERLOGLOG_SHAPES } from "./hyperloglog.ts";
import { KEY_SHAPES } from "./keys.ts";
import { key, several } from "./parts.ts";
import { SCRIPT_SHAPES } from "./scripts.ts";
import { STRING_SHAPES } from "./strings.ts";

export type Command = readonly string[];

/** A family is chosen first, so that a new one adds to the others without crowding them out. */
const FAMILIES = [
  STRING_SHAPES,
  STRING_SHAPES,
  STRING_SHAPES,
  BIT_SHAPES,
  HYPERLOGLOG_SHAPES,
  KEY_SHAPES,
  KEY_SHAPES,
  SCRIPT_SHAPES,
  CONNECTION_SHAPES,
];

const ODD = ["", "x", "-1", "0", " 1", "+1", "01", "1.5", "99999999999999999999", "\0", "NX", "GET"];
/**
 * Redis reads almost anything as a cursor, and returns keys in an order of its own. A mistake could make the
 * others block or pick at random.
 */
const WITHOUT_MISTAKES = /^([HSZ]?SCAN|KEYS|B[LRZ].*|XREAD.*|SPOP|.RAND.*)$/;

export function randomCommand(random: Random, family = FAMILIES[random.below(FAMILIES.length)]!): Command {
  const [name, ...parts] = family[random.below(family.length)]!;
  const args = parts.flatMap((part) => part(random));
  const isOdd = random.below(8) === 0 && !WITHOUT_MISTAKES.test(name);
  return [name, ...(isOdd ? withMistake(random, args) : args)];
}

/** Commands on a single key, and those that are split among shards. */
const WORKS_ACROSS_SHARDS =
  /^(P?EXPIRE(AT|TIME)?|(GET|SET)(RANGE|BIT|EX)?|SETNX|PSETEX|GETSET|GETDEL|M[GS]ET|STRLEN|APPEND|SUBSTR|(INCR|DECR)(BY)?|INCRBYFLOAT|BITCOUNT|BITPOS|BITFIELD(_RO)?|DEL|UNLINK|EXISTS|TOUCH|TYPE|PERSIST|DBSIZE|KEYS|SCAN|PING|ECHO|FLUSHDB|PUBLISH)$/;

/** Commands on keys of different slots that work in a cluster with several groups. */
export function randomSpreadPipeline(random: Random): readonly Command[] {
  return randomUntaggedPipeline(random).filter(([name]) => WORKS_ACROSS_SHARDS.test(name!));
}

/** Any commands on keys of different slots. */
export function randomUntaggedPipeline(random: Random): readonly Command[] {
  return randomPipeline(random).map((command) => command.map((argument) => argument.replaceAll("{t}", "k")));
}

/** Up to a dozen commands, sometimes as a transaction, which may stay open. */
export function randomPipeline(random: Random): readonly Command[] {
  if (random.below(10) === 0)
    return [["DISCARD"], ["UNWATCH"], randomCommand(random, OUTSIDE_SHAPES), randomCommand(random)];
  const commands = Array.from({ length: 1 + random.below(12) }, () => randomCommand(random));
  if (random.below(4) > 0) return commands;
  const watch = random.below(2) === 0 ? [] : [["WATCH", ...several(key)(random)]];
  const between = random.below(2) === 0 ? [] : [randomCommand(random)];
  const end = [["EXEC"], ["EXEC"], ["EXEC"], ["DISCARD"], undefined][random.below(5)];
  return [...watch, ...between, ["MULTI"], ...commands, ...(end === undefined ? [] : [end])];
}

function withMistake(random: Random, args: readonly string[]): readonly string[] {
  const at = random.below(args.length + 1);
  const odd = ODD[random.below(ODD.length)]!;
  switch (random.below(3)) {
    case 0:
      return args.toSpliced(at, 1);
    case 1:
      return args.toSpliced(at, 0, odd);
    default:
      // The first argument stays: a command on leased keys must not get at others.
      return args.toSpliced(Math.max(1, at), 1, odd);
  }
}
