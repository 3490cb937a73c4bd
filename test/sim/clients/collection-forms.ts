/** The commands that change and read a collection of each type, whose model is an ordered map of items. */
import type { Reply } from "./redis-replies.ts";

export type Words = readonly string[];
/** An element, member or field, and its value or score. A stream's value is the id of the entry. */
export type Item = readonly [name: string, value: string];

export interface CollectionForm {
  /**
   * Whether the items keep the order in which they were added. Otherwise `add` overwrites the value of an
   * existing name.
   */
  readonly isSequence: boolean;
  /** `serial` rises with each call. */
  valueOf(serial: number, padding: string): string;
  add(key: string, items: readonly Item[]): readonly Words[];
  remove(key: string, items: readonly Item[]): readonly Words[];
  read(key: string): Words;
  /** The items of a reply to `read`, and those of the model, in the same order. */
  itemsOf(reply: readonly Reply[]): readonly Item[];
  arrange(items: readonly Item[]): readonly Item[];
}

/** Longer than any run, whatever happens to the wall clocks. */
export const CENTURY_MS = 3e12;
const PASSING = "~";

const namesOf = (items: readonly Item[]): Words => items.map(([name]) => name);
const byName = ([a]: Item, [b]: Item): number => (a < b ? -1 : 1);
const sorted = (items: readonly Item[]): readonly Item[] => items.toSorted(byName);
const singles = (reply: readonly Reply[]): readonly Item[] => reply.map((name) => [String(name), ""]);
const pairs = (reply: readonly Reply[]): readonly Item[] =>
  reply.flatMap((name, at) => (at % 2 === 0 ? [[String(name), String(reply[at + 1])] as const] : []));

const LIST: CollectionForm = {
  isSequence: true,
  valueOf: () => "",
  add: (key, items) => [["RPUSH", key, ...namesOf(items)]],
  remove: (key, items) => items.map(([name]) => ["LREM", key, "1", name]),
  read: (key) => ["LRANGE", key, "0", "-1"],
  itemsOf: singles,
  arrange: (items) => items,
};

const HASH: CollectionForm = {
  isSequence: false,
  valueOf: (serial, padding) => padding.repeat(serial % 2) + serial,
  add: (key, items) => [["HSET", key, ...items.flat()]],
  remove: (key, items) => [["HDEL", key, ...namesOf(items)]],
  read: (key) => ["HGETALL", key],
  itemsOf: (reply) => sorted(pairs(reply)),
  arrange: sorted,
};

/**
 * Its items outlive the run. Each addition brings as many fields that expire soon, which the model ignores.
 */
const EXPIRING_HASH: CollectionForm = {
  ...HASH,
  add: (key, items) => {
    const { length } = items;
    const passing = items.flatMap(([name]) => [`${PASSING}${name.slice(-8)}`, "x"]);
    const lifetimeMs = 1 + (Bun.hash.crc32(passing.join()) % 1500);
    return [
      length % 2 === 0
        ? ["HSET", key, ...items.flat()]
        : ["HSETEX", key, "PX", String(CENTURY_MS), "FIELDS", String(length), ...items.flat()],
      ["HSETEX", key, "PX", String(lifetimeMs), "FIELDS", String(length), ...passing],
    ];
  },
  itemsOf: (reply) => HASH.itemsOf(reply).filter(([name]) => !name.startsWith(PASSING)),
};

const SET: CollectionForm = {
  isSequence: false,
  valueOf: () => "",
  add: (key, items) => [["SADD", key, ...namesOf(items)]],
  remove: (key, items) => [["SREM", key, ...namesOf(items)]],
  read: (key) => ["SMEMBERS", key],
  itemsOf: (reply) => sorted(singles(reply)),
  arrange: sorted,
};

const SORTED_SET: CollectionForm = {
  isSequence: false,
  // Most scores are equal, so that members decide the order.
  valueOf: (serial) => String(serial % 5 === 0 ? serial - 50 : 0),
  add: (key, items) => [["ZADD", key, ...items.flatMap(([name, score]) => [score, name])]],
  remove: (key, items) => [["ZREM", key, ...namesOf(items)]],
  read: (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
  itemsOf: pairs,
  arrange: (items) => items.toSorted((a, b) => Number(a[1]) - Number(b[1]) || byName(a, b)),
};

const STREAM: CollectionForm = {
  isSequence: true,
  valueOf: (serial) => `${serial + 1}-0`,
  add: (key, items) => items.map(([name, id]) => ["XADD", key, id, "f", name]),
  remove: (key, items) => [["XDEL", key, ...items.map(([, id]) => id)]],
  read: (key) => ["XRANGE", key, "-", "+"],
  itemsOf: (reply) => (reply as readonly [string, Words][]).map(([id, fields]) => [fields[1]!, id]),
  arrange: (items) => items,
};

export const COLLECTION_FORMS: readonly CollectionForm[] = [
  LIST,
  HASH,
  SET,
  SORTED_SET,
  EXPIRING_HASH,
  STREAM,
];
