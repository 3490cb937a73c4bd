/**
 * Disconnects the subscribers that have missed a message. A subscriber of Redis misses messages only while it
 * is disconnected, so that is how programs learn of a loss.
 *
 * The publisher's node remembers the channels of the messages that another node has not confirmed, and
 * reports them when it reaches that node again. For example, n3 is frozen while a client of n1 publishes to
 * `news`. When n3 resumes, it closes the connections that had subscribed to `news` or to `n*` by then. Its
 * other subscribers stay. `lost-publishers.ts` covers the nodes that cannot report any more.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { isMultiBlock, type PublishedMessage, type Step } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { bytesOfName, nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { namesSentinelEvents } from "../sentinel/sentinel-events.ts";
import type { RoundDependencies } from "../sharing/rounds.ts";
import type { KeyNotifications } from "./key-notifications.ts";
import { type Subscriber, type Subscriptions, TOPICS } from "./subscriptions.ts";

interface Dependencies extends Pick<RoundDependencies, "clock" | "cluster" | "handler" | "log"> {
  readonly subscriptions: Subscriptions;
  readonly keyNotifications: Pick<KeyNotifications, "review">;
  readonly isConnected: (node: NodeId) => boolean;
}

/** A key of `Losses` is one of these letters and the channel. */
const LETTERS = { channels: "c", shardChannels: "s" } as const;
/** The key that stands for all channels. */
const ANY = "";
/** Beyond this length of the keys for one node, further channels count as `ANY`. */
const KEY_BYTES_MAX = 64 * 1024;
/** Keyspace notifications and invalidations come from the subscriber's own node. */
const OWN_CHANNEL = /^__(keyspace@|keyevent@|redis__:)/;

/** The channels in which one node may have missed messages, each with the time of the last loss. */
class Losses {
  readonly times = new Map<string, number>();
  #keyBytes = 0;

  add(key: string, lostMs: number): void {
    if (!this.times.has(key)) this.#keyBytes += key.length;
    const kept = this.#keyBytes <= KEY_BYTES_MAX || this.times.has(key) ? key : ANY;
    this.times.set(kept, Math.max(lostMs, this.times.get(kept) ?? lostMs));
  }
}

export class LostMessages {
  readonly #deps: Dependencies;
  readonly #unreported = new Map<NodeId, Losses>();
  readonly #subscribedMs = new WeakMap<Subscriber, number>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** To be called before a client subscribes. Earlier losses do not concern a new subscriber. */
  subscribing(client: Subscriber): void {
    if (!this.#deps.subscriptions.has(client)) this.#subscribedMs.set(client, this.#deps.clock.nowMs());
  }

  /** Records that `node` has not confirmed a message. */
  add(node: NodeId, { topic, channel }: PublishedMessage): void {
    this.#add(node, LETTERS[topic] + nameOfBytes(channel), this.#deps.clock.nowMs());
  }

  /** To be called if the outcome of a script or transaction is unknown. Its messages were in the response. */
  addStep({ step, scripts }: { readonly step: Step; readonly scripts: readonly Script[] }): void {
    const words = [...(isMultiBlock(step) ? step.commands.flat() : step), ...scripts.map(({ text }) => text)];
    if (!words.some((word) => /publish/i.test(nameOfBytes(word)))) return;
    const { clock, cluster } = this.#deps;
    for (const { id } of cluster.topology()?.nodes ?? []) this.#add(id, ANY, clock.nowMs());
  }

  /** Disconnects this node's subscribers, which may have missed any message up to `lostMs`. */
  disconnectAll(lostMs: number): void {
    this.#disconnect(ANY, lostMs);
  }

  /**
   * Sends the reports that are due. The server calls it several times a second, and on each new connection to
   * a peer, so that the report precedes the next message.
   */
  report(): void {
    const { cluster, isConnected } = this.#deps;
    for (const [node, losses] of [...this.#unreported]) {
      if (node === cluster.self || isConnected(node)) this.#send(node, losses);
      else if (!cluster.topology()?.nodes.some(({ id }) => id === node)) this.#unreported.delete(node);
    }
  }

  /** Responds to the subject `lostMessages`. A delay of the report makes its losses seem later. */
  respond({ content }: RedisClients): ClientResponse {
    const nowMs = this.#deps.clock.nowMs();
    for (const reader = new CborReader(content); reader.remaining > 0; )
      this.#disconnect(nameOfBytes(reader.bytes()), nowMs - reader.uint());
    return { kind: "boolean", value: true };
  }

  #add(node: NodeId, key: string, lostMs: number): void {
    this.#unreported.getOrInsertComputed(node, () => new Losses()).add(key, lostMs);
  }

  #send(node: NodeId, { times }: Losses): void {
    const { clock, cluster, handler } = this.#deps;
    this.#unreported.delete(node);
    const writer = new ByteWriter(256);
    for (const [key, lostMs] of times) {
      writer.bytes(bytesOfName(key));
      writer.uint(Math.floor(clock.nowMs() - lostMs));
    }
    const reply: ReplySink["reply"] = (_requestId, response) => {
      // A node of version 0.9.0 replies BAD_REQUEST.
      if (response.kind !== "error" || response.error === "BAD_REQUEST") return;
      for (const [key, lostMs] of times) this.#add(node, key, lostMs);
    };
    const report = { subject: "lostMessages", name: utf8(cluster.self), content: writer.view() } as const;
    handler.execute({ kind: "redisClients", node, ...report }, { reply }, 0, "forward");
  }

  #disconnect(key: string, lostMs: number): void {
    const { keyNotifications, log, subscriptions } = this.#deps;
    const affected = [...this.#subscribersOf(key)].filter((one) => this.#subscribedMs.get(one)! <= lostMs);
    if (affected.length === 0) return;
    log.warn("disconnected subscribers that may have missed messages", { subscribers: affected.length });
    for (const subscriber of affected) {
      subscriptions.removeAll(subscriber);
      // With RESP3, the connection may have commands in flight, which must get their replies.
      subscriber.quit();
    }
    keyNotifications.review();
  }

  #subscribersOf(key: string): ReadonlySet<Subscriber> {
    const { subscriptions } = this.#deps;
    if (key === ANY) return new Set(TOPICS.flatMap((topic) => [...subscriptions.where(topic, isForClients)]));
    const channel = bytesOfName(key.slice(1));
    return key[0] === LETTERS.channels
      ? subscriptions.allSubscribersOf(channel)
      : (subscriptions.subscribersOf(channel, "shardChannels") ?? new Set());
  }
}

/** Whether a subscription is meant for the messages that clients publish. */
function isForClients(name: Uint8Array): boolean {
  return !namesSentinelEvents(name) && !OWN_CHANNEL.test(nameOfBytes(name));
}
