/**
 * The names of Redis' commands. The command line uses them to reject a misspelled command without connecting.
 * It may not import the server's command table, so `redis-command.test.ts` keeps both lists equal.
 */
import { fromUtf8 } from "../../lib/bytes.ts";

/** The names, grouped as in Redis' documentation. */
export const REDIS_COMMAND_GROUPS: Readonly<Record<string, readonly string[]>> = {
  strings: words(`append cad cas decr decrby delex delifeq digest get getdel getex getrange getset incr incrby
    incrbyfloat increx lcs mget mset msetex msetnx psetex set setex setnx setrange strlen substr`),
  bits: words("bitcount bitfield bitfield_ro bitop bitpos getbit setbit"),
  hashes:
    words(`hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen
    hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals`),
  lists:
    words(`blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange
    lrem lset ltrim rpop rpoplpush rpush rpushx`),
  sets: words(`sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop
    srandmember srem sscan sunion sunionstore`),
  zsets: words(`bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard
    zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore
    zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank
    zscan zscore zunion zunionstore`),
  streams:
    words(`xack xackdel xadd xautoclaim xclaim xdel xdelex xgroup xinfo xlen xnack xpending xrange xread
    xreadgroup xrevrange xsetid xtrim`),
  geo: words(`geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch
    geosearchstore`),
  hyperloglog: words("pfadd pfcount pfmerge"),
  keys: words(`copy del delete dump exists expire expireat expiretime keys move object persist pexpire pexpireat
    pexpiretime pttl put randomkey rename renamenx restore scan scanprefix scanrange sort sort_ro touch ttl type
    unlink`),
  scripts: words("eval eval_ro evalsha evalsha_ro fcall fcall_ro function script"),
  server:
    words(`acl bgrewriteaof bgsave client cluster command config dbsize echo failover flushall flushdb importmark
    info lastsave latency lolwut memory module ping publish pubsub replicaof role save sentinel shutdown slaveof slowlog
    spublish status swapdb time wait waitaof`),
};

/** Commands that need a lasting connection. Only the interactive prompt runs them. */
export const CONNECTION_COMMANDS =
  words(`asking auth discard exec hello monitor multi psubscribe punsubscribe quit readonly
  readwrite reset select ssubscribe subscribe sunsubscribe unsubscribe unwatch watch`);

/** The arguments of INFO. */
export const INFO_SECTIONS =
  words(`all everything default server clients memory persistence stats replication queues cpu
  commandstats errorstats latencystats modules cluster keyspace`);

export const REDIS_COMMAND_NAMES: readonly string[] = Object.values(REDIS_COMMAND_GROUPS).flat();

export function isRedisCommand(word: string): boolean {
  return REDIS_COMMAND_NAMES.includes(word.toLowerCase()) || isConnectionCommand(word);
}

export function isConnectionCommand(word: string): boolean {
  return CONNECTION_COMMANDS.includes(word.toLowerCase());
}

/** The first word of a command, in lower case. */
export function nameOf([name]: readonly Uint8Array[]): string {
  return name === undefined ? "" : fromUtf8(name).toLowerCase();
}

function words(text: string): readonly string[] {
  return text.split(/\s+/);
}
