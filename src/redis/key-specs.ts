/** Where the keys of a command are among its arguments: the key specifications of Redis 7. */
import type { KeyUse } from "../security/permissions.ts";
import { type Arguments, optionName, parseCount } from "./arguments.ts";

export interface KeySpec {
  /**
   * The index of the first key, of the count that precedes the keys, or of the argument at which the search
   * for `keyword` begins. The command's name has index 0.
   */
  readonly first: number;
  /** The keys begin after this word, such as STREAMS in XREAD. */
  readonly keyword?: string;
  /**
   * Where the keys end:
   * - 0 or more: the last key is this many arguments after the first key.
   * - -1: the keys continue to the last argument.
   * - `counted`: an argument gives the number of keys, as the 2 does in `EVAL script 2 a b`.
   */
  readonly last: number | "counted";
  readonly step: number;
  /**
   * If `last` is -1, only the first 1/`limit` of the remaining arguments are keys. XREAD has 2, because its
   * keys are followed by as many ids.
   */
  readonly limit?: number;
  /**
   * Finds a key that is the value of an option, as in `GEORADIUS ... STORE key`. Returns its index, or
   * `undefined` if the option is absent. If `locate` is set, `findKeys` ignores the other fields.
   */
  readonly locate?: (args: Arguments) => number | undefined;
  /**
   * Redis' flags for the keys. The first is `RO` (read), `RW` (read and write), `OW` (overwrite) or `RM`
   * (remove). `access`, `update`, `insert` and `delete` decide which permission a user needs.
   */
  readonly flags: readonly string[];
}

/** A step without keys is routed as if its key were the empty string. */
export const NO_KEY = new Uint8Array(0);

export function keyAt(index: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: 0, step: 1, flags };
}

/** Describes keys from `index` to the last argument, `step` apart. MSET has `index` 1 and `step` 2. */
export function keysFrom(index: number, step: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: -1, step, flags };
}

/** Describes keys that follow their count, as in `EVAL script 2 a b`. The count is at `index`. */
export function keysCountedAt(index: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: "counted", step: 1, flags };
}

/**
 * Whether the positions of the keys depend on the arguments, so that a fixed first key, last key and step
 * cannot describe them.
 */
export function isMovable({ keyword, last, limit, locate }: KeySpec): boolean {
  return keyword !== undefined || locate !== undefined || last === "counted" || limit !== undefined;
}

/**
 * Appends the keys that `spec` describes to `keys`. Appends nothing if the keyword is missing or the count is
 * invalid; the command itself must reject those arguments.
 */
export function findKeys(spec: KeySpec, args: Arguments, keys: Uint8Array[] = []): Uint8Array[] {
  const { keyword, last, step, limit, locate } = spec;
  if (locate !== undefined) {
    const index = locate(args);
    if (index !== undefined) keys.push(args[index]!);
    return keys;
  }
  let start = spec.first;
  if (keyword !== undefined) {
    while (start < args.length && optionName(args[start]!) !== keyword) start++;
    start++;
  }
  if (start >= args.length) return keys;
  let end: number;
  if (last === "counted") {
    const count = parseCount(args[start++]!) ?? 0;
    end = start + (count - 1) * step;
  } else if (limit !== undefined) end = start + Math.floor((args.length - start) / limit) - 1;
  else end = last < 0 ? args.length + last : start + last;
  if (end < args.length) for (let i = start; i <= end; i += step) keys.push(args[i]!);
  return keys;
}

/**
 * Returns the index of the value of the option `name`, searching from `first`. If the option is repeated, the
 * last one counts. `valueCounts` says how many values each option has, so that no value is mistaken for an
 * option.
 */
export function lastOptionValue(
  args: Arguments,
  first: number,
  name: string,
  valueCounts: Readonly<Record<string, number>>,
): number | undefined {
  let index: number | undefined;
  for (let i = first; i + 1 < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === name) index = i + 1;
    if (Object.hasOwn(valueCounts, option)) i += valueCounts[option]!;
  }
  return index;
}

/** The permission that the keys need: whether the client learns their values, and whether it changes them. */
export function useOf({ flags }: KeySpec): KeyUse {
  const reads = flags.includes("access");
  const writes = flags.includes("update") || flags.includes("insert") || flags.includes("delete");
  if (reads && writes) return "both";
  if (reads) return "read";
  return writes ? "write" : "some";
}
