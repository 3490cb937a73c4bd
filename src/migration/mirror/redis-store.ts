/** Reads a Redis server, or the primaries of a Redis Cluster. */
import { nameOfBytes } from "../../lib/bytes.ts";
import { ArraySource } from "../../redis/rdb/byte-source.ts";
import { FileSource } from "../../redis/rdb/file-source.ts";
import type { RdbChunks, RdbGroup } from "../../redis/rdb/value.ts";
import { unknownType } from "../../redis/rdb/value-skipper.ts";
import type { Source } from "../import/follow/source.ts";
import { upper, type Words } from "../import/follow/units.ts";
import { errorOfKey, NO_KEY } from "../import/redis/database-scan.ts";
import { type Databases, noteDenial } from "../import/redis/databases.ts";
import { keyspaceOf } from "../import/redis/found-items.ts";
import { problemOfAttributes } from "../import/redis/hidden-attributes.ts";
import { ErrorReply, type RedisCommand, type RedisReply, SpooledReply } from "../import/redis/redis-link.ts";
import { factsOf, fieldOf, listOf, type ServerFacts, textOf } from "../import/redis/redis-server.ts";
import { withRules } from "../import/redis/series-rules.ts";
import { type Caller, readByType, readGroups } from "../import/redis/typed-reads.ts";
import { isUnknownCommand } from "../index-info.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { Channel } from "./channel.ts";
import {
  askForKeys,
  baseMsOf,
  deadlineOf,
  type Found,
  type Store,
  type StoredKey,
  storedKeyOf,
} from "./store.ts";

/** Redis serves no other client while it collects the keys of a page. */
const PAGE_KEYS = "500";

export class RedisStore implements Store {
  readonly name: string;
  readonly source: Source;
  /** Those of the first primary. */
  readonly facts: ServerFacts;
  /** By primary. */
  readonly channels: readonly Channel[];
  /** Only for a source: TS.INFO makes Redis delete the rules whose partners have not arrived yet. */
  readsRules = false;
  hasReadRules = false;
  readonly #job: Job;
  /** Large payloads have their own connections, so that small ones do not wait behind them. */
  readonly #largeChannels: readonly Channel[];
  readonly #resources: DisposableStack;
  /** Until a connection has left database 0, it needs no permission for SELECT. */
  readonly #haveSelected = new Set<Channel>();
  #databases: Promise<Databases> | undefined;
  #refusesMemory = false;

  private constructor(
    job: Job,
    source: Source,
    facts: ServerFacts,
    channels: readonly Channel[],
    resources: DisposableStack,
  ) {
    this.name = source.name;
    this.source = source;
    this.facts = facts;
    this.channels = channels.filter((_, at) => at % 2 === 0);
    this.#job = job;
    this.#largeChannels = channels.filter((_, at) => at % 2 === 1);
    this.#resources = resources;
  }

  static async open(job: Job, source: Source): Promise<RedisStore> {
    using resources = new DisposableStack();
    const channels: Channel[] = [];
    for (const primary of [...source.primaries.keys()].flatMap((number) => [number, number])) {
      const link = resources.use(await source.connect(primary, job.signal));
      // From Redis 7.2 on, this keeps the reads from affecting eviction. Earlier versions refuse it.
      await link.call("CLIENT", "NO-TOUCH", "ON");
      channels.push(new Channel(link));
    }
    return new RedisStore(job, source, await factsOf(channels[0]!.link), channels, resources.move());
  }

  get hasExactDeadlines(): boolean {
    return this.facts.hasExactDeadlines;
  }

