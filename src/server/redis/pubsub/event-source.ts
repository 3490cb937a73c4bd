/**
 * Gathers the key events of this node's replicas for the feeds of this node and of others. Without a feed it
 * does nothing.
 */

import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { type KeyspaceId, shardId } from "../../../../protocol/ids.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { type ShardRange, shardRange } from "../../../../protocol/shard-range.ts";
import { type EventName, isPublished } from "../../../data/events.ts";
import type { GroupProgress, KeyEvent, KeyObserver } from "../../../data/key-events.ts";
import type { Clock } from "../../../env/env.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { OtherFeeds } from "../cluster/node-feeds.ts";
import { encodeSegments, isWanted, type NamedEvent, type Segment, type Wish } from "./segments.ts";

/** The parts of the node that hold the keys. */
export interface KeyStore {
  /** Called repeatedly while there is a feed. */
  watch(): void;
  progress(): readonly GroupProgress[];
  /** Empty for a dropped keyspace. `undefined`: this node has not heard of it yet. */
  nameOf(keyspace: KeyspaceId): string | undefined;
  /** The number of keyspaces that were dropped. */
  drops(): number;
}

/** A feed on this node. It gets unwanted events too. */
export interface LocalReader {
  readonly wish: Wish;
  take(segments: readonly Segment[]): void;
}

/** Readers learn the progress of all replicas this often. */
const PROGRESS_MS = 500;
/** Further `keymiss` events of a turn are dropped, because no limit of a script bounds its reads. */
const MISSED_BYTES_MAX = 32 * 1024 * 1024;
const EVENT_BYTES = 256;
const ANY_SHARD = shardRange(0, 1);

export class EventSource implements KeyObserver {
  store: KeyStore | undefined;
  isWatching = false;
  wantsNewKeys = false;
  wantsMisses = false;
  expiredKeys = 0;
  evictedKeys = 0;
  readonly #clock: Clock;
  readonly #local = new Set<LocalReader>();
  readonly #remote: OtherFeeds<Wish>;
  /** What has happened in this turn. */
  #segments: Segment[] = [];
  #missedBytes = 0;
  #isReporting = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#remote = new OtherFeeds(clock, ([scope, extras]) => ({
      isOnlyExpiry: scope !== undefined && fromUtf8(scope) === "expiry",
      extras: extras === undefined ? "" : fromUtf8(extras),
    }));
  }

  add(reader: LocalReader): void {
    this.#send();
    this.#local.add(reader);
    this.#update();
    reader.take(this.#progress());
  }

  remove(reader: LocalReader): void {
    this.#local.delete(reader);
    this.#update();
  }

  /** Another node asks for what has happened since it asked before. */
  answer(request: RedisClients, sink: ReplySink, requestId: number): void {
    this.#remote.answer(request, sink, requestId, (wish) => {
      this.#update();
      return encodeSegments(this.#progress(), wish);
    });
  }

  applied(shards: ShardRange, from: number, to: number, events: readonly KeyEvent[]): void {
    let last = this.#segments.at(-1);
    if (last === undefined) this.#clock.endOfTurn(() => this.#send());
    if (last?.shards !== shards || last.to !== from) {
      last = { shards, from, to, ageMs: Number.POSITIVE_INFINITY, events: [] };
      this.#segments.push(last);
    }
    last.to = to;
    for (const event of events) last.events.push(event);
  }

  happened(keyspace: KeyspaceId | undefined, key: Uint8Array, name: EventName): void {
    if (name === "keymiss") {
      this.#missedBytes += EVENT_BYTES + key.length;
      if (this.#missedBytes > MISSED_BYTES_MAX) return;
    }
    const event = { shard: shardId(0), keyspace, key: new Uint8Array(key), name, revision: 0, isOwn: true };
    this.applied(ANY_SHARD, 0, 0, [event]);
  }

  /** See `KeyStore.nameOf`. */
  databaseOf(keyspace: KeyspaceId | undefined): string | undefined {
    return keyspace === undefined ? "0" : this.store?.nameOf(keyspace);
  }

  /** The wanted events that this node has caused. */
  ownEvents(segments: readonly Segment[], wish: Wish): NamedEvent[] {
    return segments
      .flatMap(({ events }) => events)
      .filter((event) => event.isOwn && isWanted(wish, event))
      .filter(({ name }) => isPublished(name))
      .map((event) => ({ ...event, database: this.databaseOf(event.keyspace) ?? "" }));
  }

  #send(): void {
    const segments = this.#segments;
    if (segments.length === 0) return;
    this.#segments = [];
    this.#missedBytes = 0;
    for (const reader of this.#local) reader.take(segments);
    const encoded = new Map<string, Uint8Array>();
    this.#remote.forEach((feed) => {
      const wish = feed.filter;
      const form = `${wish.isOnlyExpiry} ${wish.extras}`;
      const bytes = encoded.get(form) ?? encodeSegments(segments, wish);
      encoded.set(form, bytes);
      if (bytes.length > 0) feed.add(bytes);
    });
  }

  #progress(): Segment[] {
    return (this.store?.progress() ?? []).map(({ shards, revision, ageMs }) => ({
      shards,
      from: revision,
      to: revision,
      ageMs,
      events: [],
    }));
  }

  #update(): void {
    const wishes = Array.from(this.#local, ({ wish }) => wish);
    this.#remote.forEach(({ filter }) => {
      wishes.push(filter);
    });
    this.isWatching = wishes.length > 0;
    this.wantsNewKeys = wishes.some(({ extras }) => extras.includes("n"));
    this.wantsMisses = wishes.some(({ extras }) => extras.includes("m"));
    if (!this.isWatching) return;
    this.store?.watch();
    if (this.#isReporting) return;
    this.#isReporting = true;
    this.#clock.timer(PROGRESS_MS, () => {
      this.#segments = this.#segments.concat(this.#progress());
      this.#send();
      this.#isReporting = false;
      this.#update();
    });
  }
}
