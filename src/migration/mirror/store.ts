/** What a mirror and `flotilla compare` read from a Redis server and from the cluster. */
import type { Clock } from "../../env/env.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { ArraySource, type ByteSource } from "../../redis/rdb/byte-source.ts";
import { openValue } from "../../redis/rdb/found-value.ts";
import { DEADLINE_MS_MAX } from "../difference.ts";
import { type Words, wordsOf } from "../import/follow/units.ts";
import { findInPayload, isSeries, NO_KEY } from "../import/redis/database-scan.ts";
import { mayHideAttributes } from "../import/redis/hidden-attributes.ts";
import type { TypedValue } from "../import/redis/typed-reads.ts";
import { Refusal } from "../items.ts";

export interface Store {
  /** For messages, such as `the cluster` or `10.0.0.1:6379`. */
  readonly name: string;
  /** `false`: the store predates PEXPIRETIME, so its deadlines are only approximate. */
  readonly hasExactDeadlines: boolean;
  /** The databases that exist, with or without keys. */
  databases(): Promise<readonly number[]>;
  estimateKeys(): Promise<number>;
  /** How many keys without an expiry time the store counts; 0 if it has no exact count. */
  countLastingKeys?(database: number): Promise<number>;
  /** Yields each key that exists during the whole scan at least once. */
  scan(database: number): AsyncIterable<Words>;
  /**
   * Sends each of `commands` for each key, with the key as the last argument. Returns the replies by key. An
   * `Error` concerns only its key. The replies are `null` in a database that the store lacks.
   */
  ask(database: number, keys: Words, commands: readonly Words[]): Promise<(readonly unknown[])[]>;
  /** Reads a key of any size. The result is valid until the next call. */
  readLarge(database: number, key: Uint8Array): Promise<Found>;
  /** Adds to keys of `readSmall` what their payloads lack, or else refuses them. */
  complete?(database: number, key: Uint8Array, found: StoredKey): Found | Promise<Found>;
  /** The code of the function libraries, by `nameOfBytes` of their names. */
  libraries(): Promise<ReadonlyMap<string, Uint8Array>>;
  /** Keeps a server from closing idle connections. */
  keepAlive?(): Promise<void>;
}

/** `undefined`: the key is missing. */
export type Found = StoredKey | Refusal | undefined;

/**
 * A value can be read any number of times. `open` reads a copy of it. `pages` reads the store again, and
 * throws `Vanished` if the key is gone. Both throw `Refusal` and `RdbError`.
 */
export type StoredKey = {
  /** In milliseconds since the Unix epoch; `undefined`: the key does not expire. */
  readonly deadlineMs: number | undefined;
  /** The length of the payload, or an estimate. */
  readonly bytes: number;
  readonly isSeries?: boolean;
  readonly mayHideAttributes?: boolean;
  /** The result of DUMP, if it is in memory. */
  readonly payload?: Uint8Array | undefined;
} & TypedValue;

/**
 * The result of `readSmall` for a key that needs `Store.readLarge`: a large one, or one without a payload.
 */
export const TOO_LARGE = Symbol("too large");
/** A key that takes more memory than this is read alone. */
export const SMALL_BYTES_MAX = 256 * 1024;
/** The beginning of the keys that a mirror keeps in Redis for itself. */
export const OWN_PREFIX = "flotilla:mirror:";

const OWN_KEY = new RegExp(`^${OWN_PREFIX}(export|probe:[0-9a-z]{1,7})$`);
const DUMP = wordsOf("DUMP");
const PEXPIRETIME = wordsOf("PEXPIRETIME");
const PTTL = wordsOf("PTTL");
const EXISTS = wordsOf("EXISTS");

/** The export mark, or a probe key. */
export function isOwnKey(key: Uint8Array): boolean {
  return key[0] === OWN_PREFIX.charCodeAt(0) && OWN_KEY.test(nameOfBytes(key));
}

export async function readSmall(
  store: Store,
  database: number,
  keys: Words,
  clock: Clock,
): Promise<(Found | typeof TOO_LARGE)[]> {
  const replies = await askForKeys(store, (commands) => store.ask(database, keys, commands));
  const baseMs = baseMsOf(store, clock);
  const all = replies.map(([payload, time]) => {
    if (payload === null) return undefined;
    if (!(payload instanceof Uint8Array)) return TOO_LARGE;
    const found = storedKeyOf(new ArraySource(payload), payload, time, baseMs);
    return typeof found === "number" ? TOO_LARGE : found;
  });
  return Promise.all(
    all.map((found, at) =>
      typeof found === "object" && "open" in found
        ? (store.complete?.(database, keys[at]!, found) ?? found)
        : found,
    ),
  );
}

/** Returns the payload and the expiry time of each key. `ask` sends commands as `Store.ask` does. */
export async function askForKeys<Reply>(
  { hasExactDeadlines }: Store,
  ask: (commands: readonly Words[]) => Promise<(readonly Reply[])[]>,
): Promise<(readonly Reply[])[]> {
  if (hasExactDeadlines) return ask([DUMP, PEXPIRETIME]);
  // A time to live would be outdated after waiting behind large payloads.
  const payloads = await ask([DUMP]);
  return (await ask([PTTL])).map((time, at) => [...payloads[at]!, ...time]);
}

/** What to add to the expiry times that have just arrived. No key expires early in a copy. */
export function baseMsOf({ hasExactDeadlines }: Store, clock: Clock): number {
  return hasExactDeadlines ? 0 : Math.ceil(clock.wallMs()) + 1;
}

/** `time` comes from `askForKeys`. A number is an unknown RDB type. */
export function storedKeyOf(
  source: ByteSource,
  payload: Uint8Array | undefined,
  time: unknown,
  baseMs: number,
): Found | number {
  if (time instanceof Error) return new Refusal(time.message);
  if (time === NO_KEY) return undefined;
  const found = findInPayload(source);
  if (typeof found !== "object") return typeof found === "string" ? new Refusal(found) : found;
  return {
    deadlineMs: deadlineOf(time, baseMs),
    bytes: source.remaining,
    isSeries: isSeries(found),
    mayHideAttributes: mayHideAttributes(found),
    payload,
    open: () => openValue(found),
  };
}

export function deadlineOf(time: unknown, baseMs = 0): number | undefined {
  return Number(time) < 0 ? undefined : Math.min(baseMs + Number(time), DEADLINE_MS_MAX);
}

/** Yields the keys of `store` that `other` lacks. */
export async function* extraKeys(store: Store, other: Store, database: number): AsyncGenerator<Words, void> {
  for await (const keys of store.scan(database)) {
    const replies = await other.ask(database, keys, [EXISTS]);
    yield keys.filter((_, at) => replies[at]![0] !== 1);
  }
}
