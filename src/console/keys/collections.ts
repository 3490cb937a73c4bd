/** The Redis commands that read and edit each type of collection. */

import { type ElementType, KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import { utf8 } from "../../lib/bytes.ts";
import { hasCode } from "../api.ts";
import { bytesOf, type JsonBytes } from "../bytes.ts";
import * as scripts from "./edit-scripts.ts";
import type { ItemPage } from "./search.ts";
import type { Argument, Store } from "./store.ts";

/** The cells of a row, one for each column. With `hasWords`, the last column takes all remaining cells. */
export type Element = readonly Uint8Array[] & {
  /** The time that a field of a hash has left; `null`: it does not expire. Absent if that cannot be read. */
  readonly ttlMs?: number | null;
  /** In a list, the index and the first bytes of each adjacent element. */
  readonly neighbors?: readonly Argument[];
};

export interface Collection {
  readonly columns: readonly string[];
  /** The columns that the user fills in for a new or changed element. They are the last ones. */
  readonly inputs: readonly string[];
  readonly hasWords?: true;
  read(store: Store, key: Uint8Array, cursor: string | undefined, count: number): Promise<Elements>;
  /** The cells in which a search looks; by default all. */
  searched?(element: Element): readonly Uint8Array[];
  /** Completes the elements that a search has found. */
  annotate?(store: Store, key: Uint8Array, elements: readonly Element[]): Promise<readonly Element[]>;
  /**
   * `exists`: the page shows the key. If the key has expired since, an addition must not bring it back
   * without its TTL.
   */
  add(store: Store, key: Uint8Array, inputs: Element, exists: boolean): Promise<void>;
  update?(store: Store, key: Uint8Array, element: Element, inputs: Element): Promise<unknown>;
  remove(store: Store, key: Uint8Array, element: Element): Promise<unknown>;
  /** `null` removes the TTL. */
  expire?(store: Store, key: Uint8Array, element: Element, ttlMs: number | null): Promise<void>;
}

type Elements = Omit<ItemPage<Element, string>, "searched">;
type ScanReply = readonly [cursor: string, items: readonly JsonBytes[]];

const LIST_CHANGED = "the list has changed since this page was read; refresh it";
const ELEMENT_CHANGED = "the element has changed since this page was read; refresh it";
const KEY_GONE = "the key was deleted or replaced since this page was read; refresh it";
/** What the commands on the TTLs of fields return for a field that does not exist, or has no TTL. */
const NO_FIELD = -2;
const NO_TTL = -1;

export const COLLECTIONS: Readonly<Record<ElementType, Collection>> = {
  hash: {
    columns: ["Field", "Value"],
    inputs: ["Field", "Value"],
    read: (store, key, cursor, count) => scan(store, ["HSCAN", key, cursor ?? "0", "COUNT", count], 2),
    annotate: withTtls,
    add: (store, key, inputs, exists) =>
      addUnique(store, key, "HSETNX", inputs, exists && KEY_TYPE_ROWS.hash.lengthCommand),
    update: scripted(scripts.UPDATE_FIELD),
    remove: scripted(scripts.REMOVE_FIELD),
    async expire(store, key, [field], ttlMs) {
      const command = ttlMs === null ? ["HPERSIST", key] : ["HPEXPIRE", key, ttlMs];
      const [result] = await store.run<number[]>([...command, "FIELDS", 1, field!]);
      if (result === NO_FIELD) throw new Error(ELEMENT_CHANGED);
    },
  },
  list: {
    columns: ["Index", "Value"],
    inputs: ["Value"],
    async read(store, key, cursor, count) {
      const first = Number(cursor ?? 0);
      // The range includes one neighbor at each end.
      const from = Math.max(0, first - 1);
      const values = (await store.run<JsonBytes[]>(["LRANGE", key, from, first + count])).map(bytesOf);
      const neighborAt = (at: number): Argument[] =>
        values[at] ? [from + at, values[at].subarray(0, scripts.NEIGHBOR_BYTES)] : [];
      const items = values.map((value, at) =>
        Object.assign([utf8(String(from + at)), value], {
          neighbors: [...neighborAt(at - 1), ...neighborAt(at + 1)],
        }),
      );
      return firstOf(items.slice(first - from), count, String(first + count));
    },
    searched: (element) => element.slice(1),
    add: (store, key, inputs, exists) =>
      change(store, [exists ? "RPUSHX" : "RPUSH", key, ...inputs], KEY_GONE),
    update: scripted(scripts.UPDATE_AT_INDEX, LIST_CHANGED),
    remove(store, key, element) {
      const marker = crypto.getRandomValues(new Uint8Array(16));
      return scripted(scripts.REMOVE_AT_INDEX, LIST_CHANGED)(store, key, element, [marker]);
    },
  },
  set: {
    columns: ["Member"],
    inputs: ["Member"],
    read: (store, key, cursor, count) => scan(store, ["SSCAN", key, cursor ?? "0", "COUNT", count], 1),
    add: (store, key, inputs, exists) =>
      addUnique(store, key, "SADD", inputs, exists && KEY_TYPE_ROWS.set.lengthCommand),
    update: scripted(scripts.RENAME_MEMBER),
    remove: (store, key, element) => store.run(["SREM", key, ...element]),
  },
  zset: {
    columns: ["Member", "Score"],
    inputs: ["Member", "Score"],
    async read(store, key, cursor, count) {
      const first = Number(cursor ?? 0);
      const command = ["ZRANGE", key, first, first + count, "WITHSCORES"];
      const pairs = await store.run<[JsonBytes, number | string][]>(command);
      const items = pairs.map(([member, score]) => [bytesOf(member), utf8(String(score))]);
      return firstOf(items, count, String(first + count));
    },
    searched: (element) => element.slice(0, 1),
    add: (store, key, [member, score], exists) =>
      addUnique(
        store,
        key,
        "ZADD",
        ["NX", score!, member!],
        exists && KEY_TYPE_ROWS.zset.lengthCommand,
      ).catch(explainScore),
    update: (...args) => scripted(scripts.UPDATE_SCORED)(...args).catch(explainScore),
    remove: scripted(scripts.REMOVE_SCORED),
  },
  stream: {
    columns: ["ID and time", "Fields and values"],
    inputs: ["Fields and values"],
    hasWords: true,
    async read(store, key, cursor, count) {
      const command = ["XREVRANGE", key, cursor ?? "+", "-", "COUNT", count + 1];
      const entries = await store.run<[string, JsonBytes[]][]>(command);
      const items = entries.map(([id, words]) => [id, ...words].map(bytesOf));
      return firstOf(items, count, entries.at(-1)?.[0]);
    },
    add: (store, key, inputs, exists) =>
      change(store, ["XADD", key, ...(exists ? ["NOMKSTREAM"] : []), "*", ...inputs], KEY_GONE),
    remove: (store, key, [id]) => store.run(["XDEL", key, id!]),
  },
};

/** An edit by a script, whose arguments are the cells as shown, the inputs, and the neighbors. */
function scripted(script: string, changed = ELEMENT_CHANGED) {
  return (store: Store, key: Uint8Array, element: Element, inputs: Element = []): Promise<void> =>
    scripts.runEdit(store, key, script, [...element, ...inputs, ...(element.neighbors ?? [])], changed);
}

/** The node decides which scores are valid, but its error speaks of a "value" and a "float". */
function explainScore(error: Error): never {
  if (!error.message.includes("not a valid float")) throw error;
  throw new Error("the score must be a number, such as 7, -1.5 or inf", { cause: error });
}

/** With `lengthCommand`, the key must exist. */
function addUnique(
  store: Store,
  key: Uint8Array,
  command: string,
  args: readonly Argument[],
  lengthCommand: string | false,
): Promise<void> {
  if (lengthCommand)
    return scripts.runEdit(store, key, scripts.ADD, [lengthCommand, command, ...args], KEY_GONE);
  return change(store, [command, key, ...args], "another client has created the key; refresh it");
}

/** Runs a command that returns 0 or nil if it has changed nothing. */
async function change(store: Store, command: readonly Argument[], refusal: string): Promise<void> {
  if (!(await store.run(command))) throw new Error(refusal);
}

/** `items` includes the first one of the next page, if there is one. */
function firstOf(items: readonly Element[], count: number, next: string | undefined): Elements {
  return { items: items.slice(0, count), next: items.length > count ? next : undefined };
}

async function scan(store: Store, command: readonly Argument[], width: number): Promise<Elements> {
  const [next, cells] = await store.run<ScanReply>(command);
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
    // The user may not run the command, or the fields are too large for one command.
    if (!hasCode(error, "DENIED", "TOO_LARGE")) throw error;
    return fields;
  }
}