  async databases(): Promise<readonly number[]> {
    const databases = await this.#existing();
    noteDenial(this.#job, databases);
    return databases.numbers;
  }

  async estimateKeys(): Promise<number> {
    return (await this.#keyCounts()).reduce((sum, { keys }) => sum + keys, 0);
  }

  async countLastingKeys(number: number): Promise<number> {
    // Servers that do not count their changes, such as Kvrocks, report outdated numbers or estimates.
    const counts = this.facts.changes === undefined ? [] : await this.#keyCounts();
    return counts.reduce(
      (sum, { database, keys, expires }) => sum + (database === number ? keys - expires : 0),
      0,
    );
  }

  /** `type`: yields only the keys of this type. */
  async *scan(database: number, type?: string): AsyncGenerator<Words, void> {
    for (const channel of this.channels) {
      const { link } = channel;
      let cursor = "0";
      do {
        const command = ["SCAN", cursor, "COUNT", PAGE_KEYS, ...(type === undefined ? [] : ["TYPE", type])];
        const [reply] = (await this.#askIn(channel, database, [command])) ?? [];
        if (reply === undefined) break;
        const [next, keys] = listOf(link, channel.accepted("SCAN", reply));
        cursor = textOf(link, next);
        if (!listOf(link, keys).every((key) => key instanceof Uint8Array))
          throw channel.refusal("SCAN", "a key is too long");
        yield keys as Words;
      } while (cursor !== "0");
    }
  }

  async ask(database: number, keys: Words, commands: readonly Words[]): Promise<(readonly unknown[])[]> {
    const isMemory = upper(commands[0]![0]) === "MEMORY";
    // Each refused command would be an error in the server's statistics.
    if (isMemory && this.#refusesMemory) return Array(keys.length).fill([new Error("MEMORY is refused")]);
    const replies: (readonly unknown[])[] = Array(keys.length);
    const byPrimary = Map.groupBy(keys.keys(), (at) => this.source.primaryOf(keys[at]!));
    const askOne = async ([primary, indexes]: [number, number[]]): Promise<void> => {
      const channel = this.channels[primary]!;
      const sent = indexes.flatMap((at) => commands.map((command) => [...command, keys[at]!]));
      const received = (await this.#askIn(channel, database, sent)) ?? sent.map(() => null);
      for (const [position, at] of indexes.entries())
        replies[at] = commands.map((command, i) => {
          const reply = received[position * commands.length + i]!;
          if (!(reply instanceof ErrorReply)) return reply;
          const name = upper(command[0]);
          const isUnknown = isUnknownCommand(reply.text);
          if (isMemory && (isUnknown || /^NOPERM .* to run /.test(reply.text))) this.#refusesMemory = true;
          else if (errorOfKey(reply) === undefined || (isUnknown && name !== "DUMP"))
            throw channel.refusal(name, reply.text);
          return new Error(reply.text);
        });
    };
    await Promise.all([...byPrimary].map(askOne));
    return replies;
  }

  async readLarge(database: number, key: Uint8Array): Promise<Found> {
    const channel = this.#largeChannels[this.source.primaryOf(key)]!;
    const replies = await askForKeys(this, async (commands) => {
      const sent = commands.map((command) => [...command, key]);
      return [(await this.#askIn(channel, database, sent)) ?? []];
    });
    const [payload = null, time] = replies[0]!;
    const baseMs = baseMsOf(this, this.#job.env.clock);
    let problem = errorOfKey(payload);
    if (problem === undefined && channel.accepted("DUMP", payload) === null) return undefined;
    if (errorOfKey(time) !== undefined) return new Refusal(errorOfKey(time));
    if (channel.accepted("PEXPIRETIME", time!) === NO_KEY) return undefined;
    if (problem === undefined) {
      if (!(payload instanceof Uint8Array || payload instanceof SpooledReply))
        throw channel.link.unexpected();
      const found =
        payload instanceof SpooledReply
          ? storedKeyOf(new FileSource(payload.file, 0, payload.length), undefined, time, baseMs)
          : storedKeyOf(new ArraySource(payload), payload, time, baseMs);
      if (typeof found === "object" && "open" in found) return this.complete(database, key, found);
      if (typeof found !== "number") return found;
      problem = unknownType(found).message;
    }
    const value = await readByType(this.#callerOf(channel, database), this.#job.env.clock, key, problem);
    if (value === undefined || value instanceof Refusal) return value;
    return { ...value, deadlineMs: deadlineOf(time, baseMs), bytes: 0 };
  }

  complete(database: number, key: Uint8Array, found: StoredKey): Found | Promise<Found> {
    if (!("open" in found) || !(found.mayHideAttributes || (this.readsRules && found.isSeries))) return found;
    const { link, call } = this.#callerOf(this.channels[this.source.primaryOf(key)]!, database);
    if (found.mayHideAttributes)
      return problemOfAttributes({ link, call }, key).then((problem) =>
        problem ? new Refusal(problem) : found,
      );
    return call("TS.INFO", key).then((info) => {
      const subject = { keyspace: keyspaceOf(database), key };
      const open = withRules(this.#job, subject, [link, info], found.open as () => RdbChunks);
      this.hasReadRules ||= open !== undefined;
      return open === undefined ? found : { ...found, payload: undefined, open };
    });
  }

  /** Throws `Refusal`. */
  consumerGroups(database: number, key: Uint8Array): Promise<RdbGroup[]> {
    const channel = this.#largeChannels[this.source.primaryOf(key)]!;
    return readGroups(this.#callerOf(channel, database), this.#job.env.clock, key);
  }

  /** All primaries of a Redis Cluster are expected to have the libraries of the first. */
  async libraries(): Promise<ReadonlyMap<string, Uint8Array>> {
    const [channel] = this.channels as [Channel];
    const { link } = channel;
    const [reply] = await channel.ask([["FUNCTION", "LIST", "WITHCODE"]]);
    // A service without the command has no functions either.
    if (reply instanceof ErrorReply && isUnknownCommand(reply.text)) return new Map();
    return new Map(
      listOf(link, channel.accepted("FUNCTION LIST", reply!)).map((library) => {
        const [name, code] = [fieldOf(link, library, "library_name"), fieldOf(link, library, "library_code")];
        if (!(name instanceof Uint8Array && code instanceof Uint8Array)) throw link.unexpected();
        return [nameOfBytes(name), code];
      }),
    );
  }

  async keepAlive(): Promise<void> {
    await Promise.all([...this.channels, ...this.#largeChannels].map((channel) => channel.ask([["PING"]])));
  }

  [Symbol.dispose](): void {
    this.#resources.dispose();
  }

  #callerOf(channel: Channel, database: number): Caller {
    return {
      link: channel.link,
      call: async (...words) => (await this.#askIn(channel, database, [words]))![0]!,
    };
  }

  /** Returns `undefined` if the server lacks the database. */
  async #askIn(
    channel: Channel,
    database: number,
    commands: readonly RedisCommand[],
  ): Promise<RedisReply[] | undefined> {
    if (database === 0 && !this.#haveSelected.has(channel)) return channel.ask(commands);
    const { numbers, denial } = await this.#existing();
    if (denial === undefined && !numbers.includes(database)) return undefined;
    this.#haveSelected.add(channel);
    const replies = await channel.ask([["SELECT", `${database}`], ...commands]);
    channel.accepted("SELECT", replies.shift()!);
    return replies;
  }

  #existing(): Promise<Databases> {
    this.#databases ??= this.source.databases(this.#job.signal);
    return this.#databases;
  }

  async #keyCounts(): Promise<Record<"database" | "keys" | "expires", number>[]> {
    const texts = await Promise.all(this.channels.map((channel) => channel.info("keyspace")));
    return Array.from(
      texts.join("").matchAll(/^db(\d+):keys=(\d+)(?:,expires=(\d+))?/gm),
      ([, database, keys, expires = keys]) => ({
        database: Number(database),
        keys: Number(keys),
        expires: Number(expires),
      }),
    );
  }
}
