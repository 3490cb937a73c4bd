/**
 * Notices that keyspace notifications may be missing, as when a proxy drops one, or an operator turns them
 * off for a moment. Notifications have no numbers, so the audit compares them with the counters of INFO.
 *
 * The audit counts one event for each key that a call has changed. None is missing if they reach one of two
 * upper bounds: the number of keys that the calls can have changed, or the server's count of changes.
 */
import { equalBytes } from "../../lib/bytes.ts";
import { changeCountOf } from "../import/redis/redis-server.ts";
import { counterOf } from "./channel.ts";
import { isOwnKey } from "./store.ts";

/**
 * The write commands that report each change, in families. The events of a family are among its words, or
 * follow the colon.
 */
const FAMILIES = [
  "set setex psetex setnx getset mset msetnx msetex bitop",
  "incr decr incrby decrby",
  "del unlink getdel delex delifeq migrate",
  "expire pexpire expireat pexpireat persist getex",
  "rename renamenx: rename_from rename_to",
  "copy: copy_to",
  "move: move_from move_to",
  "setbit bitfield",
  "pfadd pfmerge",
  "lpush rpush lpushx rpushx lpop rpop blpop brpop lmpop blmpop lmove blmove rpoplpush brpoplpush",
  "sort: sortstore",
  "sadd srem smove",
  "hset hmset hsetnx hsetex",
  "hdel hgetdel",
  "hexpire hpexpire hexpireat hpexpireat hpersist hgetex",
  "zadd zincrby geoadd: zincr",
  "zpopmin zpopmax bzpopmin bzpopmax zmpop bzmpop",
  "zremrangebyscore zremrangebyrank zremrangebylex: zrembyscore zrembyrank zrembylex",
  "georadius georadiusbymember geosearchstore: georadiusstore",
  "xdel xdelex xackdel",
  ...["append", "setrange", "incrbyfloat", "restore", "linsert", "lset", "lrem", "ltrim", "spop"],
  ...["sinterstore", "sunionstore", "sdiffstore", "hincrby", "hincrbyfloat", "zrem", "zinterstore"],
  ...["zunionstore", "zdiffstore", "zrangestore", "xadd", "xtrim", "xsetid", "xgroup", "json"],
];
const FAMILY_OF = new Map(FAMILIES.flatMap((family) => family.split(/:? /).map((word) => [word, family])));
const TWO_KEYS = /^(rename(nx)?|[sl]?move|blmove|b?rpoplpush)$/;
const MANY_KEYS = /^(mset(nx|ex)?|del|unlink|migrate)$/;
/** A call of these commands may send one event more than the server counts changes. */
const UNDERCOUNTED = /^(rename(nx)?|l?move|blmove|b?rpoplpush|ltrim)$/;
/** Two events of one key that may come from one call, as with SET EX, or the pop of a last element. */
const ONE_CALL = /^(set expire|xadd xtrim|hset h(expire|del)|(.pop.*|.rem.*|ltrim|hdel|hexpired) del)$/;

/** Whether the audit can tell that a command has sent a notification for each key that it has changed. */
export function isReported(command: string): boolean {
  // JSON.MSET counts as one change, however many keys it has.
  return familyOf(command) !== undefined && command !== "json.mset";
}

/** Audits one primary, in periods that each end with a reply to INFO. */
export class EventAudit {
  /** By family: the events that no call has claimed yet. */
  #events = new Map<string, number>();
  /** By family: the events since the last INFO was sent, which may belong to either period. */
  #late = new Map<string, number>();
  #previous: readonly [event: string, key: Uint8Array] = ["", new Uint8Array()];
  /** The last event of this period that has popped an element. */
  #pop: string | undefined;
  /** In a period in which no client deletes a key, each DEL must have one event, as those of the probe do. */
  #hasClientDeleted = false;
  /** Whether a client's deletion is among the late events. */
  #hasClientDeletedLate = false;

  note(event: string, key: Uint8Array): void {
    const family = familyOf(event);
    // The server sends its other events, such as `new`, between those of one call.
    if (family === undefined && event !== "hexpired") return;
    const [earlier, earlierKey] = this.#previous;
    this.#previous = [event, key];
    if (family === undefined || (equalBytes(key, earlierKey) && ONE_CALL.test(`${earlier} ${event}`))) return;
    if (/^[lrz]pop/.test(event)) this.#pop = event;
    if (event === "del" && !isOwnKey(key)) this.#hasClientDeleted = this.#hasClientDeletedLate = true;
    this.#events.set(family, (this.#events.get(family) ?? 0) + 1);
    this.#late.set(family, (this.#late.get(family) ?? 0) + 1);
  }

  /** Call it right before INFO is sent. */
  beginEnding(): void {
    this.#late = new Map();
    this.#hasClientDeletedLate = false;
  }

  /** Call it when all notifications up to `info` have arrived. Returns a command whose events may be lost. */
  end(before: string, info: string): string | undefined {
    const [first, last] = [changeCountOf(before), changeCountOf(info)];
    const isCounted = first !== undefined && first.period === last?.period;
    const changes = isCounted ? last.count - first.count : Number.POSITIVE_INFINITY;
    const earlier = successesOf(before);
    const events = this.#events;
    const hasManyKeys = (command: string): boolean =>
      MANY_KEYS.test(command) && (command !== "del" || this.#hasClientDeleted);
    let suspect: string | undefined;
    let unexplained = changes;
    // The commands with many keys come last, because they claim an event for each change that remains.
    const totals = [...successesOf(info)].sort(([a], [b]) => Number(hasManyKeys(a)) - Number(hasManyKeys(b)));
    for (const [command, total] of totals) {
      const family = familyOf(command);
      const calls = total - (earlier.get(command) ?? 0);
      if (family === undefined || calls <= 0) continue;
      const keysMax = hasManyKeys(command)
        ? Math.max(0, unexplained)
        : calls * (TWO_KEYS.test(command) ? 2 : 1);
      const reported = Math.min(keysMax, events.get(family) ?? 0);
      events.set(family, (events.get(family) ?? 0) - reported);
      unexplained += (UNDERCOUNTED.test(command) ? calls : 0) - reported;
      if (reported < keysMax) suspect ??= command;
    }
    // A surplus must not make up for a later loss.
    this.#events = new Map(
      this.#late.entries().map(([family, late]) => [family, Math.min(late, events.get(family)!)]),
    );
    this.#hasClientDeleted = this.#hasClientDeletedLate;
    const pop = this.#pop;
    this.#pop = undefined;
    // Before Redis 7.2, a blocked client's pop has no call in this period, and may count as no change.
    if (pop !== undefined && [before, info].some((text) => counterOf(text, "blocked_clients") > 0))
      return pop;
    return changes === 0 || unexplained <= 0 ? undefined : suspect;
  }
}

/** `name`: a command such as `xgroup|create` or `json.set`, or an event such as `xgroup-create`. */
function familyOf(name: string): string | undefined {
  return FAMILY_OF.get(name) ?? FAMILY_OF.get(name.split(/[-|.]/)[0]!);
}

/** How often each command has run without an error. */
function successesOf(info: string): Map<string, number> {
  return new Map(
    info
      .matchAll(/^cmdstat_(.+):calls=(\d+)(?:.*,failed_calls=(\d+))?/gm)
      .map(([, name, calls, failed = 0]) => [name!.toLowerCase(), Number(calls) - Number(failed)]),
  );
}
