/**
 * Commands and categories of Redis that a rule may name even if this node has no such command, because
 * people bring their rules from Redis. A rule for a missing command has no effect.
 */
const NAMES: ReadonlySet<string> = new Set(
  `
  @search
  @blocking @geo @hash @hyperloglog @list @set @sortedset @stream acl|genpass acl|load acl|save bgrewriteaof
  bgsave blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin client|caching client|getredir
  client|tracking client|trackinginfo client|unblock command|getkeysandflags debug failover fcall fcall_ro
  function function|delete function|dump function|flush function|kill function|list function|load
  function|restore function|stats geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
  georadiusbymember_ro geosearch geosearchstore hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget
  hmset hrandfield hscan hset hsetnx hstrlen hvals lastsave latency|doctor latency|graph lindex linsert llen
  lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim memory|doctor memory|malloc-stats memory|purge
  memory|stats migrate module module|list module|load module|loadex module|unload pfadd pfcount pfdebug pfmerge
  pfselftest psync replconf replicaof restore-asking rpop rpoplpush rpush rpushx sadd save scard script|debug
  sdiff sdiffstore sentinel shutdown sinter sintercard sinterstore sismember slaveof smembers smismember smove
  sort sort_ro spop srandmember srem sscan sunion sunionstore sync waitaof xack xadd xautoclaim xclaim xdel xgroup
  xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xinfo xinfo|consumers
  xinfo|groups xinfo|stream xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim zadd zcard zcount zdiff
  zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange
  zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange
  zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore
`.split(/\s+/),
);

/** `name`: as in a rule, `hget`, `memory|doctor` or `@hash`. */
export function isRedisName(name: string): boolean {
  return NAMES.has(name);
}
