/** The changes of the cluster's databases, from the logs of all Raft groups. */
import type { FeedPosition } from "../../../protocol/client/feed-messages.ts";
import { isDatabase } from "../../../protocol/databases.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation } from "../../../protocol/log/mutations.ts";
import { shardsIn } from "../../../protocol/shard-range.ts";
import { Client } from "../../client/cluster-client.ts";
import { feedSources } from "../../client/watch/feed-source.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { FeedSource } from "../../watch/feed-source.ts";
import { readLog } from "../../watch/log-reader.ts";
import type { TokenContent } from "../../watch/token.ts";
import { currentPositions } from "../../watch/watch.ts";
import { type Job, waited } from "../job.ts";
import { retrying } from "../retries.ts";
import { ALL_KEYS, type MirrorBacklog } from "./backlog.ts";
import { changeListenerOf } from "./change-listener.ts";
import type { ClusterStore } from "./cluster-store.ts";
import type { Feed } from "./sides.ts";

/** An idle group reports its position this often. */
const IDLE_MS = 200;
const WAIT_MS = 10;
const ANY_KEY = { key: new Uint8Array(), isPrefix: true };

export class ClusterFeed implements Feed {
  readonly #job: Job;
  readonly #client: Client;
  readonly #store: ClusterStore;
  readonly #source: FeedSource;
  /** By keyspace; `undefined` for a keyspace that is no database. */
  readonly #databases = new Map<KeyspaceId | undefined, number | undefined>([[undefined, 0]]);
  /** By shard: the next entry to read, and the log time up to which all changes are read. */
  readonly #read: { readonly index: number; readonly completeMs: number }[] = [];
  #failure: unknown;

  private constructor(job: Job, client: Client, store: ClusterStore) {
    const source = feedSources(Client.runnerOf(client))();
    this.#job = job;
    this.#client = client;
    this.#store = store;
    // The groups of this copy stay as they are now. Requests find the groups that split from them.
    this.#source = { ...source, waitMs: IDLE_MS };
  }

  static async open(
    job: Job,
    client: Client,
    store: ClusterStore,
    backlog: MirrorBacklog,
  ): Promise<ClusterFeed> {
    const feed = new ClusterFeed(job, client, store);
    feed.#follow(await feed.#positions(), backlog).catch((error) => {
      feed.#failure = error;
    });
    return feed;
  }

  /**
   * A transaction across groups is acknowledged before all their logs have it. Only the time of its commit
   * tells whether it was read.
   */
  async catchUp(isFinal: boolean): Promise<void> {
    const { positions } = await this.#positions();
    const timeMs = isFinal ? await this.#timeMs() : 0;
    const isRead = ({ shards, index }: FeedPosition): boolean =>
      shardsIn(shards).every(
        (shard) => (this.#read[shard]?.index ?? 0) >= index && this.#read[shard]!.completeMs >= timeMs,
      );
    while (this.#failure === undefined && !positions.every(isRead)) {
      await waited(this.#job, WAIT_MS, this.#job.signal);
      this.#job.signal.throwIfAborted();
    }
    if (this.#failure !== undefined) throw this.#failure;
    // No log reports that a database was dropped.
    await this.#store.keyspaces();
  }

  async #follow(start: TokenContent, backlog: MirrorBacklog): Promise<void> {
    const listener = changeListenerOf(this.#job, backlog);
    for await (const { records, next, completeMs } of readLog(this.#source, start, this.#job.signal)) {
      for (const mutation of records.flatMap(({ mutations }) => mutations)) {
        if (!this.#databases.has(mutation.keyspace)) await this.#learn(mutation.keyspace!);
        const database = this.#databases.get(mutation.keyspace);
        if (database === undefined) continue;
        if (isKeyMutation(mutation)) listener(database, mutation.key, mutation.event);
        if (mutation.kind !== "clear") continue;
        backlog.scans.set(ALL_KEYS, `database ${database} was flushed`);
        backlog.wrote(() => `a flush of database ${database}`);
      }
      for (const { shards, index } of next)
        for (const shard of shardsIn(shards)) this.#read[shard] = { index, completeMs };
    }
  }

  async #learn(id: KeyspaceId): Promise<void> {
    const name = (await this.#store.keyspaces()).find((keyspace) => keyspace.id === id)?.name ?? "";
    this.#databases.set(id, isDatabase(name) ? Number(name) : undefined);
  }

  #positions(): Promise<TokenContent> {
    return retrying(this.#job, () => currentPositions(this.#source, ANY_KEY, undefined));
  }

  async #timeMs(): Promise<number> {
    const [seconds, micros] = await retrying(this.#job, () =>
      this.#client.commandBytes<[Uint8Array, Uint8Array]>(["TIME"]),
    );
    return Math.floor(1000 * Number(fromUtf8(seconds)) + Number(fromUtf8(micros)) / 1000);
  }
}
