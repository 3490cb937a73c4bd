/**
 * Reads a key with the commands of its type. That is the way if a server refuses DUMP, as Kvrocks does for
 * streams and documents, or if the payload has an unknown encoding, as those of HIMPORT in Redis 8.10 do.
 */
import { type KeyType, keyTypeNamed } from "../../../../protocol/key-types.ts";
import { adjacentId, formatId, MIN_ID, parseId, type StreamId } from "../../../data/stream/id.ts";
import type { Clock } from "../../../env/env.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { parseDouble } from "../../../redis/arguments.ts";
import { uncheckedDocument } from "../../../redis/rdb/module-codec.ts";
import type { RdbField, RdbGroup, RdbPending, RdbValue } from "../../../redis/rdb/value.ts";
import { SeenMembers } from "../../export/seen-members.ts";
import { isUnknownCommand } from "../../index-info.ts";
import { type Collection, Refusal } from "../../items.ts";
import { ErrorReply, type RedisCommand, type RedisLink, type RedisReply } from "./redis-link.ts";
import { accepted, fieldOf, listOf, textOf } from "./redis-server.ts";

/** A connection on which several tasks may call commands in one database. */
export interface Caller {
  readonly link: RedisLink;
  call(...words: RedisCommand): Promise<RedisReply>;
}

/** Each call reads the value from its start. The iteration throws `Refusal` and `RdbError`. */
export type TypedValue = { open(): RdbValue } | { pages(): AsyncIterable<Collection> };

/** Reads the page at a position. `next` is `undefined` after the last one. */
type ReadPage = (position: string) => Promise<{ page: Collection; next: string | undefined }>;

const PAGE_ELEMENTS = 1000;
const NO_FIELD = -2;

/**
 * `problem` says why DUMP has not worked. Returns `undefined` if the key is missing. The first page is read
 * at once, so that concurrent calls read small keys in a few round trips.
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
    if (type === undefined || type === "bloom")
      return new Refusal(`cannot read a key of the type ${shorten(name)}: ${problem}`);
    return await reader.read(type);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return new Refusal(`${problem}, and the commands of the key's type failed too: ${error.message}`);
  }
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

  async read(type: Exclude<KeyType, "bloom">): Promise<TypedValue | undefined> {
    if (type === "string" || type === "json") {
      const reply = await this.run(type === "json" ? "JSON.GET" : "GET", this.#key);
      if (reply === null) return undefined;
      const bytes = bytesOf(reply);
      return { open: () => (type === "json" ? uncheckedDocument(() => bytes) : { type, bytes }) };
    }
    let readPage: ReadPage = (position) => this.#listPage(position);
    if (type === "stream") readPage = await this.#openStream();
    else if (type !== "list") readPage = (position) => this.#scanPage(type, position);
    const first = await readPage("0");
    if (type !== "stream" && first.next === undefined && [...first.page.elements].length === 0)
      return undefined;
    return {
      async *pages() {
        const seen = new SeenMembers();
        for (let { page, next } = first; ; { page, next } = await readPage(next)) {
          yield withoutRepeats(page, seen);
          if (next === undefined) return;
        }
      },
    };
  }

  async #listPage(start: string): ReturnType<ReadPage> {
    const end = Number(start) + PAGE_ELEMENTS;
    const elements = this.#strings(await this.run("LRANGE", this.#key, start, `${end - 1}`));
    return { page: { type: "list", elements }, next: elements.length < PAGE_ELEMENTS ? undefined : `${end}` };
  }

  async #scanPage(type: "set" | "zset" | "hash", cursor: string): ReturnType<ReadPage> {
    const command = `${type[0]!.toUpperCase()}SCAN`;
    const reply = await this.run(command, this.#key, cursor, "COUNT", `${PAGE_ELEMENTS}`);
    const [following, list] = listOf(this.#link, reply);
    const next = textOf(this.#link, following) === "0" ? undefined : textOf(this.#link, following);
    const strings = this.#strings(list);
    if (type === "set") return { page: { type, elements: strings }, next };
    const pairs = Array.from(
      { length: strings.length / 2 },
      (_, at) => [strings[2 * at]!, strings[2 * at + 1]!] as const,
    );
    if (type === "zset") {
      const elements = pairs.map(([member, score]) => ({ member, score: this.#known(parseDouble(score)) }));
      return { page: { type, elements }, next };
    }
    const elements = pairs.length === 0 ? [] : await this.#withDeadlines(pairs);
    return { page: { type, elements, hasDeadlines: elements.some(({ length }) => length === 3) }, next };
  }

  async #withDeadlines(fields: readonly RdbField[]): Promise<readonly RdbField[]> {
    const names = fields.map(([name]) => name);
    const reply = await this.#caller.call("HPEXPIRETIME", this.#key, "FIELDS", `${names.length}`, ...names);
    // A server without the command has no fields that expire.
    if (reply instanceof ErrorReply && isUnknownCommand(reply.text)) return fields;
    if (reply instanceof ErrorReply) throw new Refusal(shorten(reply.text));
    const deadlines = listOf(this.#link, reply);
    return fields.flatMap(([name, value], at): RdbField[] => {
      const deadlineMs = this.#number(deadlines[at]);
      return deadlineMs === NO_FIELD ? [] : [deadlineMs < 0 ? [name, value] : [name, value, deadlineMs]];
    });
  }

  /** Reads the groups first, and leaves out later entries. Kvrocks omits the groups in XINFO STREAM FULL. */
  async #openStream(): Promise<ReadPage> {
    const link = this.#link;
    const groups: RdbGroup[] = [];
    for (const group of listOf(link, await this.run("XINFO", "GROUPS", this.#key)))
      groups.push(await this.#group(group));
    const info = await this.run("XINFO", "STREAM", this.#key);
    const deleted = fieldOf(link, info, "max-deleted-entry-id");
    const state = {
      lastId: this.#id(fieldOf(link, info, "last-generated-id")),
      maxDeletedId: deleted === undefined ? MIN_ID : this.#id(deleted),
      entriesAdded: this.#number(fieldOf(link, info, "entries-added") ?? fieldOf(link, info, "length")),
      groups,
    };
    return async (start) => {
      const reply = await this.run(
        "XRANGE",
        this.#key,
        start,
        formatId(state.lastId),
        "COUNT",
        `${PAGE_ELEMENTS}`,
      );
      const elements = listOf(link, reply).map((entry) => {
        const [id, fields] = listOf(link, entry);
        return { id: this.#id(id), fields: this.#strings(fields) };
      });
      return { page: { type: "stream", elements, state: () => state }, next: startAfter(elements) };
    };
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
          deliveries: this.#number(deliveries),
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

/** A scan may return a member several times. */
function withoutRepeats(page: Collection, seen: SeenMembers): Collection {
  switch (page.type) {
    case "set":
      return { ...page, elements: [...page.elements].filter((member) => seen.add(member)) };
    case "zset":
      return { ...page, elements: [...page.elements].filter(({ member }) => seen.add(member)) };
    case "hash":
      return { ...page, elements: [...page.elements].filter(([field]) => seen.add(field)) };
    default:
      return page;
  }
}
