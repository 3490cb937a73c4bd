/**
 * The watchers of one keyspace. They share a client, which merges their requests. The first one keeps a copy
 * of the keys for the whole run. The others begin again and again: now, with the current keys, or after any
 * earlier event.
 */

import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import type { Client } from "../../../src/client/cluster-client.ts";
import { FlotillaError } from "../../../src/client/errors.ts";
import type { Watcher } from "../../../src/client/watch/watcher.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { CommittedWrite, CommittedWrites } from "../checks/committed-writes.ts";
import { type WatchedKeys, WatchProgress } from "../checks/watch-progress.ts";
import { shardOf } from "./keys.ts";
import type { LibraryClient } from "./library-client.ts";
import { DAMAGE_ERROR } from "./redis-replies.ts";
import { WATCHED_NAMES, WATCHED_PREFIX, WATCHED_TAGS } from "./watched-writes.ts";

export interface WatchCounts {
  watches: number;
  watchEvents: number;
  /** The watches that ended with COMPACTED. */
  compacted: number;
}

export interface WatchersOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly library: LibraryClient;
  readonly keyspace: KeyspaceId | undefined;
  readonly shards: number;
  readonly writes: CommittedWrites;
  readonly counts: WatchCounts;
  /** Whether a majority of each group keeps all entries, so that no token is too old. */
  readonly keepsHistory: boolean;
  /** See `WatchedKeys`. */
  readonly hasWrongClocks: boolean;
  /** Whether the log of some replica begins next to the write. */
  readonly isAtLogStart: (write: CommittedWrite) => boolean;
  readonly observe: (event: string) => void;
}

interface Start {
  readonly progress: WatchProgress;
  readonly after: string | undefined;
}

const WATCH_MS_MAX = 2500;
const PAUSE_MS_MAX = 100;
const SLOW_EVENT_MS_MAX = 150;

export class Watchers {
  readonly #options: WatchersOptions;
  readonly #bookmarks: Start[] = [];
  /** By watcher. `undefined`: it is between two watches. */
  readonly #current: (WatchProgress | undefined)[] = [];
  #isSettling = false;
  #isClosed = false;

  constructor(options: WatchersOptions) {
    this.#options = options;
  }

  get progress(): readonly (WatchProgress | undefined)[] {
    return this.#current;
  }

  start(count: number): void {
    for (let number = 0; number < count; number++) void this.#repeat(number);
  }

  /** From now on, watchers are fast and keep their watches. */
  settle(): void {
    this.#isSettling = true;
  }

  close(): void {
    this.#isClosed = true;
    this.#options.library.close();
  }

  async #repeat(number: number): Promise<void> {
    let own: Start | undefined;
    while (!this.#isClosed) {
      this.#current[number] = undefined;
      await this.#options.library.use(async (client) => {
        const start = number === 0 ? (own ?? this.#begin(client, WATCHED_PREFIX, true)) : this.#draw(client);
        own = await this.#watch(number, client, start);
      });
      await this.#pause(PAUSE_MS_MAX);
    }
  }

  #draw(client: Client): Start {
    const { random, isAtLogStart } = this.#options;
    const pick = <T>(items: readonly T[]): T | undefined => items[random.below(Math.max(1, items.length))];
    const drawn = this.#isSettling ? 0 : random.below(6);
    const edges = () => this.#bookmarks.filter(({ progress: { last } }) => last && isAtLogStart(last));
    const inList = () => this.#bookmarks.filter(({ progress }) => !progress.isReady);
    const bookmark = drawn < 2 ? undefined : pick([edges, inList][drawn - 2]?.() ?? this.#bookmarks);
    if (bookmark !== undefined) return bookmark;
    const tag = pick(WATCHED_TAGS)!;
    const prefix = pick([WATCHED_PREFIX, WATCHED_PREFIX, tag, tag + pick(WATCHED_NAMES)])!;
    return this.#begin(client, prefix, random.below(3) > 0);
  }

  #begin({ keyspaceSlot }: Client, prefix: string, isInitial: boolean): Start {
    const { keyspace, shards: shardCount, writes, hasWrongClocks } = this.#options;
    const shardOfKey = (key: string): ShardId =>
      keyspaceSlot === undefined ? shardOf(key, shardCount) : shardOfSlot(keyspaceSlot, shardCount);
    const shards =
      keyspaceSlot === undefined && prefix === WATCHED_PREFIX
        ? Array.from({ length: shardCount }, (_, shard) => shardId(shard))
        : [shardOfKey(prefix)];
    const watched: WatchedKeys = {
      keyspace,
      prefix,
      shards,
      shardCount,
      shardOf: shardOfKey,
      hasWrongClocks,
    };
    return { progress: new WatchProgress(writes, watched, isInitial), after: undefined };
  }

  /** Resolves to where the watch has ended, unless it cannot continue there. */
  async #watch(number: number, client: Client, start: Start): Promise<Start | undefined> {
    const { clock, random, counts, keepsHistory } = this.#options;
    const progress = start.progress.fork();
    const { prefix } = progress.watched;
    const isKey = WATCHED_NAMES.some((name) => prefix.endsWith(name));
    const initial = progress.hasCopy && !progress.isReady;
    const name = `the watcher of ${prefix} in ${client.keyspaceName} after ${start.after ?? "no token"}`;
    using watcher = client.watch({ ...(isKey ? { key: prefix } : { prefix }), after: start.after, initial });
    await watcher.ready;
    if (!initial) progress.ready();
    this.#current[number] = progress;
    counts.watches++;
    clock.timer(random.float() * WATCH_MS_MAX, () => {
      if (!this.#isSettling) watcher.close();
    });
    try {
      await this.#follow(name, watcher, progress);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      // Without a successor, a damaged leader cannot list the current keys. The changes need only its log.
      if (!progress.isReady && error.message.includes(DAMAGE_ERROR)) return undefined;
      if (error.code !== "COMPACTED" || keepsHistory)
        throw new Error(`${name} has failed with ${error.code}: ${error.message}`);
      counts.compacted++;
      return undefined;
    }
    // This token also advances without events.
    const end = { progress, after: watcher.token };
    this.#bookmarks.push(end);
    return end;
  }

  async #follow(name: string, watcher: Watcher, progress: WatchProgress): Promise<void> {
    const { random, counts, observe } = this.#options;
    const isSlow = random.below(3) === 0;
    for await (const event of watcher) {
      const { kind, keyText, revision, token } = event;
      const text = `${name} got ${kind} ${keyText} at revision ${revision}, token ${token}`;
      observe(text);
      counts.watchEvents++;
      try {
        progress.accept(event);
      } catch (error) {
        throw new Error(`${(error as Error).message}: ${text}`);
      }
      this.#bookmarks.push({ progress: progress.fork(), after: token });
      if (isSlow && !this.#isSettling && random.below(4) === 0) await this.#pause(SLOW_EVENT_MS_MAX);
    }
  }

  #pause(longestMs: number): Promise<void> {
    const { clock, random } = this.#options;
    return new Promise((resolve) => clock.timer(random.float() * longestMs, resolve));
  }
}
