/**
 * The changes of a Redis server that refuses replication. Most send a keyspace notification. The others show
 * only in the counters of INFO, which tell the command but not its key. After a write command that the
 * feed does not know, or if a notification may be lost, the cut-over checks all keys.
 */
import { DEFAULT_SETTINGS } from "../../data/stream/producers.ts";
import { utf8 } from "../../lib/bytes.ts";
import { SLOTS_EVERY_MS } from "../import/follow/source.ts";
import { type Words, wordsOf } from "../import/follow/units.ts";
import { plainOf } from "../index-info.ts";
import { type Job, JobError, waited } from "../job.ts";
import { ALL_KEYS, type MirrorBacklog } from "./backlog.ts";
import { changeListenerOf } from "./change-listener.ts";
import { type Channel, callCountsOf, counterOf, slotsMoved } from "./channel.ts";
import { EventAudit, isReported } from "./event-audit.ts";
import { lacksNotifications, Notifications } from "./notifications.ts";
import type { RedisStore } from "./redis-store.ts";
import type { Feed } from "./sides.ts";
import { OWN_PREFIX, type Store } from "./store.ts";
import { WriteFlags } from "./write-flags.ts";

interface Primary {
  readonly channel: Channel;
  readonly notifications: Notifications;
  readonly audit: EventAudit;
  /** `undefined`: the primary refuses to describe its commands. */
  writeFlags: WriteFlags | undefined;
  /** The last reply to INFO. */
  info: string;
  /** Whether an eviction was ever reported. No probe can cause one. */
  reportsEvictions: boolean;
}

/** The commands that may change keys without a notification, and the type of those keys. */
const UNREPORTED: readonly (readonly [commands: RegExp, type: string])[] = [
  [/^(flushall|flushdb|swapdb|sflush|flushslot|trimslots|replicaof|slaveof)$/, ALL_KEYS],
  [/^x(ack|ackdel|delex|nack|claim|autoclaim|readgroup|cfgset|idmprecord)$/, "stream"],
  [/^bf\.(add|madd|insert|reserve|loadchunk)$/, "MBbloom--"],
  [/^cf\.(add|addnx|insert|insertnx|reserve|loadchunk|del|compact)$/, "MBbloomCF"],
  [/^cms\.(init|incrby|merge)/, "CMSk-TYPE"],
  [/^topk\.(reserve|add|incrby)$/, "TopK-TYPE"],
  [/^tdigest\.(create|merge|add|reset)$/, "TDIS-TYPE"],
  [/^v(add|rem|setattr)$/, "vectorset"],
  // A late sample or a deletion changes the destinations of rules without a notification.
  [/^ts\.(add|madd|incrby|decrby|del)$/, "TSDB-TYPE"],
];
/** The mirror reads the functions and the definitions of indexes again by itself. */
const OF_DEFINITIONS = /^(function\b|_?ft\._?(create|alter|drop|alias))/;
/** With a time in the past, Valkey reports these writes only as an expiry. */
const MAY_EXPIRE = /^h?(p?expire(at)?|getex|setex)$/;
const XINFO_GROUPS = wordsOf("XINFO", "GROUPS");
const XINFO_STREAM = wordsOf("XINFO", "STREAM");
/** The fields of XINFO STREAM that change without a notification, and what their absence means. */
const PRODUCER_FIELDS = [
  ["idmp-duration", DEFAULT_SETTINGS.durationSeconds],
  ["idmp-maxsize", DEFAULT_SETTINGS.recordsMax],
  ["iids-tracked", 0],
  ["iids-added", 0],
] as const;
const SECTIONS = ["commandstats", "stats", "replication", "persistence", "clients"];
/** An operator may change the setting of notifications at any time. */
const PROBE_EVERY_MS = 10_000;
/** The cut-over waits this long for a probe. */
const PROBE_MS_MAX = 1000;

export class RedisFeed implements Feed {
  readonly #job: Job;
  readonly #store: RedisStore;
  readonly #backlog: MirrorBacklog;
  readonly #primaries: Primary[] = [];
  #probedMs: number;
  #askedForSlotsMs = 0;

