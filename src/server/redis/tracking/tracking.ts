/**
 * Client-side caching: tells the tracking connections of this node when keys change anywhere in the cluster.
 */

import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import { FLUSH_EVENT } from "../../../data/key-events.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { MemoryAccount } from "../../../memory/memory-account.ts";
import type { Access } from "../../../net/access.ts";
import { WORK } from "../../../time/kinds.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import { mayUseKeyspace } from "../databases/keyspace-access.ts";
import type { RedisSettings } from "../diagnostics/settings.ts";
import { KeyFeed, type KeyFeedServer } from "../pubsub/key-feed.ts";
import type { NamedEvent } from "../pubsub/segments.ts";
import { RecentChanges } from "./recent-changes.ts";
import type { TrackedClient } from "./tracked-client.ts";
import { Tracker, type TrackerHost, type TrackingOptions } from "./tracker.ts";
import { TrackingTable } from "./tracking-table.ts";

export interface TrackingServer extends KeyFeedServer {
  readonly access: Access;
  readonly time: Pick<TimeBudget, "run" | "charge">;
  readonly memory: Pick<MemoryAccount, "maxBytes">;
  readonly settings: Pick<RedisSettings, "trackedKeysMax">;
}

type TrackingClient = TrackedClient & { tracker: Tracker | undefined };

/** The share of the node's account that the table may take, whatever `tracking-table-max-keys` says. */
const TABLE_SHARE = 1 / 4;
/** The least time to note a key for a client, or to tell that client. */
const CLIENT_US = 0.25;
const EVERYTHING = { isOnlyExpiry: false, extras: "" };

export class Tracking implements TrackerHost {
  readonly table = new TrackingTable<Tracker>();
  readonly recent = new RecentChanges();
  readonly #server: TrackingServer;
  readonly #trackers = new Set<Tracker>();
  #feed: KeyFeed | undefined;
  #feeds = 0;

  constructor(server: TrackingServer) {
    this.#server = server;
  }

  get clients(): number {
    return this.#trackers.size;
  }

  get isCurrent(): boolean {
    return this.#feed?.isCurrent === true;
  }

  /** Starts tracking, or changes its options. After `ready`, no change is left out. */
  enable(client: TrackingClient, options: TrackingOptions, ready: () => void): void {
    client.tracker ??= new Tracker(this, client, options);
    client.tracker.configure(options);
    this.#trackers.add(client.tracker);
    this.#feed ??= new KeyFeed(this.#server, `tracking ${++this.#feeds}`, EVERYTHING, {
      deliver: (events) => this.#server.time.run(WORK.messages, () => this.#invalidate(events)),
      missed: () => {
        this.recent.addAll();
        for (const tracker of this.#trackers) {
          tracker.ownWrites?.forgetRecords();
          tracker.invalidateAll();
        }
      },
    });
    this.#feed.whenReady(ready);
  }

  disable(client: TrackingClient): void {
    const { tracker } = client;
    if (tracker === undefined) return;
    client.tracker = undefined;
    tracker.close();
    this.#trackers.delete(tracker);
    if (this.#trackers.size > 0) return;
    const feed = this.#feed;
    this.#feed = undefined;
    feed?.stop();
  }

  /** Invalidates the oldest keys until the table is within its limits. */
  evict(): void {
    const { table } = this;
    const keysMax = this.#server.settings.trackedKeysMax || Number.POSITIVE_INFINITY;
    while (table.keyCount > keysMax || table.bytes > TABLE_SHARE * this.#server.memory.maxBytes)
      table.evictOldest((key, tracker) => tracker.invalidate([key]));
  }

  #invalidate(events: readonly NamedEvent[]): void {
    const { charge } = this.#server.time;
    const changed = new Map<Tracker, Set<string>>();
    const flushed = new Set<string>();
    for (const event of events) {
      if (event.name === FLUSH_EVENT) flushed.add(event.database);
      if (event.name === FLUSH_EVENT || event.name === "keymiss" || event.name === "new") continue;
      const key = nameOfBytes(event.key);
      this.recent.add(key);
      this.table.forEachClient(key, (tracker) => {
        charge(CLIENT_US);
        if (!this.#mayKnow(tracker, event) || tracker.ownWrites?.withholds(key, event)) return;
        changed.set(tracker, (changed.get(tracker) ?? new Set<string>()).add(key));
      });
    }
    for (const [tracker, keys] of changed) {
      charge(CLIENT_US * keys.size);
      tracker.invalidate(keys);
    }
    if (flushed.size === 0) return;
    this.recent.addAll();
    for (const tracker of this.#trackers)
      if ([...flushed].some((database) => this.#mayUse(tracker, database))) tracker.invalidateAll();
  }

  /**
   * A client in the default mode has read the key, and must drop it even if it has lost that permission
   * since.
   */
  #mayKnow(tracker: Tracker, { database, key }: NamedEvent): boolean {
    const { access } = this.#server;
    if (access.isOpen) return true;
    if (!this.#mayUse(tracker, database)) return false;
    return !tracker.options.isBroadcast || access.permissionsOf(tracker.user!).mayUseKey(key, "read");
  }

  #mayUse({ user }: Tracker, database: string): boolean {
    return mayUseKeyspace(this.#server.access, user, database === "0" ? DEFAULT_KEYSPACE : database);
  }
}
