/** What the import applies: the writes of the source, in the units that must stay atomic. */
import { quoteKey } from "../../../../protocol/quote-key.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";

export type Words = readonly Uint8Array[];

export interface Write {
  /** In upper case. */
  readonly name: string;
  readonly args: Words;
  readonly keys: Words;
  /**
   * An offset within the source's command, and so unique in its stream. `undefined`: no stream has the write,
   * as in a snapshot.
   */
  readonly id: number | undefined;
}

/**
 * - `keys`: the writes use only the keys that they name, so units without a common key may change places.
 * - `exclusive`: they may use any key of their database.
 * - `special`: one write that the target cannot execute as it is.
 */
export interface Unit {
  readonly kind: "keys" | "exclusive" | "special";
  /** The index of the primary that has sent it. */
  readonly primary: number;
  readonly database: number;
  readonly writes: readonly Write[];
  /** The unit belongs to a transaction or command that is too large to stay atomic. */
  readonly isOversized?: boolean;
}

/** The import applies about this weight of writes at a time. */
export const ROUND_WEIGHT = 3 * 1024 * 1024;
/**
 * What an argument counts besides its bytes. It stands for its memory here, and for its work in the target.
 */
const ARGUMENT_WEIGHT = 64;
/** A byte of a payload takes the target this much more time than a byte of a string. */
const PAYLOAD_WEIGHT = 8;
/** What an item of a Bloom filter counts in addition, because it changes a page for each of its bits. */
const FILTER_ITEM_WEIGHT = 512;
const ADDS_ITEMS = /^(BF|CF|CMS|TOPK)\.(M?ADD|INSERT|INCRBY)/;

export function weightOf({ name, args }: Pick<Write, "name" | "args">): number {
  let weight = FILTER_ITEM_WEIGHT * filterItemsOf({ name, args });
  for (const { length } of args) weight += ARGUMENT_WEIGHT + length;
  return name === "RESTORE" ? PAYLOAD_WEIGHT * weight : weight;
}

/** How many items a write adds to a filter or sketch. Options and increments count too. */
export function filterItemsOf({ name, args }: Pick<Write, "name" | "args">): number {
  return ADDS_ITEMS.test(name) ? args.length - 2 : 0;
}

export function weightOfUnit({ writes }: Unit): number {
  return writes.reduce((sum, write) => sum + weightOf(write), 0);
}

/** A command that builds the value of its key, and has no place in a stream. */
export function unitOfValue(database: number, args: Words, key = args[1]!): Unit {
  const write = { name: upper(args[0]), args, keys: [key], id: undefined };
  return { kind: "keys", primary: 0, database, writes: [write] };
}

export function wordsOf(...words: readonly (string | number | Uint8Array)[]): Uint8Array[] {
  return words.map((word) => (word instanceof Uint8Array ? word : utf8(`${word}`)));
}

/** A name or an option in upper case. */
export function upper(word: Uint8Array | undefined): string {
  return word === undefined ? "" : fromUtf8(word.subarray(0, 64)).toUpperCase();
}

export function isCopyToDatabase(name: string, args: Words): boolean {
  return name === "COPY" && args.slice(3).some((option) => upper(option) === "DB");
}

/** For messages: `LPUSH on the key "jobs" in database 0`. */
export function describeWrite({ name, keys: [key] }: Write, database: number): string {
  return `${shorten(name)}${key === undefined ? "" : ` on the key ${quoteKey(key)}`} in database ${database}`;
}