  private constructor(job: Job, store: RedisStore, backlog: MirrorBacklog) {
    this.#job = job;
    this.#store = store;
    this.#backlog = backlog;
    this.#probedMs = job.env.clock.nowMs();
  }

  static async open(
    job: Job,
    store: RedisStore,
    backlog: MirrorBacklog,
    resources: DisposableStack,
  ): Promise<RedisFeed> {
    const feed = new RedisFeed(job, store, backlog);
    for (const [index, channel] of store.channels.entries()) {
      const info = await channel.info(...SECTIONS);
      expectPrimary(channel, info);
      const connect = async () => resources.use(await store.source.connect(index, job.signal));
      const listener = changeListenerOf(job, backlog);
      const audit = new EventAudit();
      const notifications = new Notifications(
        job,
        [await connect(), await connect()],
        probeKeyOf(job, store, index),
        (database, key, event) => {
          if (event === "evicted") primary.reportsEvictions = true;
          audit.note(event, key);
          listener(database, key, event);
        },
      );
      const primary: Primary = {
        channel,
        notifications,
        audit,
        writeFlags: new WriteFlags(channel),
        info,
        reportsEvictions: false,
      };
      await notifications.subscribe();
      audit.beginEnding();
      primary.info = await channel.info(...SECTIONS);
      // The events of the first probe belong to no period.
      audit.end(primary.info, primary.info);
      if (callCountsOf(primary.info).size === 0)
        throw new JobError(
          "BAD_INPUT",
          `${channel.link.name} has no INFO commandstats, so the import could not notice a flush; stop the programs that write, and import without --follow`,
        );
      feed.#primaries.push(primary);
    }
    return feed;
  }

