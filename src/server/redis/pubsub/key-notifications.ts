/**
 * Keyspace notifications: messages about what happens to keys, as in Redis. The leader of a key tells the nodes whose clients have
 * subscribed to them. Without such a client they cost nothing, so they are always on.
 */
import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import { appendCommand, nextCommand } from "../../../../protocol/command-list.ts";
import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import { concatBytes, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Access } from "../../access.ts";
import { FeedReader, type FeedServer, OtherFeeds } from "../cluster/node-feeds.ts";
import { mayUseKeyspace } from "../databases/keyspace-access.ts";
import type { Settings } from "../diagnostics/settings.ts";
import type { ReceiverFilter, Subscriptions } from "./subscriptions.ts";

export interface NotifyingServer extends FeedServer {
  readonly access: Access;
  readonly subscriptions: Subscriptions;
  readonly settings: Pick<Settings, "keyEvents">;
}

/** What clients want to know: nothing, only which keys expire, or everything. */
type Wish = "nothing" | "expiry" | "everything";

const PREFIX = utf8("__key");
const ALL = utf8("__key*");
const ONLY_EXPIRY = /^__keyevent@[^:]*:expired$/;

/** Whether messages to `channel`, or to a channel that matches the pattern, may be about keys. `*` alone does not count. */
export function isAboutKeys(channel: Uint8Array): boolean {
  return PREFIX.every((byte, i) => channel[i] === byte);
}

export class KeyNotifications {
  readonly #server: NotifyingServer;
  readonly #ofOthers: OtherFeeds<Wish>;
  /** What the clients of this node want to know. */
  #wish: Wish = "nothing";
  #others: FeedReader | undefined;
  #lastId = 0;
  /** Called when a client of any node begins to want something. */
  onWatch: () => void = () => {};

  constructor(server: NotifyingServer) {
    this.#server = server;
    this.#ofOthers = new OtherFeeds(server.clock, ([wish]) =>
      wish !== undefined && fromUtf8(wish) === "expiry" ? "expiry" : "everything",
    );
  }

  get isWatching(): boolean {
    return this.#wish !== "nothing" || !this.#ofOthers.areNone;
  }

  /** To be called when subscriptions about keys have changed. `ready` is called once all nodes that are up take part. */
  follow(ready: () => void = () => {}): void {
    const wish = this.#wanted();
    // More than is wanted does no harm, but a change could lose events.
    if (wish === this.#wish || (wish === "expiry" && this.#wish === "everything")) {
      ready();
      return;
    }
    this.#wish = wish;
    const before = this.#others;
    if (wish === "nothing") {
      this.#others = undefined;
      before?.stop();
      ready();
      return;
    }
    const { cluster } = this.#server;
    const id = `${cluster.self}/${++this.#lastId}`;
    const others = new FeedReader(this.#server, "keyEvents", id, [utf8(wish)], (events) => {
      if (this.#others === others) this.#receive(events);
    });
    this.onWatch();
    others.start(() => {
      before?.stop();
      ready();
    });
    this.#others = others;
  }

  /** Something has happened to a key whose shard this node leads. `event` is Redis' name for it. The key is borrowed. */
  happened(database: string, key: Uint8Array, event: string): void {
    if (this.#wish === "everything" || (this.#wish === "expiry" && event === "expired")) {
      this.#publish(utf8(database), key, utf8(event));
    }
    if (this.#ofOthers.areNone) return;
    let encoded: Uint8Array | undefined;
    this.#ofOthers.forEach((feed) => {
      if (feed.filter === "expiry" && event !== "expired") return;
      if (encoded === undefined) {
        const writer = new ByteWriter(64 + key.length);
        appendCommand(writer, [utf8(database), key, utf8(event)]);
        encoded = writer.copy();
      }
      feed.add(encoded);
    });
  }

  /** Another node asks for what has happened since it asked before. */
  answer(request: RedisClients, sink: ReplySink, requestId: number): void {
    this.#ofOthers.answer(request, sink, requestId);
    this.onWatch();
  }

  #wanted(): Wish {
    const { subscriptions } = this.#server;
    const names = [...subscriptions.list("channels", ALL), ...subscriptions.list("patterns", ALL)];
    if (names.length === 0) return "nothing";
    return names.every(([name]) => ONLY_EXPIRY.test(fromUtf8(name))) ? "expiry" : "everything";
  }

  #receive(events: Uint8Array): void {
    const reader = new CborReader(events);
    for (let event = nextCommand(reader); event !== undefined; event = nextCommand(reader)) {
      this.#publish(...(event as [Uint8Array, Uint8Array, Uint8Array]));
    }
  }

  #publish(database: Uint8Array, key: Uint8Array, event: Uint8Array): void {
    const { access, settings, subscriptions } = this.#server;
    const { keyEvents } = settings;
    const kind = KINDS[fromUtf8(event)] ?? "$";
    if (!keyEvents.includes("A") && !keyEvents.includes(kind)) return;
    const name = fromUtf8(database);
    const mayReceive: ReceiverFilter = ({ identity }) =>
      mayUseKeyspace(access, identity.user, name === "0" ? DEFAULT_KEYSPACE : name);
    if (keyEvents.includes("K")) {
      subscriptions.publish("channels", concatBytes([KEYSPACE, database, COLON, key]), event, mayReceive);
    }
    if (keyEvents.includes("E")) {
      subscriptions.publish("channels", concatBytes([KEYEVENT, database, COLON, event]), key, mayReceive);
    }
  }
}

const KEYSPACE = utf8("__keyspace@");
const KEYEVENT = utf8("__keyevent@");
const COLON = utf8("__:");

/** The kinds of events, as `notify-keyspace-events` names them. The others are about strings. */
const KINDS: Readonly<Record<string, string>> = {
  copy_to: "g",
  del: "g",
  expire: "g",
  expired: "x",
  persist: "g",
  rename_from: "g",
  rename_to: "g",
  restore: "g",
};
