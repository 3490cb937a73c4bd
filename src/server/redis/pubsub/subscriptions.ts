import { ByteWriter } from "../../../../protocol/cbor.ts";
import { RespWriter } from "../../../../protocol/resp/resp.ts";
import { CpuLimitExceeded, type WorkMeter } from "../../../data/work-meter.ts";
import type { ExternalAddresses } from "../../../lib/address.ts";
import { equalBytes, nameOfBytes } from "../../../lib/bytes.ts";
import { escapeGlob, globMatches, globPrefix } from "../../../lib/glob.ts";
import type { Charge } from "../../../time/time-budget.ts";

/** What a client can subscribe to. `patterns` are globs, which messages to `channels` are compared with. */
export const TOPICS = ["channels", "patterns", "shardChannels"] as const;
export type Topic = (typeof TOPICS)[number];

/** The subjects of the requests that pass a message to another node. */
export const PUBLISH_SUBJECTS = { channels: "publish", shardChannels: "publishToShard" } as const;

/** A connection that may have subscriptions. */
export interface Subscriber {
  readonly identity: { readonly user: string | undefined; readonly client: string };
  readonly protocolVersion: 2 | 3;
  /** Set for a client of the external port, which knows the nodes by these addresses. */
  readonly externalAddresses?: ExternalAddresses | undefined;
  /** Sends a message that is no reply. It is complete, and in the connection's version of the protocol. */
  push(message: Uint8Array, isBroadcast?: boolean): void;
  /** Closes the connection after the replies of earlier commands. */
  quit(): void;
  readonly connection: { disconnect(reason: string): void };
}

/** Withholds a message from the subscribers for which it returns `false`. */
export type ReceiverFilter = (subscriber: Subscriber) => boolean;

interface Subscribed {
  readonly name: Uint8Array;
  readonly subscribers: Set<Subscriber>;
}

type OwnTopics = Readonly<Record<Topic, Map<string, Subscribed>>> & { bytes: number };

/** The memory of a subscription, besides two copies of its name. */
const SUBSCRIPTION_BYTES = 600;

export function bytesOfSubscription(name: Uint8Array): number {
  return SUBSCRIPTION_BYTES + 2 * name.length;
}

