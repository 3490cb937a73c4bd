/**
 * Writers and their watchers, in the default keyspace and possibly in one of their own with the same keys.
 */
import { DEFAULT_KEYSPACE, groupOfShard, type KeyspaceId, shardId } from "../../../protocol/ids.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { type CommittedWrite, CommittedWrites } from "../checks/committed-writes.ts";
import { StoreModel } from "../checks/store-model.ts";
import type { WatchProgress } from "../checks/watch-progress.ts";
import type { Profile } from "../runs/profile.ts";
import { keepsHistory, type WatchProfile } from "../runs/watch-profile.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { LibraryClient, type NetworkClientOptions } from "./library-client.ts";
import { WATCHED_PREFIX, WatchedWrites } from "./watched-writes.ts";
import { type WatchCounts, Watchers } from "./watchers.ts";

export interface WatchWorkloadOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly profile: Profile;
  readonly watch: WatchProfile;
  readonly machines: readonly SimulatedMachine[];
  readonly networkOf: (host: string, keyspace?: string) => NetworkClientOptions;
  readonly observe: (event: string) => void;
}

const OWN_KEYSPACE = "watched";
const PAUSE_MS_MAX = 80;

export class WatchWorkload {
  readonly committed: CommittedWrites;
  readonly counts: WatchCounts = { watches: 0, watchEvents: 0, compacted: 0 };
  readonly #options: WatchWorkloadOptions;
  readonly #writes: WatchedWrites;
  readonly #watchers: Watchers[] = [];
  #isStopped = false;
  #running = 0;

  constructor(options: WatchWorkloadOptions) {
    const { shards, groups = shards, spansShards = false } = options.profile;
    this.#options = options;
    this.committed = new CommittedWrites(shards, groups === "auto" ? 1 : groups);
    this.#writes = new WatchedWrites(options.random, spansShards);
  }

  /** Whether the writers have stopped. */
  get isDone(): boolean {
    return this.#running === 0;
  }

  start(): void {
    this.#run(this.#use(DEFAULT_KEYSPACE));
    if (this.#options.watch.keyspace !== undefined) this.#run(this.#use(OWN_KEYSPACE));
  }

  /** Stops the writers. The watchers go on until `close`. */
  stop(): void {
    this.#isStopped = true;
    for (const watchers of this.#watchers) watchers.settle();
  }

  close(): void {
    for (const watchers of this.#watchers) watchers.close();
  }

  /** Whether all watchers have the changes of the first `count` committed writes. */
  haveSeen(count: number): boolean {
    return this.#progress.every((progress) => progress?.hasSeen(count));
  }

  /** Compares the watchers' copies with the engines of the leaders. */
  get difference(): string | undefined {
    const { machines, profile } = this.#options;
    const stored = new StoreModel();
    for (let shard = shardId(0); shard < profile.shards; shard++) {
      const leader = machines.find((machine) => machine.describe(shard, 0)?.role === "leader");
      if (leader === undefined) return `shard ${shard} has no leader`;
      stored.load(leader.components!, shard);
    }
    return this.#progress
      .map((progress) => progress?.differenceFrom(stored.keys, progress.watched.shards, 0))
      .find((difference) => difference !== undefined);
  }

  get problemOfWrites(): string | undefined {
    return this.#writes.problemOf(this.committed.all);
  }

  get #progress(): readonly (WatchProgress | undefined)[] {
    return this.#watchers.flatMap(({ progress }) => progress);
  }

  #run(work: Promise<void>): void {
    this.#running++;
    void work.then(() => this.#running--);
  }

  async #use(name: string): Promise<void> {
    const { clock, random, profile, watch, networkOf, observe } = this.#options;
    const keyspace = name === DEFAULT_KEYSPACE ? undefined : await this.#createKeyspace();
    const library = new LibraryClient(networkOf(`watch-${name}`, name));
    // The log tells what a write did only once all groups write effects, which a watch needs too.
    await this.#repeat(async () => {
      const { outcome } = await library.use(async (client) => {
        using watcher = client.watch({ prefix: WATCHED_PREFIX });
        await watcher.ready;
      });
      return outcome === "done";
    });
    if (this.#isStopped) {
      library.close();
      return;
    }
    const watchers = new Watchers({
      clock,
      random,
      library,
      keyspace,
      shards: profile.shards,
      writes: this.committed,
      counts: this.counts,
      keepsHistory: keepsHistory(profile),
      hasWrongClocks: profile.kinds.includes("jump"),
      isAtLogStart: this.#isAtLogStart,
      observe,
    });
    this.#watchers.push(watchers);
    watchers.start(watch.watchers);
    for (let number = 0; number < watch.writers; number++) {
      const writer = new LibraryClient(networkOf(`write${number}-${name}`, name));
      this.#run(this.#repeat(() => this.#writes.write(writer).then(() => false)).then(() => writer.close()));
    }
  }

  async #createKeyspace(): Promise<KeyspaceId | undefined> {
    const { networkOf, watch } = this.#options;
    const library = new LibraryClient(networkOf("watch-setup"));
    let id: KeyspaceId | undefined;
    await this.#repeat(async () => {
      await library.use(async (client) => {
        id = (await client.listKeyspaces()).find(({ name }) => name === OWN_KEYSPACE)?.id;
        id ??= (await client.createKeyspace(OWN_KEYSPACE, { colocated: watch.keyspace === "colocated" })).id;
      });
      return id !== undefined;
    });
    library.close();
    return id;
  }

  /** Repeats `step` until it resolves to true, or the writers stop. */
  async #repeat(step: () => Promise<boolean>): Promise<void> {
    const { clock, random } = this.#options;
    while (!this.#isStopped && !(await step()))
      await new Promise<void>((resolve) => clock.timer(random.float() * PAUSE_MS_MAX, resolve));
  }

  readonly #isAtLogStart = ({ shards, index }: CommittedWrite): boolean =>
    this.#options.machines.some(({ components }) => {
      const group = groupOfShard(shards.first);
      if (components?.host.group(group) === undefined) return false;
      return [index, index + 1].includes(components.logStore.group(group).firstIndex);
    });
}
