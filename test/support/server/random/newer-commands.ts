/** Random commands that Redis 7.2 lacks, mixed with those that change their keys. */
import { xxh3 } from "../../../../src/lib/hash.ts";
import type { Random } from "../../../../src/lib/prng.ts";
import { collectionPipelines, count, keyOf } from "./collections.ts";
import { FIELD_EXPIRY_SHAPES } from "./field-expiry.ts";
import { POLYGON_SHAPES } from "./geo.ts";
import { all, either, maybe, one, type Part, type Shape, several, value, word } from "./parts.ts";
import type { Command } from "./pipeline.ts";
import { COUNT_SHAPES, REDIS_STRING_SHAPES, referenceShapes, VALKEY_SHAPES } from "./redis8-commands.ts";

const string = keyOf("string");
const stream = keyOf("stream");
/** Few values, so that conditions often hold. XXH3 has another algorithm for each of these lengths. */
const known = one(
  "",
  "7",
  "seven",
  "nine bytes",
  ...[20, 200, 3000].map((length) => "p".repeat(length)),
  "IFEQ",
);
const digest: Part = (random) => {
  const hex = xxh3(Buffer.from(known(random)[0]!))
    .toString(16)
    .padStart(16, "0");
  return one(hex, hex, hex, hex.toUpperCase(), hex.slice(1), "z".repeat(16))(random);
};
const ifEqual = all(one("IFEQ", "ifeq"), known);
const condition = either(ifEqual, all(word("IFNE"), known), all(one("IFDEQ", "IFDNE"), digest));
const expiry = either(word("KEEPTTL"), all(word("PXAT"), one("4000000000000", "0")));

const STRING_SHAPES: readonly Shape[] = [
  ["SET", string, known],
  ["SET", string, known, maybe(expiry)],
  ["GET", string],
  ["PEXPIRETIME", string],
];

const REDIS_CONDITION_SHAPES: readonly Shape[] = [
  ...STRING_SHAPES,
  ["SET", string, known, condition, maybe(word("GET")), maybe(expiry)],
  ["SET", string, known, maybe(expiry), maybe(word("GET")), condition],
  ["SET", string, value, several(either(condition, one("NX", "XX", "GET", "IFEQ")))],
  ["DELEX", string, condition],
  ["DELEX", string, maybe(one("IFEQ", "NX"), maybe(known))],
  ["DIGEST", string],
];

const VALKEY_CONDITION_SHAPES: readonly Shape[] = [
  ...STRING_SHAPES,
  ["SET", string, known, ifEqual, maybe(word("GET")), maybe(expiry)],
  ["DELIFEQ", string, known],
];

const id = one("1", "2", "3", "4", "5", "6");
const from = either(word("+"), word("+"), word("$"), id);
const readOptions = all(maybe(word("COUNT"), count), maybe(word("BLOCK"), one("1", "1", "-1")));

const LAST_ENTRY_SHAPES: readonly Shape[] = [
  ["XADD", stream, (random) => [`${id(random)}-*`], word("field"), value],
  ["XDEL", stream, several(id)],
  ["XTRIM", stream, word("MAXLEN"), one("0", "2")],
  ["XGROUP", word("CREATE"), stream, word("g", "0", "MKSTREAM")],
  ["XREAD", readOptions, word("STREAMS"), stream, from],
  ["XREAD", readOptions, word("STREAMS"), stream, stream, from, from],
  ["XREADGROUP", word("GROUP", "g", "c"), readOptions, word("STREAMS"), stream, one("+", ">")],
];

export const conditionPipelines = newerPipelines("string", REDIS_CONDITION_SHAPES, hasOneReply);
export const valkeyPipelines = newerPipelines("string", VALKEY_CONDITION_SHAPES, isSameInValkey);
export const fieldExpiryPipelines = newerPipelines("hash", FIELD_EXPIRY_SHAPES, lacksValkeyOption);
export const lastEntryPipelines = newerPipelines("stream", LAST_ENTRY_SHAPES);
export const redis8StringPipelines = newerPipelines("string", REDIS_STRING_SHAPES);
export const countPipelines = newerPipelines("zset", COUNT_SHAPES);
export const referencePipelines = () => newerPipelines("stream", referenceShapes(), ignoresEmptyName);
export const valkey9Pipelines = pipelinesWithoutMistakes(VALKEY_SHAPES);
export const polygonPipelines = pipelinesWithoutMistakes(POLYGON_SHAPES);

/** In Flotilla, the consumer with the empty name has the entries that XNACK has released. */
function ignoresEmptyName(command: Command): boolean {
  return !command.includes("XPENDING") || !command.includes("");
}

/** A random mistake may add NX to HSETEX, which Valkey and Flotilla accept. */
function lacksValkeyOption(command: Command): boolean {
  return !command.includes("HSETEX") || !command.includes("NX");
}

/** Redis 8.8 sends both the old value and an error for a SET with GET and a digest of the wrong length. */
function hasOneReply(command: Command): boolean {
  const hasBadDigest = command.some((word, i) => word.startsWith("IFD") && command[i + 1]?.length !== 16);
  return !hasBadDigest || !command.includes("GET");
}

/**
 * Unlike Redis, Valkey refuses any second condition. It also has its own errors in scripts, and its own event
 * for a past deadline.
 */
function isSameInValkey(command: Command): boolean {
  if (command[0] === "EVAL") return command[3] === "DELIFEQ" && command.length === 6;
  return command[0] !== "EXPIREAT" && command.filter((word) => /^(ifeq|nx)$/i.test(word)).length < 2;
}

/** For Valkey, which words many errors differently from Redis. */
function pipelinesWithoutMistakes(shapes: readonly Shape[]): (random: Random) => readonly Command[] {
  const next = either(...shapes.map(([name, ...parts]) => all(word(name), ...parts)));
  return (random) => {
    const commands = Array.from({ length: 1 + random.below(8) }, () => next(random));
    return random.below(6) === 0 ? [["MULTI"], ...commands, ["EXEC"]] : commands;
  };
}

/**
 * Without BITCOUNT, which checks its key before its arguments in Redis 7.2 and in Flotilla, but not in later
 * versions.
 */
function newerPipelines(
  type: string,
  shapes: readonly Shape[],
  isComparable: (command: Command) => boolean = () => true,
): (random: Random) => readonly Command[] {
  const next = collectionPipelines(type, shapes);
  return (random) => next(random).filter((command) => !command.includes("BITCOUNT") && isComparable(command));
}
