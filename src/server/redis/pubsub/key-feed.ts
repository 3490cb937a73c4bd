/**
 * The key events of the whole cluster, each once and in the order of its group. The feed reads from this
 * node's replicas and from those of all other nodes. So it needs no change when a leader dies or a replica
 * moves, and the first copy of an event arrives without delay.
 */
import { utf8 } from "../../../lib/bytes.ts";
import { FeedPoller, type FeedServer } from "../cluster/node-feeds.ts";
import { EventMerger, UNCONFIRMED_MS } from "./event-merger.ts";
import type { EventSource, LocalReader } from "./event-source.ts";
import { decodeSegments, type NamedEvent, type Segment, type Wish } from "./segments.ts";

export interface KeyFeedServer extends FeedServer {
  readonly keyEvents: EventSource;
  /** Differs after each start of the node. */
  readonly runId: string;
  /** 0 while the node is loading. */
  readonly shards: number;
}

export interface FeedConsumer {
  /** May include events that the consumer has not asked for. */
  deliver(events: readonly NamedEvent[]): void;
  /** Keys may have changed without an event. */
  missed?(): void;
  /** The feed has skipped changes for good. Unlike `missed`, this is not called for a mere delay. */
  skipped?(): void;
}

const CHECK_MS = 100;

export class KeyFeed {
  /** `false` while the feed may be behind by more than a few seconds. */
  isCurrent = false;
  readonly #server: KeyFeedServer;
  readonly #name: string;
  readonly #consumer: FeedConsumer;
  readonly #local: LocalReader & { wish: Wish };
  #merger: EventMerger | undefined;
  /** The last one has the current wish. The others continue until it is ready. */
  readonly #readers: FeedPoller[] = [];
  #lastId = 0;
  /** When all nodes had answered the last reader; `undefined`: some have not. */
  #answeredMs: number | undefined;
  #waiting: (() => void)[] = [];
  #drops = 0;
  #isStopped = false;

  /** `name` is unique among the feeds of this node, past and present. */
  constructor(server: KeyFeedServer, name: string, wish: Wish, consumer: FeedConsumer) {
    this.#server = server;
    this.#name = name;
    this.#consumer = consumer;
    this.#local = { wish, take: (segments) => this.#take("", segments) };
    this.#check();
  }

  /** Changes the wish without losing events. */
  follow(wish: Wish): void {
    const before = this.#local.wish;
    if (wish.isOnlyExpiry === before.isOnlyExpiry && wish.extras === before.extras) return;
    this.#local.wish = wish;
    if (this.#merger !== undefined) this.#read();
  }

  /** Calls `ready` once the feed covers all later changes. */
  whenReady(ready: () => void): void {
    this.#waiting.push(ready);
    this.#settle();
  }

  stop(): void {
    this.#isStopped = true;
    this.#server.keyEvents.remove(this.#local);
    for (const reader of this.#readers.splice(0)) reader.stop();
    for (const ready of this.#waiting.splice(0)) ready();
  }

  #read(): void {
    const { clock, keyEvents, runId } = this.#server;
    const { isOnlyExpiry, extras } = this.#local.wish;
    const id = `${this.#server.cluster.self}/${runId}/${this.#name}/${++this.#lastId}`;
    const options = [utf8(isOnlyExpiry ? "expiry" : "everything"), utf8(extras)];
    const reader = new FeedPoller(this.#server, "keyEvents", id, options, (bytes, node) => {
      // Events without a revision would arrive through each reader.
      const isLast = reader === this.#readers.at(-1);
      const segments = decodeSegments(bytes).filter(({ to }) => isLast || to > 0);
      this.#take(`${id} ${node}`, segments);
    });
    this.#readers.push(reader);
    this.#answeredMs = undefined;
    keyEvents.add(this.#local);
    reader.start(() => {
      if (reader !== this.#readers.at(-1)) return;
      this.#answeredMs = clock.nowMs();
      this.#settle();
    });
  }

  #take(source: string, segments: readonly Segment[]): void {
    this.#merger!.add(source, segments);
    if (this.#waiting.length > 0) this.#settle();
  }

  /**
   * A feed starts after the revisions of the leaders. Otherwise it would report old changes that a replica is
   * still applying.
   */
  #settle(): void {
    const { clock } = this.#server;
    const merger = this.#merger;
    if (merger === undefined || this.#answeredMs === undefined) return;
    if (!merger.isStarted) {
      this.isCurrent = merger.isCurrent;
      const mayWait = clock.nowMs() - this.#answeredMs < UNCONFIRMED_MS;
      if (!this.isCurrent && mayWait) return;
      merger.isStarted = true;
    }
    if (!merger.isWaiting)
      for (const reader of this.#readers.splice(0, this.#readers.length - 1)) reader.stop();
    for (const ready of this.#waiting.splice(0)) ready();
  }

  #check(): void {
    if (this.#isStopped) return;
    const { clock, keyEvents, shards } = this.#server;
    clock.timer(CHECK_MS, () => this.#check());
    const drops = keyEvents.store?.drops() ?? 0;
    if (this.#merger?.isStarted) {
      this.#merger.advance();
      const wasCurrent = this.isCurrent;
      this.isCurrent = this.#merger.isCurrent;
      if (wasCurrent !== this.isCurrent || drops !== this.#drops) this.#consumer.missed?.();
    } else if (this.#merger === undefined && shards > 0) {
      this.#merger = new EventMerger(shards, {
        clock,
        databaseOf: (keyspace) => keyEvents.databaseOf(keyspace),
        deliver: (events) => this.#consumer.deliver(events),
        missed: () => {
          this.#consumer.missed?.();
          this.#consumer.skipped?.();
        },
      });
      this.#read();
    }
    this.#drops = drops;
    this.#settle();
  }
}
