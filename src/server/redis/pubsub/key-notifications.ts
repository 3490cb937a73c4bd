/**
 * Keyspace notifications: messages about what happens to keys, as in Redis. Without a subscriber they cost
 * nothing, so they are on by default.
 */

import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import { selects } from "../../../data/events.ts";
import { concatBytes, nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import type { Access } from "../../../net/access.ts";
import { WORK } from "../../../time/kinds.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";
import { mayUseKeyspace } from "../databases/keyspace-access.ts";
import type { RedisSettings } from "../diagnostics/settings.ts";
import type { LocalReader } from "./event-source.ts";
import { KeyFeed, type KeyFeedServer } from "./key-feed.ts";
import type { NamedEvent, Wish } from "./segments.ts";
import type { ReceiverFilter, Subscriptions, Topic } from "./subscriptions.ts";

export interface NotifyingServer extends KeyFeedServer {
  readonly access: Access;
  readonly time: Pick<TimeBudget, "run">;
  readonly redirect: RedirectMode;
  readonly subscriptions: Subscriptions;
  readonly settings: Pick<RedisSettings, "keyEvents" | "areKeyEventsSet">;
}

const PREFIX = "__key";
const ONLY_EXPIRY = /^__keyevent@[^:]*:expired$/;
const KEYSPACE = utf8("__keyspace@");
const KEYEVENT = utf8("__keyevent@");
const COLON = utf8("__:");

export class KeyNotifications {
  readonly #server: NotifyingServer;
  #feed: KeyFeed | undefined;
  #feeds = 0;
  /** Replaces the feed with `--redirect moved`, because cluster clients subscribe on every node. */
  #local: LocalReader | undefined;

  constructor(server: NotifyingServer) {
    this.#server = server;
  }

  /**
   * Whether a subscription may receive notifications. A pattern such as `*` does so only once
   * `notify-keyspace-events` is set.
   */
  isAboutKeys(topic: Topic, name: Uint8Array): boolean {
    if (topic === "shardChannels") return false;
    const start = nameOfBytes(name.subarray(0, PREFIX.length));
    if (start === PREFIX) return true;
    const literal = /^([^*?[\\]*)[*?[\\]/.exec(start)?.[1];
    if (topic !== "patterns" || literal === undefined) return false;
    return this.#server.settings.areKeyEventsSet && PREFIX.startsWith(literal);
  }

  /** To be called when subscriptions have ended. */
  review(): void {
    if (this.#feed !== undefined || this.#local !== undefined) this.follow(() => {});
  }

  /**
   * To be called when a subscription about keys has begun, or the setting has changed. After `ready`, no
   * change is left out.
   */
  follow(ready: () => void): void {
    const wish = this.#wanted();
    if (this.#server.redirect === "moved") this.#followLocally(wish);
    else if (wish === undefined) {
      this.#feed?.stop();
      this.#feed = undefined;
    } else if (this.#feed === undefined) {
      const deliver = (events: readonly NamedEvent[]): void => this.#publish(events);
      const skipped = (): void => this.#disconnectSubscribers();
      this.#feed = new KeyFeed(this.#server, `notifications ${++this.#feeds}`, wish, { deliver, skipped });
    } else this.#feed.follow(wish);
    if (this.#feed === undefined) ready();
    else this.#feed.whenReady(ready);
  }

  #followLocally(wish: Wish | undefined): void {
    const { keyEvents } = this.#server;
    const before = this.#local;
    this.#local = wish && { wish, take: (segments) => this.#publish(keyEvents.ownEvents(segments, wish)) };
    if (this.#local !== undefined) keyEvents.add(this.#local);
    if (before !== undefined) keyEvents.remove(before);
  }

  /**
   * A subscriber of Redis misses events only while it is disconnected, so that is how it learns of a loss.
   */
  #disconnectSubscribers(): void {
    for (const topic of ["channels", "patterns"] as const)
      for (const { connection } of this.#server.subscriptions.where(topic, (name) =>
        this.isAboutKeys(topic, name),
      ))
        connection.disconnect("this node has lost keyspace notifications that it subscribed to");
  }

  #wanted(): Wish | undefined {
    const { settings, subscriptions } = this.#server;
    const letters = settings.keyEvents;
    const names = (["channels", "patterns"] as const).flatMap((topic) =>
      subscriptions.names(topic).filter((name) => this.isAboutKeys(topic, name)),
    );
    if (names.length === 0 || !/[KE]/.test(letters)) return undefined;
    const isOnlyExpiry =
      /^x[KE]+$/.test(letters) || names.every((name) => ONLY_EXPIRY.test(nameOfBytes(name)));
    return { isOnlyExpiry, extras: isOnlyExpiry ? "" : letters.replace(/[^mn]/g, "") };
  }

  /**
   * The events cannot wait, because nothing would slow their writers down. They use up the share of messages.
   */
  #publish(events: readonly NamedEvent[]): void {
    this.#server.time.run(WORK.messages, () => this.#publishEach(events));
  }

  #publishEach(events: readonly NamedEvent[]): void {
    const { access, settings, subscriptions } = this.#server;
    const letters = settings.keyEvents;
    for (const { database, key, name } of events) {
      if (!selects(letters, name)) continue;
      const mayReceive: ReceiverFilter = ({ identity }) =>
        mayUseKeyspace(access, identity.user, database === "0" ? DEFAULT_KEYSPACE : database);
      const [number, event] = [utf8(database), utf8(name)];
      if (letters.includes("K"))
        subscriptions.publish("channels", concatBytes([KEYSPACE, number, COLON, key]), event, mayReceive);
      if (letters.includes("E"))
        subscriptions.publish("channels", concatBytes([KEYEVENT, number, COLON, event]), key, mayReceive);
    }
  }
}
