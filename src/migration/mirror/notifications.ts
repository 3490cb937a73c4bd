/** Learns from keyspace notifications which keys a primary of Redis changes. */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import {
  ErrorReply,
  type RedisCommand,
  type RedisLink,
  type RedisReply,
} from "../import/redis/redis-link.ts";
import { isUnknownCommand } from "../index-info.ts";
import { type Job, JobError, waited } from "../job.ts";
import { Channel } from "./channel.ts";
import { isOwnKey } from "./store.ts";

export type EventListener = (database: number, key: Uint8Array, event: string) => void;

/** The setting's letter `E` selects the first pattern, and `K` the second. Either is enough. */
const [BY_EVENT, BY_KEY] = ["__keyevent@*__:*", "__keyspace@*__:*"];
const CHANNEL = /^__key(event|space)@(\d+)__:(.*)$/s;
/** Each class of notification: its letter, a command on the probe key, and the event of that command. */
const PROBES = [
  ["l", ["LPUSH", "1"], "lpush"],
  ["s", ["SADD", "1"], "sadd"],
  ["h", ["HSET", "1", "1"], "hset"],
  ["z", ["ZADD", "1", "1"], "zadd"],
  ["t", ["XADD", "*", "1", "1"], "xadd"],
  ["d", ["JSON.SET", "$", "1"], "json.set"],
  ["$", ["SET", "1", "PX", "1"], "set"],
] as const;
/** CLIENT PAUSE may hold a probe back for this long. The other connections notice a silent server. */
const PAUSE_MS_MAX = 24 * 3_600_000;
const ATTEMPTS_MAX = 3;
/** After this time, the probe key has expired. */
const EXPIRY_MS = 3;

export class Notifications {
  readonly #job: Job;
  readonly #subscriber: Channel;
  /** The probe has its own connection, because CLIENT PAUSE may hold it back. */
  readonly #prober: Channel;
  readonly #listener: EventListener;
  readonly #probeKey: string;
  /** They wait for the replies to the subscriber's commands, in order. */
  readonly #waiters: PromiseWithResolvers<RedisReply>[] = [];
  /** The events of the probe key, and the kinds of channels on which they have come. */
  readonly #probed = new Set<string>();
  #probes: readonly (typeof PROBES)[number][] = PROBES;
  #probing: Promise<unknown> | undefined;
  #failure: unknown;

  /** `probeKey` must belong to the primary, and pass `isOwnKey`. */
  constructor(
    job: Job,
    [link, proberLink]: readonly [RedisLink, RedisLink],
    probeKey: string,
    listener: EventListener,
  ) {
    this.#job = job;
    this.#subscriber = new Channel(link);
    this.#prober = new Channel(proberLink);
    this.#probeKey = probeKey;
    this.#listener = listener;
    this.#receive().catch((error) => {
      this.#failure = error;
      for (const waiter of this.#waiters.splice(0)) waiter.reject(error);
    });
  }

  /** Subscribes, and throws unless all classes of notifications arrive. */
  async subscribe(): Promise<void> {
    for (const pattern of [BY_EVENT, BY_KEY]) await this.#call("PSUBSCRIBE", pattern);
    const refusal = await this.#probe();
    if (refusal !== undefined) throw refusal;
    this.#prober.link.silenceMsMax = PAUSE_MS_MAX;
    if (this.#probed.has("event")) await this.#call("PUNSUBSCRIBE", BY_KEY);
  }

  /** Resolves when the notifications of all earlier writes have arrived. They precede the reply to a PING. */
  async catchUp(): Promise<void> {
    await Promise.all([this.#call("PING"), this.#probing === undefined && this.#prober.ask([["PING"]])]);
  }

  /**
   * Tests the notifications again. If some are missing, `catchUp` throws from then on. A primary that refuses
   * or pauses writes passes, because operators stop the writers in those ways.
   */
  probeAgain(): Promise<unknown> {
    this.#probing ??= this.#probe().then(
      () => {
        this.#probing = undefined;
      },
      (error) => {
        this.#failure ??= error;
      },
    );
    return this.#probing;
  }

  /**
   * Writes the probe key in all ways, and throws if a notification is missing. Returns the error if the
   * primary refuses the writes.
   */
  async #probe(attempt = 1): Promise<JobError | undefined> {
    const writer = this.#prober;
    const key = this.#probeKey;
    const probes = this.#probes;
    this.#probed.clear();
    // No command is without an effect, so that the audit of events finds one for each. The string expires.
    const commands = probes.flatMap(([, [name, ...args]]): RedisCommand[] => [
      [name, key, ...args],
      ["DEL", key],
    ]);
    const replies = await writer.ask(commands.slice(0, -1));
    const errorOf = (at: number): string | undefined => {
      const error = replies.slice(2 * at, 2 + 2 * at).find((reply) => reply instanceof ErrorReply);
      return error?.text;
    };
    this.#probes = probes.filter(([letter], at) => letter !== "d" || !isUnknownCommand(errorOf(at) ?? ""));
    const error = probes
      .map((probe, at) => (this.#probes.includes(probe) ? errorOf(at) : undefined))
      .find(Boolean);
    if (error !== undefined) return writer.refusal(`the writes of the probe key ${key}`, error);
    await waited(this.#job, EXPIRY_MS, this.#job.signal);
    // A read makes the server notice the expiry.
    await writer.ask([["EXISTS", key]]);
    await this.#call("PING");
    const expected = [
      ["g", "del"],
      ...this.#probes.map(([letter, , event]) => [letter, event]),
      ["x", "expired"],
    ];
    const missing = expected.filter(([, event]) => !this.#probed.has(event!)).map(([letter]) => letter);
    if (missing.length === 0) return undefined;
    // A flush or an eviction may have removed the key before it expired.
    if (attempt < ATTEMPTS_MAX) {
      await writer.ask([["DEL", key]]);
      return this.#probe(attempt + 1);
    }
    const which =
      missing.length === expected.length
        ? "no keyspace notifications"
        : `no keyspace notifications of the classes ${missing.join(" ")}`;
    throw lacksNotifications(writer.link.name, which);
  }

  async #call(...command: readonly [string, ...string[]]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    const waiter = Promise.withResolvers<RedisReply>();
    this.#waiters.push(waiter);
    this.#subscriber.link.send([command]);
    this.#subscriber.accepted(command[0], await waiter.promise);
  }

  async #receive(): Promise<never> {
    const { link } = this.#subscriber;
    for (;;) {
      const reply = await link.receive();
      if (!Array.isArray(reply) || reply.length !== 4) {
        this.#waiters.shift()?.resolve(reply);
        continue;
      }
      const [, , channel, message] = reply;
      if (!(channel instanceof Uint8Array && message instanceof Uint8Array)) throw link.unexpected();
      const [, kind, database, rest] = CHANNEL.exec(nameOfBytes(channel)) ?? [];
      if (kind === undefined) continue;
      const [key, event] = kind === "event" ? [message, rest!] : [bytesOfName(rest!), nameOfBytes(message)];
      this.#listener(Number(database), key, event);
      if (isOwnKey(key) && nameOfBytes(key) === this.#probeKey) this.#probed.add(event).add(kind);
    }
  }
}

export function lacksNotifications(server: string, which: string): JobError {
  return new JobError(
    "NO_NOTIFICATIONS",
    `${server} refuses replication, and sends ${which}. Add the letters E and A to its setting notify-keyspace-events, or stop the programs that write, and import without --follow`,
  );
}
