/**
 * The events that name the changes of keys, with one row for each. The log stores the name with each
 * mutation, and watches and keyspace notifications report it. Never remove a row, because older logs may
 * contain its event.
 */
import type { KeyType } from "../../protocol/key-types.ts";
import { TIME_SERIES_EVENTS } from "./time-series/events.ts";
import { VECTOR_SET_EVENTS } from "./vector-sets/events.ts";

interface EventRow {
  /**
   * The type of the keys that the event concerns. The log stores no type with a splice, so a watch takes the
   * type from here. `test/generated/watch-types.test.ts` compares it with the keys that each command edits.
   */
  readonly type: KeyType | "any";
  /** The letter that selects the event in `notify-keyspace-events`. `undefined`: it is never published. */
  readonly class: "g" | "$" | "l" | "s" | "h" | "z" | "t" | "d" | "x" | "e" | "m" | "n" | undefined;
  /** The server causes the event by itself, so it is never the write of a client. */
  readonly isAutomatic?: true;
  /**
   * A command may report the event without a mutation, although it has not removed the last element. Any
   * other event without a mutation, followed by `del`, tells a restore that the collection was emptied.
   */
  readonly neverEmpties?: true;
}

const EVENTS = {
  copy_to: { type: "any", class: "g" },
  del: { type: "any", class: "g" },
  expire: { type: "any", class: "g", neverEmpties: true },
  move_from: { type: "any", class: "g" },
  move_to: { type: "any", class: "g" },
  persist: { type: "any", class: "g", neverEmpties: true },
  rename_from: { type: "any", class: "g" },
  rename_to: { type: "any", class: "g" },
  restore: { type: "any", class: "g" },

  append: { type: "string", class: "$" },
  incrby: { type: "string", class: "$" },
  incrbyfloat: { type: "string", class: "$" },
  pfadd: { type: "string", class: "$" },
  set: { type: "string", class: "$" },
  setbit: { type: "string", class: "$" },
  setrange: { type: "string", class: "$" },

  linsert: { type: "list", class: "l" },
  lpop: { type: "list", class: "l" },
  lpush: { type: "list", class: "l" },
  lrem: { type: "list", class: "l" },
  lset: { type: "list", class: "l" },
  ltrim: { type: "list", class: "l" },
  rpop: { type: "list", class: "l" },
  rpush: { type: "list", class: "l" },
  sortstore: { type: "list", class: "l" },

  sadd: { type: "set", class: "s" },
  sdiffstore: { type: "set", class: "s" },
  sinterstore: { type: "set", class: "s" },
  spop: { type: "set", class: "s" },
  srem: { type: "set", class: "s" },
  sunionstore: { type: "set", class: "s" },

  hdel: { type: "hash", class: "h" },
  hexpire: { type: "hash", class: "h", neverEmpties: true },
  hexpired: { type: "hash", class: "h", isAutomatic: true },
  hincrby: { type: "hash", class: "h" },
  hincrbyfloat: { type: "hash", class: "h" },
  hpersist: { type: "hash", class: "h" },
  hset: { type: "hash", class: "h" },

  georadiusstore: { type: "zset", class: "z" },
  geosearchstore: { type: "zset", class: "z" },
  zadd: { type: "zset", class: "z" },
  zdiffstore: { type: "zset", class: "z" },
  zincr: { type: "zset", class: "z" },
  zinterstore: { type: "zset", class: "z" },
  zpopmax: { type: "zset", class: "z" },
  zpopmin: { type: "zset", class: "z" },
  zrangestore: { type: "zset", class: "z" },
  zrem: { type: "zset", class: "z" },
  zremrangebylex: { type: "zset", class: "z" },
  zremrangebyrank: { type: "zset", class: "z" },
  zremrangebyscore: { type: "zset", class: "z" },
  zunionstore: { type: "zset", class: "z" },

  xadd: { type: "stream", class: "t" },
  xdel: { type: "stream", class: "t" },
  "xgroup-create": { type: "stream", class: "t" },
  "xgroup-createconsumer": { type: "stream", class: "t" },
  "xgroup-delconsumer": { type: "stream", class: "t" },
  "xgroup-destroy": { type: "stream", class: "t" },
  "xgroup-setid": { type: "stream", class: "t" },
  xsetid: { type: "stream", class: "t" },
  xtrim: { type: "stream", class: "t", neverEmpties: true },

  "json.arrappend": { type: "json", class: "d" },
  "json.arrinsert": { type: "json", class: "d" },
  "json.arrpop": { type: "json", class: "d" },
  "json.arrtrim": { type: "json", class: "d" },
  "json.clear": { type: "json", class: "d" },
  "json.del": { type: "json", class: "d" },
  "json.merge": { type: "json", class: "d" },
  "json.mset": { type: "json", class: "d" },
  "json.numincrby": { type: "json", class: "d" },
  "json.nummultby": { type: "json", class: "d" },
  "json.numpowby": { type: "json", class: "d" },
  "json.set": { type: "json", class: "d" },
  "json.strappend": { type: "json", class: "d" },
  "json.toggle": { type: "json", class: "d" },

  expired: { type: "any", class: "x", isAutomatic: true },
  evicted: { type: "any", class: "e", isAutomatic: true },
  keymiss: { type: "any", class: "m" },
  new: { type: "any", class: "n" },

  // Redis publishes no event for filters and sketches. A watch needs these names to learn the type of the
  // key.
  "bf.add": { type: "bloom", class: undefined },
  "bf.loadchunk": { type: "bloom", class: undefined },
  "bloom.loadchunk": { type: "bloom", class: undefined },
  "bf.reserve": { type: "bloom", class: undefined },
  "cf.reserve": { type: "cuckoo", class: undefined },
  "cf.add": { type: "cuckoo", class: undefined },
  "cf.del": { type: "cuckoo", class: undefined },
  "cf.compact": { type: "cuckoo", class: undefined },
  "cf.loadchunk": { type: "cuckoo", class: undefined },
  "cuckoo.loadchunk": { type: "cuckoo", class: undefined },
  "cms.init": { type: "cms", class: undefined },
  "cms.incrby": { type: "cms", class: undefined },
  "cms.merge": { type: "cms", class: undefined },
  "cms.loadchunk": { type: "cms", class: undefined },
  "topk.reserve": { type: "topk", class: undefined },
  "topk.add": { type: "topk", class: undefined },
  "topk.loadchunk": { type: "topk", class: undefined },
  "tdigest.create": { type: "tdigest", class: undefined },
  "tdigest.add": { type: "tdigest", class: undefined },
  "tdigest.merge": { type: "tdigest", class: undefined },
  "tdigest.reset": { type: "tdigest", class: undefined },
  "tdigest.loadchunk": { type: "tdigest", class: undefined },
  ...TIME_SERIES_EVENTS,
  ...VECTOR_SET_EVENTS,
  /** Precedes a `json.del` that deletes its key only because the document has become empty. */
  "json.emptied": { type: "json", class: undefined },

  /** `FLUSH_EVENT` */
  flushdb: { type: "any", class: undefined },
  /** `NO_EVENT`. A watch reports it for changes of pending entries, such as XACK makes. */
  "": { type: "stream", class: undefined },
} as const satisfies Readonly<Record<string, EventRow>>;

/** An event that this version writes. An event from a log or a peer is a plain string. */
export type EventName = keyof typeof EVENTS;

const ROWS: ReadonlyMap<string, EventRow> = new Map(Object.entries(EVENTS));

/** Returns `undefined` for an event that only a newer version knows. */
export function eventRowOf(name: string): EventRow | undefined {
  return ROWS.get(name);
}

/** Whether any letter of `notify-keyspace-events` selects the event. `A` selects an unknown event. */
export function isPublished(name: string): boolean {
  const row = ROWS.get(name);
  return row === undefined || row.class !== undefined;
}

/**
 * Whether the letters of `notify-keyspace-events` select an event. `A` stands for all classes but `m` and
 * `n`.
 */
export function selects(letters: string, name: string): boolean {
  const row = ROWS.get(name);
  if (row === undefined) return letters.includes("A");
  if (row.class === undefined) return false;
  return letters.includes(row.class) || (row.class !== "m" && row.class !== "n" && letters.includes("A"));
}
