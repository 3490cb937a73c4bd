/** The Redis commands that read and edit each type of collection. */
import { utf8 } from "../../lib/bytes.ts";
import { hasCode } from "../api.ts";
import { bytesOf, isSame, type JsonBytes } from "../bytes.ts";
import { type Argument, PAGE_ITEMS, type Page, type Store } from "./store.ts";

/** The cells of a row, one for each column. With `hasWords`, the last column takes all remaining cells. */
export type Element = readonly Uint8Array[] & {
  /** The time that a field of a hash has left; `null`: it does not expire. Absent if that cannot be read. */
  readonly ttlMs?: number | null;
};

export interface Collection {
  /** Singular and plural. */
  readonly noun: readonly [string, string];
  readonly columns: readonly string[];
  /** The columns that the user fills in for a new element. */
  readonly inputs: readonly string[];
  readonly hasWords?: true;
  readonly lengthCommand: string;
  page(store: Store, key: Uint8Array, cursor: string | undefined): Promise<Page<Element, string>>;
  add(store: Store, key: Uint8Array, inputs: Element): Promise<unknown>;
  /** Changes the last column. */
  update?(store: Store, key: Uint8Array, element: Element, value: Uint8Array): Promise<unknown>;
  remove(store: Store, key: Uint8Array, element: Element): Promise<unknown>;
  /** `null` removes the TTL. */
  expire?(store: Store, key: Uint8Array, element: Element, ttlMs: number | null): Promise<void>;
}

type ScanReply = readonly [cursor: string, items: readonly JsonBytes[]];

/** Other clients shift the indexes of a list, so an edit first checks that the element is still the one on the page. */
const IF_UNCHANGED = `if redis.call("LINDEX", KEYS[1], ARGV[1]) ~= ARGV[2] then return 0 end
redis.call("LSET", KEYS[1], ARGV[1], ARGV[3])`;
const UPDATE_IN_LIST = `${IF_UNCHANGED} return 1`;
/** A failed script is not rolled back, so a denied LREM would leave the marker in the list. */
const REMOVE_FROM_LIST = `if not redis.acl_check_cmd("LREM", KEYS[1], 1, ARGV[3]) then
return redis.error_reply("NOPERM the user has no permission for lrem") end
${IF_UNCHANGED} return redis.call("LREM", KEYS[1], 1, ARGV[3])`;
const LIST_CHANGED = "the list has changed since this page was read; refresh it";
const ELEMENT_CHANGED = "the element has changed since this page was read; refresh it";
/** What the commands on the TTLs of fields return for a field that does not exist, or has no TTL. */
const NO_FIELD = -2;
const NO_TTL = -1;

