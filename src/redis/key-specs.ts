/** Where the keys of a command are among its arguments: the key specifications of Redis 7. */
import type { KeyUse } from "../security/permissions.ts";
import { type Arguments, optionName, parseCount } from "./arguments.ts";

export interface KeySpec {
  /** The index at which the keys begin, or the search for `keyword`. The command's name has index 0. */
  readonly first: number;
  /** The keys begin after this word, such as STREAMS in XREAD. */
  readonly keyword?: string;
  /**
   * The last key, counted from the first; -1 is the last argument. `counted`: the number of keys precedes
   * them.
   */
  readonly last: number | "counted";
  readonly step: number;
  /**
   * With `last` -1: only one in `limit` of the remaining arguments is a key. XREAD has 2, since an id follows
   * for each key.
   */
  readonly limit?: number;
  /**
   * Returns the index of a key that only the command's options can reveal, if there is one. The other fields
   * then only describe it.
   */
  readonly locate?: (args: Arguments) => number | undefined;
  /** `RO`, `RW`, `OW` or `RM`, then `access`, `update`, `insert` or `delete`. */
  readonly flags: readonly string[];
}

/** A step without keys belongs to the shard of the empty key. */
export const NO_KEY = new Uint8Array(0);

/** One key at `index`. */
export function keyAt(index: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: 0, step: 1, flags };
}

/** A key at every `step`th argument. */
export function keysFrom(index: number, step: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: -1, step, flags };
}

/** The number of keys at `index`, followed by the keys. */
export function keysCountedAt(index: number, ...flags: readonly string[]): KeySpec {
  return { first: index, last: "counted", step: 1, flags };
}

/** Whether first key, last key and step are not enough to find the keys. */
export function isMovable({ keyword, last, limit, locate }: KeySpec): boolean {
  return keyword !== undefined || locate !== undefined || last === "counted" || limit !== undefined;
}

/**
 * Appends the keys to `keys`. Finds none without the keyword or with an invalid count, which the command
 * itself must reject.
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
 * The index of the value of the last option `name` from `first` on. `valueCounts`: the options whose values
 * could be mistaken for it.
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