  async catchUp(isFinal: boolean): Promise<void> {
    const nowMs = this.#job.env.clock.nowMs();
    if (isFinal || nowMs >= this.#askedForSlotsMs + SLOTS_EVERY_MS) {
      this.#askedForSlotsMs = nowMs;
      // After a failover, this also ends the connections to the former primary.
      const haveMoved = await this.#store.source.haveSlotsMoved().catch((error) => {
        // No notification is lost while the nodes are only slow.
        if (isFinal || !(error instanceof JobError && error.code === "TIMEOUT")) throw error;
      });
      if (haveMoved) throw slotsMoved();
    }
    if (isFinal || nowMs >= this.#probedMs + PROBE_EVERY_MS) {
      this.#probedMs = nowMs;
      const probed = Promise.all(this.#primaries.map(({ notifications }) => notifications.probeAgain()));
      if (isFinal) await Promise.race([probed, waited(this.#job, PROBE_MS_MAX, this.#job.signal)]);
    }
    await Promise.all(this.#primaries.map((primary) => this.#catchUpWith(primary)));
  }

  async *keysOfType(database: number, type: string, target: Store): AsyncGenerator<Words, void> {
    const hasProducers = this.#primaries.some(({ info }) => /^cmdstat_x(cfgset|idmprecord):/m.test(info));
    const commands = hasProducers ? [XINFO_GROUPS, XINFO_STREAM] : [XINFO_GROUPS];
    for await (const keys of this.#scan(database, type)) {
      const stores = type === "stream" && keys.length > 0 ? [this.#store, target] : [];
      const [own, copied] = await Promise.all(stores.map((store) => store.ask(database, keys, commands)));
      const isSettled = (at: number): boolean => {
        const state = own && settledStateOf(own[at]!);
        return state !== undefined && state === settledStateOf(copied![at]!);
      };
      yield keys.filter((_, at) => !isSettled(at));
    }
  }

  /** Valkey refuses the names of Redis' module types, although its modules have the same commands. */
  async *#scan(database: number, type: string): AsyncGenerator<Words, void> {
    try {
      yield* this.#store.scan(database, type);
    } catch (error) {
      if (!(error instanceof JobError && error.code === "BAD_REQUEST")) throw error;
      this.#doubt(`${this.#store.name} cannot list its keys of the type ${type}`);
    }
  }

  async #catchUpWith(primary: Primary): Promise<void> {
    const { channel, notifications, audit, info: before } = primary;
    const { name } = channel.link;
    audit.beginEnding();
    const info = await channel.info(...SECTIONS);
    expectPrimary(channel, info);
    await notifications.catchUp();
    primary.info = info;
    const suspect = audit.end(before, info)?.toUpperCase();
    if (suspect !== undefined)
      this.#doubt(
        `${name} has run ${suspect} more often than it has reported, or the counters cannot rule that out`,
        suspect,
      );
    const hasRisen = (counter: string): boolean => counterOf(info, counter) > counterOf(before, counter);
    if (hasRisen("evicted_keys") && !primary.reportsEvictions)
      throw lacksNotifications(name, "no notifications of the keys that it evicts");
    if (counterOf(info, "total_commands_processed") < counterOf(before, "total_commands_processed"))
      this.#backlog.scans.set(ALL_KEYS, `the statistics of ${name} were reset`);
    const earlier = callCountsOf(before);
    const others: string[] = [];
    for (const [command, calls] of callCountsOf(info)) {
      if (calls === (earlier.get(command) ?? 0) || calls === 0) continue;
      // A new name also changes the other key of a compaction rule.
      const isRelinking = this.#store.hasReadRules && command.startsWith("rename");
      const type = isRelinking ? "TSDB-TYPE" : UNREPORTED.find(([commands]) => commands.test(command))?.[1];
      if (this.#job.exclusions?.hasType(type)) continue;
      if (type !== undefined) this.#backlog.scans.set(type, `${name} has run ${command.toUpperCase()}`);
      if (type !== undefined || MAY_EXPIRE.test(command)) this.#backlog.wrote(() => command.toUpperCase());
      else if (!isReported(command) && !OF_DEFINITIONS.test(command)) others.push(command);
    }
    await this.#doubtWrites(primary, others);
  }

  /** `commands` have run, and are not known to report their changes. */
  async #doubtWrites(primary: Primary, commands: readonly string[]): Promise<void> {
    const { name } = primary.channel.link;
    try {
      const write = (await primary.writeFlags?.writesAmong(commands))?.[0]?.toUpperCase();
      if (write !== undefined) this.#doubt(`${name} has run ${write}, which may send no notification`, write);
    } catch (error) {
      if (!(error instanceof JobError && ["DENIED", "BAD_REQUEST"].includes(error.code))) throw error;
      primary.writeFlags = undefined;
      this.#doubt(`${name} refuses COMMAND INFO, which tells whether a command writes`);
    }
  }

  /** During the cut-over, `write` also counts as a write of a client, or the checks might never end. */
  #doubt(reason: string, write?: string): void {
    const backlog = this.#backlog;
    if (write !== undefined && backlog.isUrgent) backlog.wrote(() => write);
    if (backlog.doubt !== undefined) return;
    backlog.doubt = reason;
    if (!backlog.isUrgent) this.#job.warn(`${reason}, so the cut-over will check all keys`);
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

/**
 * Describes the consumer groups and the producers of a stream by the replies to XINFO GROUPS and, if it was
 * sent, XINFO STREAM. Returns `undefined` if an entry is pending, because they do not show all changes of
 * those.
 */
function settledStateOf([reply, stream = []]: readonly unknown[]): string | undefined {
  if (!Array.isArray(reply)) return undefined;
  // Each group begins with the fields name, consumers, pending and last-delivered-id.
  const groups = reply.map((group) => plainOf(group, utf8).slice(0, 8));
  const info = plainOf(stream, utf8);
  const producers = PRODUCER_FIELDS.map(([name, absent]) =>
    info.includes(name) ? info[info.indexOf(name) + 1] : `${absent}`,
  );
  return groups.every((fields) => fields[5] === "0") ? JSON.stringify([groups, producers]) : undefined;
}

function probeKeyOf({ env }: Job, { source }: RedisStore, primary: number): string {
  for (;;) {
    const key = `${OWN_PREFIX}probe:${env.random.below(2 ** 32).toString(36)}`;
    if (source.primaryOf(utf8(key)) === primary) return key;
  }
}