export const COLLECTIONS: Readonly<Record<string, Collection>> = {
  hash: {
    noun: ["field", "fields"],
    columns: ["Field", "Value"],
    inputs: ["Field", "Value"],
    lengthCommand: "HLEN",
    async page(store, key, cursor) {
      const { items, next } = await scan(store, ["HSCAN", key], cursor, 2);
      return { items: await withTtls(store, key, items), next };
    },
    add: (store, key, inputs) => change(store, ["HSETNX", key, ...inputs], "the hash has this field already"),
    async update(store, key, element, value) {
      const [field, shown] = element as [Uint8Array, Uint8Array];
      await requireUnchanged(store, ["HGET", key, field], shown);
      try {
        await change(store, ["HSETEX", key, "FXX", "KEEPTTL", "FIELDS", 1, field, value], ELEMENT_CHANGED);
      } catch (error) {
        // HSET removes a TTL.
        if (!isUnavailable(error) || typeof element.ttlMs === "number") throw error;
        await store.run(["HSET", key, field, value]);
      }
    },
    remove: (store, key, [field]) => store.run(["HDEL", key, field!]),
    async expire(store, key, [field], ttlMs) {
      const command = ttlMs === null ? ["HPERSIST", key] : ["HPEXPIRE", key, ttlMs];
      const [result] = await store.run<number[]>([...command, "FIELDS", 1, field!]);
      if (result === NO_FIELD) throw new Error(ELEMENT_CHANGED);
    },
  },
  list: {
    noun: ["element", "elements"],
    columns: ["Index", "Value"],
    inputs: ["Value"],
    lengthCommand: "LLEN",
    async page(store, key, cursor) {
      const first = Number(cursor ?? 0);
      const values = await store.run<JsonBytes[]>(["LRANGE", key, first, first + PAGE_ITEMS]);
      const items = values.map((value, index) => [utf8(String(first + index)), bytesOf(value)]);
      return pageOf(items, String(first + PAGE_ITEMS));
    },
    add: (store, key, inputs) => store.run(["RPUSH", key, ...inputs]),
    update: (store, key, element, value) =>
      change(store, ["EVAL", UPDATE_IN_LIST, 1, key, ...element, value], LIST_CHANGED),
    remove(store, key, element) {
      const marker = crypto.getRandomValues(new Uint8Array(16));
      return change(store, ["EVAL", REMOVE_FROM_LIST, 1, key, ...element, marker], LIST_CHANGED);
    },
  },
  set: {
    noun: ["member", "members"],
    columns: ["Member"],
    inputs: ["Member"],
    lengthCommand: "SCARD",
    page: (store, key, cursor) => scan(store, ["SSCAN", key], cursor, 1),
    add: (store, key, inputs) => change(store, ["SADD", key, ...inputs], "the set has this member already"),
    remove: (store, key, element) => store.run(["SREM", key, ...element]),
  },
  zset: {
    noun: ["member", "members"],
    columns: ["Member", "Score"],
    inputs: ["Member", "Score"],
    lengthCommand: "ZCARD",
    async page(store, key, cursor) {
      const first = Number(cursor ?? 0);
      const pairs = await store.run<[JsonBytes, number | string][]>([
        "ZRANGE",
        key,
        first,
        first + PAGE_ITEMS,
        "WITHSCORES",
      ]);
      const items = pairs.map(([member, score]) => [bytesOf(member), utf8(String(score))]);
      return pageOf(items, String(first + PAGE_ITEMS));
    },
    add: (store, key, [member, score]) =>
      change(store, ["ZADD", key, "NX", score!, member!], "the sorted set has this member already"),
    async update(store, key, [member, shown], score) {
      await requireUnchanged(store, ["ZSCORE", key, member!], shown!);
      await store.run(["ZADD", key, "XX", score, member!]);
    },
    remove: (store, key, [member]) => store.run(["ZREM", key, member!]),
  },
  stream: {
    noun: ["entry", "entries"],
    columns: ["ID", "Fields and values"],
    inputs: ["Fields and values"],
    hasWords: true,
    lengthCommand: "XLEN",
    async page(store, key, cursor = "+") {
      const entries = await store.run<[string, JsonBytes[]][]>([
        "XREVRANGE",
        key,
        cursor,
        "-",
        "COUNT",
        PAGE_ITEMS + 1,
      ]);
      const items = entries.map(([id, words]) => [id, ...words].map(bytesOf));
      return pageOf(items, entries.at(-1)?.[0]);
    },
    add: (store, key, inputs) => store.run(["XADD", key, "*", ...inputs]),
    remove: (store, key, [id]) => store.run(["XDEL", key, id!]),
  },
};

/** `items` includes the first one of the next page, if there is one. */
function pageOf(items: readonly Element[], next: string | undefined): Page<Element, string> {
  return { items: items.slice(0, PAGE_ITEMS), next: items.length > PAGE_ITEMS ? next : undefined };
}

async function scan(
  store: Store,
  command: readonly Argument[],
  cursor: string | undefined,
  width: number,
): Promise<Page<Element, string>> {
  const [next, cells] = await store.run<ScanReply>([...command, cursor ?? "0", "COUNT", PAGE_ITEMS]);
  const items = Array.from({ length: cells.length / width }, (_, row) =>
    cells.slice(row * width, (row + 1) * width).map(bytesOf),
  );
  return { items, next: next === "0" ? undefined : next };
}

/** Leaves out the fields that have expired since the scan. */
async function withTtls(
  store: Store,
  key: Uint8Array,
  fields: readonly Element[],
): Promise<readonly Element[]> {
  if (fields.length === 0) return fields;
  const names = fields.map(([name]) => name!);
  try {
    const ttls = await store.run<number[]>(["HPTTL", key, "FIELDS", names.length, ...names]);
    return fields
      .map((field, at) => Object.assign(field, { ttlMs: ttls[at] === NO_TTL ? null : ttls[at]! }))
      .filter(({ ttlMs }) => ttlMs !== NO_FIELD);
  } catch (error) {
    if (!isUnavailable(error) && !hasCode(error, "TOO_LARGE")) throw error;
    return fields;
  }
}

/** Whether the user may not run a command, or a node of an earlier version does not know it. */
function isUnavailable(error: unknown): boolean {
  return hasCode(error, "DENIED", "COMMAND_FAILED");
}

/** Without this check, an edit would bring back a key that has expired, without its TTL. */
async function requireUnchanged(store: Store, read: readonly Argument[], shown: Uint8Array): Promise<void> {
  const value = await store.current.run<JsonBytes | number | null>(read);
  if (value === null || !isSame(bytesOf(typeof value === "number" ? String(value) : value), shown))
    throw new Error(ELEMENT_CHANGED);
}

/** Runs a command that returns 0 if it has changed nothing. */
async function change(store: Store, command: readonly Argument[], refusal: string): Promise<void> {
  if ((await store.run<number>(command)) === 0) throw new Error(refusal);
}
