/**
 * Reads a key with the commands of its type. That is the way if a server refuses DUMP, as Kvrocks does for
 * streams and documents, or if the payload has an unknown encoding, as those of HIMPORT in Redis 8.10 do.
 */
import {
  type ChunkedType,
  isChunkedType,
  type KeyType,
  keyTypeNamed,
} from "../../../../protocol/key-types.ts";
import { adjacentId, formatId, MIN_ID, parseId, type StreamId } from "../../../data/stream/id.ts";
import type { Clock } from "../../../env/env.ts";
import { nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { uncheckedDocument } from "../../../redis/rdb/module-codec.ts";
import { checkedIdempotence } from "../../../redis/rdb/stream-reader.ts";
import type { RdbGroup, RdbPending, RdbStreamState, RdbValue } from "../../../redis/rdb/value.ts";
import { type Run, scanned, withDeadlines } from "../../export/read-collection.ts";
import { settingsOf } from "../../export/read-stream.ts";
import { isUnknownCommand } from "../../index-info.ts";
import { type Collection, Refusal } from "../../items.ts";
import { wordsOf } from "../follow/units.ts";
import { ErrorReply, type RedisCommand, type RedisLink, type RedisReply } from "./redis-link.ts";
import { accepted, fieldOf, listOf, textOf } from "./redis-server.ts";

/** A connection on which several tasks may call commands in one database. */
export interface Caller {
  readonly link: RedisLink;
  call(...words: RedisCommand): Promise<RedisReply>;
}

/** Each call reads the value from its start. The iteration throws `Refusal` and `RdbError`. */
export type TypedValue =
  | { open(): RdbValue }
  | { pages(): AsyncIterable<Collection>; readonly stream?: RdbStreamState | undefined };

const PAGE_ELEMENTS = 1000;

/**
 * `problem` says why DUMP has not worked. Returns `undefined` if the key is missing. A small key is read
 * at once, so that concurrent calls share their round trips.
 */
export async function readByType(
  caller: Caller,
  clock: Clock,
  key: Uint8Array,
  problem: string,
): Promise<TypedValue | Refusal | undefined> {
  const reader = new KeyReader(caller, clock, key);
  try {
    const name = textOf(caller.link, await reader.run("TYPE", key));
    if (name === "none") return undefined;
    const type = keyTypeNamed(name);
    if (type === undefined || isChunkedType(type))
      return new Refusal(`cannot read a key of the type ${shorten(name)}: ${problem}`);
    return await reader.read(type);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return new Refusal(`${problem}, and the commands of the key's type failed too: ${error.message}`);
  }
}

/** Throws `Refusal`. */
export function readGroups(caller: Caller, clock: Clock, key: Uint8Array): Promise<RdbGroup[]> {
  return new KeyReader(caller, clock, key).groups();
}

class KeyReader {
  readonly #caller: Caller;
  readonly #link: RedisLink;
  readonly #clock: Clock;
  readonly #key: Uint8Array;

  constructor(caller: Caller, clock: Clock, key: Uint8Array) {
    this.#caller = caller;
    this.#link = caller.link;
    this.#clock = clock;
    this.#key = key;
  }

  /** Throws `Refusal` for an error that may concern only this key. */
  async run(name: string, ...args: RedisCommand): Promise<RedisReply> {
    const reply = await this.#caller.call(name, ...args);
    if (reply instanceof ErrorReply && /^(ERR|WRONGTYPE|NOPERM|NOGROUP)\b/.test(reply.text))
      throw new Refusal(shorten(reply.text));
    return accepted(this.#link, name, reply);
  }

  async read(type: Exclude<KeyType, ChunkedType>): Promise<TypedValue | undefined> {
    if (type === "string" || type === "json") {
      const reply = await this.run(type === "json" ? "JSON.GET" : "GET", this.#key);
      if (reply === null) return undefined;
      const bytes = bytesOf(reply);
      return { open: () => (type === "json" ? uncheckedDocument(() => bytes) : { type, bytes }) };
    }
    const pages = type === "stream" ? await this.#openStream() : () => this.#pages(type);
    const start = pages();
    const first = (await start.next()).value!;
    const stream = first.type === "stream" ? first.state() : undefined;
    if (!(await start.next()).done) return { pages, stream };
    if (type !== "stream" && [...first.elements].length === 0) return undefined;
    return {
      stream,
      async *pages() {
        yield first;
      },
    };
  }

  async groups(): Promise<RdbGroup[]> {
    const groups: RdbGroup[] = [];
    for (const group of listOf(this.#link, await this.run("XINFO", "GROUPS", this.#key)))
      groups.push(await this.#group(group));
    return groups;
  }

  #pages(type: "list" | "set" | "zset" | "hash"): AsyncGenerator<Collection, void> {
    if (type === "list") return this.#listPages();
    const run = async (
      name: string,
      ...args: readonly (string | number | Uint8Array)[]
    ): Promise<unknown> => {
      const reply = listOf(this.#link, await this.run(name, ...wordsOf(...args)));
      return name === "HPEXPIRETIME"
        ? reply.map((time) => this.#number(time))
        : [utf8(textOf(this.#link, reply[0])), this.#strings(reply[1])];
    };
    const pages = scanned(run as Run, this.#key, type, PAGE_ELEMENTS);
    if (type !== "hash") return pages;
    return withDeadlines(run as Run, this.#key, pages, (error) => {
      // A server without the command has no fields that expire.
      if (!(error instanceof Refusal && isUnknownCommand(error.message))) throw error;
    });
  }

  async *#listPages(): AsyncGenerator<Collection, void> {
    for (let at = 0; ; at += PAGE_ELEMENTS) {
      const elements = this.#strings(
        await this.run("LRANGE", this.#key, `${at}`, `${at + PAGE_ELEMENTS - 1}`),
      );
      yield { type: "list", elements };
      if (elements.length < PAGE_ELEMENTS) return;
    }
  }

  /** Reads the groups first, and leaves out later entries. Kvrocks omits the groups in XINFO STREAM FULL. */
  async #openStream(): Promise<() => AsyncGenerator<Collection, void>> {
    const link = this.#link;
    const groups = await this.groups();
    const info = await this.run("XINFO", "STREAM", this.#key);
    const deleted = fieldOf(link, info, "max-deleted-entry-id");
    const numberOf = (name: string): number | undefined => {
      const value = fieldOf(link, info, name);
      return value === undefined ? undefined : this.#number(value);
    };
    const settings = settingsOf(numberOf);
    const state = {
      lastId: this.#id(fieldOf(link, info, "last-generated-id")),
      maxDeletedId: deleted === undefined ? MIN_ID : this.#id(deleted),
      entriesAdded: this.#number(fieldOf(link, info, "entries-added") ?? fieldOf(link, info, "length")),
      groups,
      idempotence: settings && checkedIdempotence({ ...settings, producers: [] }),
      unreadRecords: numberOf("iids-tracked"),
    };
    return () => this.#streamPages(state);
  }

  async *#streamPages(state: RdbStreamState): AsyncGenerator<Collection, void> {
    const end = formatId(state.lastId);
    for (let start: string | undefined = "0"; start !== undefined; ) {
      const reply = await this.run("XRANGE", this.#key, start, end, "COUNT", `${PAGE_ELEMENTS}`);
      const elements = listOf(this.#link, reply).map((entry) => {
        const [id, fields] = listOf(this.#link, entry);
        return { id: this.#id(id), fields: this.#strings(fields) };
      });
      yield { type: "stream", elements, state: () => state };
      start = startAfter(elements);
    }
  }

  async #group(info: RedisReply): Promise<RdbGroup> {
    const link = this.#link;
    const name = bytesOf(fieldOf(link, info, "name"));
    const timeOf = (idleMs: RedisReply | undefined): number =>
      Math.max(0, Math.round(this.#clock.wallMs()) - this.#number(idleMs));
    const pending: (RdbPending & { readonly owner: string })[] = [];
    for (let start: string | undefined = "-"; start !== undefined; ) {
      const reply = await this.run("XPENDING", this.#key, name, start, "+", `${PAGE_ELEMENTS}`);
      const rows = listOf(link, reply).map((row) => {
        const [id, owner, idleMs, deliveries] = listOf(link, row);
        return {
          id: this.#id(id),
          owner: nameOfBytes(bytesOf(owner)),
          deliveredMs: timeOf(idleMs),
          deliveries: Math.min(this.#number(deliveries), Number.MAX_SAFE_INTEGER),
        };
      });
      pending.push(...rows);
      start = startAfter(rows);
    }
    const byOwner = Map.groupBy(pending, ({ owner }) => owner);
    const consumers = listOf(link, await this.run("XINFO", "CONSUMERS", this.#key, name)).map((consumer) => {
      const own = bytesOf(fieldOf(link, consumer, "name"));
      const idleMs = fieldOf(link, consumer, "idle");
      const inactiveMs = fieldOf(link, consumer, "inactive") ?? idleMs;
      return {
        name: own,
        seenMs: timeOf(idleMs),
        activeMs: inactiveMs === -1 ? -1 : timeOf(inactiveMs),
        pending: byOwner.get(nameOfBytes(own)) ?? [],
      };
    });
    // As in a payload, the entries that XNACK has released go to a consumer with an empty name.
    if (byOwner.has("") && consumers.every(({ name }) => name.length > 0))
      consumers.push({ name: new Uint8Array(), seenMs: timeOf(0), activeMs: -1, pending: byOwner.get("")! });
    if (consumers.reduce((sum, consumer) => sum + consumer.pending.length, 0) < pending.length)
      throw new Refusal("a pending entry belongs to no consumer");
    return {
      name,
      lastId: this.#id(fieldOf(link, info, "last-delivered-id")),
      entriesRead: this.#number(fieldOf(link, info, "entries-read") ?? -1),
      consumers,
    };
  }

  #strings(reply: RedisReply | undefined): Uint8Array[] {
    return listOf(this.#link, reply).map(bytesOf);
  }

  #id(reply: RedisReply | undefined): StreamId {
    return this.#known(parseId(bytesOf(reply)));
  }

  #number(reply: RedisReply | undefined): number {
    return this.#known(typeof reply === "number" ? reply : undefined);
  }

  #known<Value>(value: Value | undefined): Value {
    if (value === undefined) throw new Refusal(this.#link.unexpected().message);
    return value;
  }
}

function bytesOf(reply: RedisReply | undefined): Uint8Array {
  if (reply instanceof Uint8Array) return reply;
  throw new Refusal("a string of the reply is missing or too long");
}

/** Where the page after these entries begins; `undefined`: there is none. */
function startAfter(entries: readonly { readonly id: StreamId }[]): string | undefined {
  const next = entries.length < PAGE_ELEMENTS ? undefined : adjacentId(entries.at(-1)!.id, 1);
  return next && formatId(next);
}
