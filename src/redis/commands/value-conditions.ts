/** Conditions on the value of a string, as SET and DELEX of Redis 8.4 have them. */
import { equalBytes, nameOfBytes } from "../../lib/bytes.ts";
import { xxh3 } from "../../lib/hash.ts";
import { optionName } from "../arguments.ts";
import { CommandError } from "../errors.ts";

export interface ValueCondition {
  readonly option: (typeof OPTIONS)[number];
  /** A value, or its digest. */
  readonly operand: Uint8Array;
}

export const CONDITION_SYNTAX = "IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest";

const OPTIONS = ["IFEQ", "IFNE", "IFDEQ", "IFDNE"] as const;
const DIGEST_DIGITS = 16;
const LOWER_CASE_I = 0x69;

/** `undefined`: the argument names no condition on a value. */
export function conditionOption(argument: Uint8Array): ValueCondition["option"] | undefined {
  // Every SET with options comes here, so the first letter spares most of them a string.
  if ((argument[0]! | 0x20) !== LOWER_CASE_I) return undefined;
  const name = optionName(argument);
  return OPTIONS.find((option) => option === name);
}

/**
 * A missing key differs from every value. Throws `CommandError` if a value is compared with an invalid
 * digest.
 */
export function conditionHolds({ option, operand }: ValueCondition, value: Uint8Array | undefined): boolean {
  const comparesDigest = option === "IFDEQ" || option === "IFDNE";
  const isEqual =
    value !== undefined && (comparesDigest ? hasDigest(value, operand) : equalBytes(value, operand));
  return isEqual === (option === "IFEQ" || option === "IFDEQ");
}

/** The reply of DIGEST. */
export function digestOf(value: Uint8Array): string {
  return xxh3(value).toString(16).padStart(DIGEST_DIGITS, "0");
}

function hasDigest(value: Uint8Array, digest: Uint8Array): boolean {
  if (digest.length !== DIGEST_DIGITS)
    throw new CommandError(`ERR must be exactly ${DIGEST_DIGITS} hexadecimal characters`);
  return nameOfBytes(digest).toLowerCase() === digestOf(value);
}
