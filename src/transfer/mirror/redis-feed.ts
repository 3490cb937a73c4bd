/**
 * The changes of a Redis server that refuses replication. Most send a keyspace notification. The others show
 * only in the counters of INFO, which tell the command but not its key.
 */
import { utf8 } from "../../lib/bytes.ts";
import type { Words } from "../import/follow/units.ts";
import { type Job, JobError } from "../job.ts";
import { ALL_KEYS, type Backlog } from "./backlog.ts";
import { changeListenerOf } from "./change-listener.ts";
import { type Channel, callCountsOf, counterOf, slotsMoved } from "./channel.ts";
import { lacksNotifications, Notifications } from "./notifications.ts";
import type { RedisStore } from "./redis-store.ts";
import type { Feed } from "./sides.ts";
import { OWN_PREFIX } from "./store.ts";

interface Primary {
  readonly channel: Channel;
  readonly notifications: Notifications;
  /** The last reply to INFO. */
  info: string;
  /** Whether an eviction was ever reported. No probe can cause one. */
  reportsEvictions: boolean;
}

/** The commands that may change keys without a notification, and the type of those keys. */
const UNREPORTED: readonly (readonly [commands: RegExp, type: string])[] = [
  [/^(flushall|flushdb|swapdb|sflush|flushslot|trimslots|replicaof|slaveof)$/, ALL_KEYS],
  [/^x(ack|ackdel|delex|nack|claim|autoclaim|readgroup)$/, "stream"],
  [/^bf\.(add|madd|insert|reserve|loadchunk)$/, "MBbloom--"],
  // Flotilla lacks these types. The scan finds their keys, so that the mirror can name them.
  [/^cf\.(add|addnx|insert|insertnx|reserve|loadchunk)$/, "MBbloomCF"],
  [/^cms\.init/, "CMSk-TYPE"],
  [/^topk\.reserve$/, "TopK-TYPE"],
  [/^tdigest\.(create|merge)$/, "TDIS-TYPE"],
];
const SECTIONS = ["commandstats", "stats", "replication"];
/** An operator may change the setting of notifications at any time. */
const PROBE_EVERY_MS = 10_000;
const SLOTS_EVERY_MS = 1000;

export class RedisFeed implements Feed {
  readonly #job: Job;
  readonly #store: RedisStore;
  readonly #backlog: Backlog;
  readonly #primaries: Primary[] = [];
  #probedMs: number;
  #askedForSlotsMs = 0;

  private constructor(job: Job, store: RedisStore, backlog: Backlog) {
    this.#job = job;
    this.#store = store;
    this.#backlog = backlog;
    this.#probedMs = job.env.clock.nowMs();
  }

  static async open(
    job: Job,
    store: RedisStore,
    backlog: Backlog,
    resources: DisposableStack,
  ): Promise<RedisFeed> {
    const feed = new RedisFeed(job, store, backlog);
    for (const [index, channel] of store.channels.entries()) {
      const info = await channel.info(...SECTIONS);
      expectPrimary(channel, info);
      const link = resources.use(await store.source.connect(index, job.signal));
      const listener = changeListenerOf(backlog);
      const notifications = new Notifications(
        job,
        link,
        probeKeyOf(job, store, index),
        (database, key, event) => {
          if (event === "evicted") primary.reportsEvictions = true;
          listener(database, key, event);
        },
      );
      const primary = { channel, notifications, info, reportsEvictions: false };
      await notifications.subscribe(channel);
      primary.info = await channel.info(...SECTIONS);
      if (callCountsOf(primary.info).size === 0)
        throw new JobError(
          "BAD_INPUT",
          `${channel.link.name} has no INFO commandstats, so the import could not notice a flush`,
        );
      feed.#primaries.push(primary);
    }
    return feed;
  }

  async catchUp(isFinal: boolean): Promise<void> {
    const nowMs = this.#job.env.clock.nowMs();
    const probes = isFinal || nowMs >= this.#probedMs + PROBE_EVERY_MS;
    if (probes) {
      this.#probedMs = nowMs;
      await this.#store.keepAlive();
    }
    await Promise.all(this.#primaries.map((primary) => this.#catchUpWith(primary, probes)));
    if (!isFinal && nowMs < this.#askedForSlotsMs + SLOTS_EVERY_MS) return;
    this.#askedForSlotsMs = nowMs;
    if (await this.#store.source.haveSlotsMoved()) throw slotsMoved();
  }

  keysOfType(database: number, type: string): AsyncIterable<Words> {
    return this.#store.scan(database, type);
  }

  async #catchUpWith(primary: Primary, probes: boolean): Promise<void> {
    const { channel, notifications, info: before } = primary;
    const { name } = channel.link;
    const info = await channel.info(...SECTIONS);
    expectPrimary(channel, info);
    // An operator who stops the writers may also make the server refuse the probe.
    if (probes) await notifications.probe(channel);
    await notifications.catchUp();
    primary.info = info;
    const hasRisen = (counter: string): boolean => counterOf(info, counter) > counterOf(before, counter);
    if (hasRisen("evicted_keys") && !primary.reportsEvictions)
      throw lacksNotifications(name, "no notifications of the keys that it evicts");
    if (counterOf(info, "total_commands_processed") < counterOf(before, "total_commands_processed"))
      this.#backlog.scans.set(ALL_KEYS, `the statistics of ${name} were reset`);
    const earlier = callCountsOf(before);
    for (const [command, calls] of callCountsOf(info)) {
      const type =
        calls === earlier.get(command)
          ? undefined
          : UNREPORTED.find(([commands]) => commands.test(command))?.[1];
      if (type === undefined || calls === 0) continue;
      this.#backlog.scans.set(type, `${name} has run ${command.toUpperCase()}`);
      this.#backlog.wrote(() => command.toUpperCase());
    }
  }
}

/**
 * The probe needs a primary, and a replica may lag. After a failover, the address may lead to the new one.
 */
function expectPrimary({ link }: Channel, info: string): void {
  if (/^role:slave/m.test(info))
    throw new JobError(
      "UNAVAILABLE",
      `${link.name} is a replica, and refuses replication; the import needs the address of the primary`,
    );
}

function probeKeyOf({ env }: Job, { source }: RedisStore, primary: number): string {
  for (;;) {
    const key = `${OWN_PREFIX}probe:${env.random.below(2 ** 32).toString(36)}`;
    if (source.primaryOf(utf8(key)) === primary) return key;
  }
}
