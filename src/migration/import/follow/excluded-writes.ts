/**
 * Removes the excluded keys from the commands of a replication stream. The copy has none of these keys, so a
 * command that derives another key from one of them cannot be replayed, and ends the import.
 */
import { quoteKey } from "../../../../protocol/quote-key.ts";
import { lastOptionValue } from "../../../redis/key-specs.ts";
import { ArraySource } from "../../../redis/rdb/byte-source.ts";
import { typeNameOf } from "../../../redis/rdb/found-value.ts";
import type { Exclusions } from "../../exclusions.ts";
import { JobError } from "../../job.ts";
import { isCopyToDatabase, upper, type Words, wordsOf } from "./units.ts";

/** The commands that have the effect of one command on the keys that are not excluded. Throws `JobError`. */
export type WriteFilter = (args: Words) => readonly Words[];

/** The type of the keys that a command writes. The first match counts. */
const TYPES: readonly (readonly [RegExp, string])[] = [
  [/^JSON\./, "json"],
  [/^BF\./, "bloom"],
  [/^CF\./, "MBbloomCF"],
  [/^CMS\./, "CMSk-TYPE"],
  [/^TOPK\./, "TopK-TYPE"],
  [/^TDIGEST\./, "TDIS-TYPE"],
  [/^TS\./, "TSDB-TYPE"],
  [/^V(ADD|REM|SETATTR)$/, "vectorset"],
  [/^AR[A-Z]+$/, "array"],
  [/^H[A-Z]+$/, "hash"],
  [/^X[A-Z]+$/, "stream"],
  [/^(Z|GEO)[A-Z]+$/, "zset"],
  [/^(L[A-Z]+|RPUSHX?|RPOP(LPUSH)?|SORT)$/, "list"],
  [/^S(ADD|REM|POP|MOVE|[A-Z]+STORE)$/, "set"],
  [/^((M|P|GET)?SET|APPEND|INCR|DECR|BIT|PF)[A-Z]*$/, "string"],
];
/** These commands replace their destination, whatever type it has. */
const REPLACING = /^(P?SET(EX)?|BITOP|SORT|GEORADIUS(BYMEMBER)?|[A-Z]+STORE)$/;
const SORT_OPTIONS = { BY: 1, LIMIT: 2, GET: 1, STORE: 1 };
const STAR = 0x2a;

/** `keysOf` finds the keys of a result of `formsOf`, as far as their positions are fixed. */
export function writeFilterOf(exclusions: Exclusions, keysOf: (args: Words) => Words): WriteFilter {
  const isKept = (key: Uint8Array): boolean => !exclusions.hasName(key);
  const deleting = (keys: Words): Words[] => {
    const kept = keys.filter(isKept);
    return kept.length === 0 ? [] : [wordsOf("DEL").concat(kept)];
  };
  return (args) => {
    const name = upper(args[0]);
    const keys = keysOf(args);
    if (name === "DEL" || name === "UNLINK") return deleting(keys);
    const destination = destinationOf(name, args, keys);
    const isMset = name === "MSET" || name === "MSETNX";
    if (exclusions.hasTypes && exclusions.hasType(typeOf(name, args))) {
      if (isMset) return deleting(keys);
      return REPLACING.test(name) && destination !== undefined ? deleting([destination]) : [];
    }
    if (isMset) {
      const pairs = args.filter((_, at) => at > 0 && isKept(args[at - 1 + (at % 2)]!));
      return pairs.length === 0 ? [] : [wordsOf("MSET").concat(pairs)];
    }
    const [first] = keys;
    if (first === undefined) return [args];
    if (destination === undefined) return keys.some(isKept) ? [args] : [];
    if (!isKept(destination)) return isKept(first) ? removalOf(name, args) : [];
    // The source has found the key, but the copy lacks it if it had an excluded type.
    if (name === "SET" && exclusions.hasTypes)
      return [args.filter((word, at) => at < 3 || upper(word) !== "XX")];
    const excluded = keys.find((key) => !isKept(key));
    if (excluded !== undefined && name === "SMOVE") return [wordsOf("SADD", destination, args[3]!)];
    if (excluded !== undefined) throw derivation(name, destination, `the excluded key ${quoteKey(excluded)}`);
    if (mayReadExcluded(exclusions, name, args))
      throw derivation(name, destination, "keys that may be excluded");
    // If the original has an excluded type, the copy lacks it, and COPY does nothing.
    const mayLackOriginal = name === "COPY" && exclusions.hasTypes && !isCopyToDatabase(name, args);
    return mayLackOriginal ? [...deleting([destination]), args] : [args];
  };
}

function typeOf(name: string, args: Words): string | undefined {
  if (name !== "RESTORE") return TYPES.find(([pattern]) => pattern.test(name))?.[1];
  const payload = args[3]!;
  return typeNameOf(payload[0]!, new ArraySource(payload.subarray(1)));
}

/** The key that gets a value from the other keys. `undefined`: the command derives no key from another. */
function destinationOf(name: string, args: Words, keys: Words): Uint8Array | undefined {
  if (/^(RENAME|COPY|[SL]MOVE|RPOPLPUSH)$/.test(name)) return args[2];
  if (name === "SORT") return args[lastOptionValue(args, 2, "STORE", SORT_OPTIONS) ?? 1];
  if (name.startsWith("GEORADIUS")) {
    // The options begin after the unit, and those that are not named here take no key.
    const first = name === "GEORADIUS" ? 6 : 5;
    const at = ["STORE", "STOREDIST"].map(
      (option) => lastOptionValue(args, first, option, { STORE: 1, STOREDIST: 1 }) ?? 1,
    );
    return args[Math.max(...at)];
  }
  return REPLACING.test(name) || name === "PFMERGE" ? keys[0] : undefined;
}

/** What a command with an excluded destination does to its first key. */
function removalOf(name: string, [, key, , third]: Words): Words[] {
  if (name === "RENAME") return [wordsOf("DEL", key!)];
  if (name === "SMOVE") return [wordsOf("SREM", key!, third!)];
  if (name === "RPOPLPUSH") return [wordsOf("RPOP", key!)];
  return name === "LMOVE" ? [wordsOf(upper(third) === "LEFT" ? "LPOP" : "RPOP", key!)] : [];
}

/** Whether the command accepts keys of an excluded type, or has a pattern that excluded keys may match. */
function mayReadExcluded(exclusions: Exclusions, name: string, args: Words): boolean {
  if (/^Z(UNION|INTER|DIFF)STORE$/.test(name)) return exclusions.hasType("set");
  if (name !== "SORT") return false;
  const patterns = args.filter(
    (word, at) => at > 2 && word.includes(STAR) && ["BY", "GET"].includes(upper(args[at - 1])),
  );
  const mayMatch = (pattern: Uint8Array): boolean =>
    exclusions.hasType(Buffer.from(pattern).includes("->") ? "hash" : "string") ||
    exclusions.mayHavePrefix(pattern.subarray(0, pattern.indexOf(STAR)));
  return exclusions.hasType("set") || exclusions.hasType("zset") || patterns.some(mayMatch);
}

function derivation(name: string, destination: Uint8Array, origin: string): JobError {
  return new JobError(
    "BAD_INPUT",
    `cannot apply ${name}: it makes the key ${quoteKey(destination)} from ${origin}. Exclude both or neither, and run the command again`,
  );
}