/** The subscriptions of this node's Redis clients. */
export class Subscriptions {
  /** By name, one character for each byte. */
  readonly #topics: Readonly<Record<Topic, Map<string, Subscribed>>> = {
    channels: new Map(),
    patterns: new Map(),
    shardChannels: new Map(),
  };
  readonly #ofSubscriber = new Map<Subscriber, OwnTopics>();
  readonly #work: WorkMeter;
  readonly #charge: Charge;

  constructor(work: WorkMeter, charge: Charge) {
    this.#charge = charge;
    this.#work = work;
  }

  get isEmpty(): boolean {
    return this.#ofSubscriber.size === 0;
  }

  add(topic: Topic, name: Uint8Array, subscriber: Subscriber): void {
    const text = nameOfBytes(name);
    let subscribed = this.#topics[topic].get(text);
    if (subscribed === undefined) {
      subscribed = { name: new Uint8Array(name), subscribers: new Set() };
      this.#topics[topic].set(text, subscribed);
    }
    subscribed.subscribers.add(subscriber);
    let own = this.#ofSubscriber.get(subscriber);
    if (own === undefined) {
      own = { channels: new Map(), patterns: new Map(), shardChannels: new Map(), bytes: 0 };
      this.#ofSubscriber.set(subscriber, own);
    }
    if (!own[topic].has(text)) own.bytes += bytesOfSubscription(name);
    own[topic].set(text, subscribed);
  }

  remove(topic: Topic, name: Uint8Array, subscriber: Subscriber): void {
    const text = nameOfBytes(name);
    const own = this.#ofSubscriber.get(subscriber);
    const subscribed = own?.[topic].get(text);
    if (own === undefined || subscribed === undefined) return;
    own[topic].delete(text);
    own.bytes -= bytesOfSubscription(name);
    if (own.channels.size + own.patterns.size + own.shardChannels.size === 0) {
      this.#ofSubscriber.delete(subscriber);
    }
    subscribed.subscribers.delete(subscriber);
    if (subscribed.subscribers.size === 0) this.#topics[topic].delete(text);
  }

  removeAll(subscriber: Subscriber): void {
    for (const topic of TOPICS) {
      for (const name of this.namesOf(topic, subscriber)) this.remove(topic, name, subscriber);
    }
  }

  /** The names that have subscribers. */
  names(topic: Topic): readonly Uint8Array[] {
    return Array.from(this.#topics[topic].values(), ({ name }) => name);
  }

  /** The number of names that have subscribers. */
  size(topic: Topic): number {
    return this.#topics[topic].size;
  }

  /** The clients that have subscribed to `channel` by its name; `undefined` if there are none. */
  subscribersOf(channel: Uint8Array, topic: Topic = "channels"): ReadonlySet<Subscriber> | undefined {
    return this.#topics[topic].get(nameOfBytes(channel))?.subscribers;
  }

  /** The clients that have subscribed to `channel` by its name or by a pattern. */
  allSubscribersOf(channel: Uint8Array): ReadonlySet<Subscriber> {
    const byPattern = this.#patternsOf(channel).flatMap(({ subscribers }) => [...subscribers]);
    return new Set([...(this.subscribersOf(channel) ?? []), ...byPattern]);
  }

  /** The clients that have subscribed to a name for which `matches` returns `true`. */
  where(topic: Topic, matches: (name: Uint8Array) => boolean): ReadonlySet<Subscriber> {
    const matching = [...this.#topics[topic].values()].filter(({ name }) => matches(name));
    return new Set(matching.flatMap(({ subscribers }) => [...subscribers]));
  }

  has(subscriber: Subscriber): boolean {
    return this.#ofSubscriber.has(subscriber);
  }

  bytesOf(subscriber: Subscriber): number {
    return this.#ofSubscriber.get(subscriber)?.bytes ?? 0;
  }

  /** What `subscriber` has subscribed to. */
  namesOf(topic: Topic, subscriber: Subscriber): readonly Uint8Array[] {
    const own = this.#ofSubscriber.get(subscriber);
    return own === undefined ? [] : Array.from(own[topic].values(), ({ name }) => name);
  }

  /** The number of subscriptions of `subscriber`. */
  countOf(topic: Topic, subscriber: Subscriber): number {
    return this.#ofSubscriber.get(subscriber)?.[topic].size ?? 0;
  }

  /** What matches the glob `pattern`, with the number of subscribers. Throws `CpuLimitExceeded`. */
  list(topic: Topic, pattern: Uint8Array): readonly (readonly [name: Uint8Array, subscribers: number])[] {
    const literal = globPrefix(pattern);
    if (equalBytes(escapeGlob(literal), pattern)) {
      const count = this.#topics[topic].get(nameOfBytes(literal))?.subscribers.size;
      return count === undefined ? [] : [[literal, count]];
    }
    return this.#work.measure(() =>
      Array.from(this.#topics[topic].values())
        .filter(({ name }) => globMatches(pattern, name, this.#work))
        .map(({ name, subscribers }) => [name, subscribers.size]),
    );
  }

  /** How many clients would get a message; one with several subscriptions counts for each. */
  receiversOf(topic: "channels" | "shardChannels", channel: Uint8Array): number {
    let count = this.#topics[topic].get(nameOfBytes(channel))?.subscribers.size ?? 0;
    if (topic === "shardChannels") return count;
    for (const { subscribers } of this.#patternsOf(channel)) count += subscribers.size;
    return count;
  }

  /**
   * Sends a message to the subscribers of `channel`, and returns their number. A client with several
   * subscriptions counts for each.
   */
  publish(
    topic: "channels" | "shardChannels",
    channel: Uint8Array,
    content: Uint8Array,
    mayReceive?: ReceiverFilter,
  ): number {
    const direct = this.#topics[topic].get(nameOfBytes(channel));
    const word = topic === "channels" ? MESSAGE : SHARD_MESSAGE;
    let count =
      direct === undefined ? 0 : send(direct.subscribers, [word, channel, content], mayReceive, this.#charge);
    if (topic === "shardChannels") return count;
    for (const { name, subscribers } of this.#patternsOf(channel))
      count += send(subscribers, [PATTERN_MESSAGE, name, channel, content], mayReceive, this.#charge);
    return count;
  }

  /**
   * The patterns that match `channel`. They share the limit of a command. If they exceed it, the pattern that
   * is being matched is most likely a slow one, which would delay every message. Its subscribers are
   * disconnected, and the other patterns get a new limit.
   */
  #patternsOf(channel: Uint8Array): readonly Subscribed[] {
    const found: Subscribed[] = [];
    const patterns = this.#topics.patterns.values();
    let { value: pattern } = patterns.next();
    const matchRest = (): void => {
      for (; pattern !== undefined; pattern = patterns.next().value)
        if (globMatches(pattern.name, channel, this.#work)) found.push(pattern);
    };
    while (pattern !== undefined) {
      try {
        this.#work.measure(matchRest);
      } catch (error) {
        if (!(error instanceof CpuLimitExceeded)) throw error;
        for (const subscriber of [...pattern.subscribers]) {
          this.removeAll(subscriber);
          subscriber.connection.disconnect("matching its patterns has exceeded --command-cpu-ms");
        }
        pattern = patterns.next().value;
      }
    }
    return found;
  }
}

const MESSAGE = Buffer.from("message");
const PATTERN_MESSAGE = Buffer.from("pmessage");
const SHARD_MESSAGE = Buffer.from("smessage");
const STAR = 0x2a;
/** A message to this many subscribers is a broadcast; see `BroadcastOutput`. */
const BROADCAST_SUBSCRIBERS = 64;
const DELIVERY_US = 0.2;

/** The two versions of the protocol differ in the first byte. */
function send(
  subscribers: ReadonlySet<Subscriber>,
  parts: readonly Uint8Array[],
  mayReceive: ReceiverFilter | undefined,
  charge: Charge,
): number {
  const writer = new ByteWriter(64 + parts.reduce((bytes, part) => bytes + part.length + 16, 0));
  const resp = new RespWriter(writer);
  resp.protocolVersion = 3;
  resp.pushHeader(parts.length);
  for (const part of parts) resp.bulk(part);
  const push = writer.view();
  let array: Uint8Array | undefined;
  // A subscriber that is disconnected, because it reads nothing, leaves the set meanwhile.
  const count = subscribers.size;
  const isBroadcast = count >= BROADCAST_SUBSCRIBERS;
  for (const subscriber of subscribers) {
    charge(DELIVERY_US);
    if (mayReceive?.(subscriber) === false) continue;
    if (subscriber.protocolVersion === 3) {
      subscriber.push(push, isBroadcast);
      continue;
    }
    if (array === undefined) {
      array = new Uint8Array(push);
      array[0] = STAR;
    }
    subscriber.push(array, isBroadcast);
  }
  return count;
}
