/**
 * Notices that keyspace notifications may be missing, as when a proxy drops one, or an operator turns them
 * off for a moment. Notifications have no numbers, so the audit compares them with the counters of INFO.
 */
import { changeCountOf } from "../import/redis/redis-server.ts";

/**
 * The write commands that report each change, in families. The events of a family are among its words, or
 * follow the colon.
 */
const FAMILIES = [
  "set setex psetex setnx getset mset msetnx msetex bitop",
  "incr decr incrby decrby",
  "del unlink getdel delex delifeq migrate",
  "expire pexpire expireat pexpireat persist getex",
  "rename renamenx: rename_to",
  "copy: copy_to",
  "move: move_to",
  "setbit bitfield",
  "pfadd pfmerge",
  "lpush rpush lpushx rpushx",
  "lpop rpop blpop brpop lmpop blmpop lmove blmove rpoplpush brpoplpush",
  "sort: sortstore",
  "srem smove",
  "hset hmset hsetnx hsetex",
  "hdel hgetdel",
  "hexpire hpexpire hexpireat hpexpireat hpersist hgetex",
  "zadd zincrby geoadd: zincr",
  "zpopmin zpopmax bzpopmin bzpopmax zmpop bzmpop",
  "zremrangebyscore zremrangebyrank zremrangebylex: zrembyscore zrembyrank zrembylex",
  "georadius georadiusbymember geosearchstore: georadiusstore",
  ...["append", "setrange", "incrbyfloat", "restore", "linsert", "lset", "lrem", "ltrim", "sadd", "spop"],
  ...["sinterstore", "sunionstore", "sdiffstore", "hincrby", "hincrbyfloat", "zrem", "zinterstore"],
  ...["zunionstore", "zdiffstore", "zrangestore", "xadd", "xdel", "xtrim", "xsetid", "xgroup", "json"],
];
const FAMILY_OF = new Map(FAMILIES.flatMap((family) => family.split(/:? /).map((word) => [word, family])));

/** Whether a command sends a notification for each key that it changes. */
export function isReported(command: string): boolean {
  return familyOf(command) !== undefined;
}

/** Audits one primary, in periods that each end with a reply to INFO. */
export class EventAudit {
  /** By family: the events that no call has claimed yet. */
  #events = new Map<string, number>();
  /** By family: the events since the last INFO was sent, which may belong to either period. */
  #late = new Map<string, number>();

  note(event: string): void {
    const family = familyOf(event);
    if (family === undefined) return;
    this.#events.set(family, (this.#events.get(family) ?? 0) + 1);
    this.#late.set(family, (this.#late.get(family) ?? 0) + 1);
  }

  /** Call it right before INFO is sent. */
  beginEnding(): void {
    this.#late = new Map();
  }

  /**
   * Call it when all notifications up to `info` have arrived. Returns a command that has run more often than
   * it was reported, unless the server's count of changes shows that those calls have changed nothing.
   */
  end(before: string, info: string): string | undefined {
    const earlier = successesOf(before);
    const events = this.#events;
    let suspect: string | undefined;
    let matched = 0;
    for (const [command, total] of successesOf(info)) {
      const family = familyOf(command);
      const calls = total - (earlier.get(command) ?? 0);
      if (family === undefined || calls <= 0) continue;
      const reported = Math.min(calls, events.get(family) ?? 0);
      events.set(family, (events.get(family) ?? 0) - reported);
      matched += reported;
      if (reported < calls) suspect = command;
    }
    // A command may send several events, and the surplus must not make up for a later loss.
    this.#events = new Map(
      this.#late.entries().map(([family, late]) => [family, Math.min(late, events.get(family)!)]),
    );
    const [first, last] = [changeCountOf(before), changeCountOf(info)];
    const isCounted = first !== undefined && first.period === last?.period;
    return isCounted && last.count - first.count <= matched ? undefined : suspect;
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
