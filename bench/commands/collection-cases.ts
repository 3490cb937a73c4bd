/** Hashes, lists, sets, sorted sets and streams. */
import type { Family } from "./redis-groups.ts";

/** Small collections are spread over many keys, and a pipeline works on one large collection. */
const SIZES: Family["sizes"] = [[50, 100], [10_000], [100_000]];
/** For commands that share their code with others. */
const TWO_SIZES: Family["sizes"] = [[50, 100], [10_000]];

const WHOLE_KEY = `
  DUMP <a>
  RESTORE <to> 0 <dump> REPLACE
  COPY <a> <to> REPLACE
  RENAME <a> moved; RENAME moved <a>
  (COPY <a> <to> REPLACE); DEL <to>`;

const HASH = "HSET <a> size+[<m> value:<i>]";
const LIST = "RPUSH <a> size+[<m>]";
const SORTED_SET = "ZADD <a> size+[<i> <m>]";
const NEW_ENTRY = "XADD <a> <n>-1 field value";
const DELIVERY = "XREADGROUP GROUP group worker COUNT 1 STREAMS <a> >";

export const COLLECTION_FAMILIES: readonly Family[] = [
  {
    name: "hash",
    sizes: SIZES,
    fill: HASH,
    pipelined: `
      HGET|HEXISTS|HSTRLEN <a> <m>
      HLEN|HRANDFIELD <a>
      HMGET <a> 20*[<m>]
      HRANDFIELD <a> 10 WITHVALUES
      HSCAN <a> 0
      HSET <a> <m> <n> -> 0
      HMSET <a> 20*[<m> <n>]
      (HDEL <a> <m>); HSETNX <a> <m> <n>
      HDEL <a> <m>; (HSET <a> <m> <n>)
      HDEL <a> 20*[<m>]; (HSET <a> 20*[<m> <n>])
      HGETDEL <a> FIELDS 1 <m>; (HSET <a> <m> <n>)
      HINCRBY <a> count 1
      HINCRBYFLOAT <a> sum 0.5
      EXPIRE <a> <n>
      MEMORY USAGE <a>`,
    single: `
      HGET <a> <m>
      HSET <a> <m> <n> -> 0
      HGETALL|HKEYS|HVALS <a>
      (DEL <to>); HSET <to> size*[<m> <i>]
      ${WHOLE_KEY}`,
  },
  {
    name: "small hash",
    sizes: [[50, 100]],
    fill: HASH,
    pipelined: `
      HGETALL|DUMP <a>
      RESTORE <to> 0 <dump> REPLACE
      COPY <a> <to> REPLACE
      COPY <a> <to> DB 0 REPLACE
      (DEL <to>); HSET <to> 10+[<m> <v>]`,
  },
  {
    name: "expiring hash",
    sizes: TWO_SIZES,
    fill: `
      ${HASH}
      HEXPIRE <a> 100000 FIELDS 1 <m>`,
    pipelined: `
      HGET <a> <m>
      HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME <a> FIELDS 1 <m>
      HEXPIRE|HPEXPIRE <a> <n> FIELDS 1 <m>
      HEXPIREAT <a> 40<n> FIELDS 1 <m>
      HPEXPIREAT <a> 40<n>000 FIELDS 1 <m>
      HPERSIST <a> FIELDS 1 <m>; (HEXPIRE <a> <n> FIELDS 1 <m>)
      HGETEX <a> EX <n> FIELDS 1 <m>
      HSETEX <a> EX <n> FIELDS 1 <m> <n>`,
    single: "HGETALL|HLEN <a>",
  },
  {
    name: "list",
    sizes: SIZES,
    fill: `
      ${LIST}
      RPUSH <b> size+[<m>]`,
    pipelined: `
      LLEN <a>
      LINDEX <a> <i>
      LRANGE <a> -50 -1
      LSET <b> <i> <n>
      RPUSH <b> <m>; (LPOP <b>)
      LPUSH <b> <m>; (LTRIM <b> 0 -2)
      (RPUSH <b> <m>); LPOP <b>
      (RPUSH <b> 20*[<m>]); LPOP <b> 20
      (LPUSH <b> <m>); LTRIM <b> 0 -2
      LMOVE <b> <b> LEFT RIGHT
      RPUSH <b> <m>; BLPOP <b> 1`,
    single: `
      RPUSH <b> <m>; BLPOP <b> 1
      LRANGE <a> 0 -1
      LPOS <a> <m> -> 0
      LINSERT <a> BEFORE <m> new; (LREM <a> 1 new)
      (RPUSH <a> new); LREM <a> 0 new
      SORT <a> ALPHA LIMIT 0 10
      (DEL <to>); RPUSH <to> size*[<m>]
      (COPY <a> <to> REPLACE); LTRIM <to> 0 9
      ${WHOLE_KEY}`,
  },
  {
    name: "queue",
    sizes: [[1000]],
    fill: LIST,
    pipelined: `
      LPUSHX|RPUSHX <a> <m>; (LPOP <a>)
      (LPUSH <a> <m>); RPOP <a>
      (LPUSH <a> <m>); BRPOP <a> 1
      (LPUSH <a> <m>); LMPOP 2 missing <a> RIGHT
      (LPUSH <a> <m>); BLMPOP 1 2 missing <a> RIGHT
      RPOPLPUSH <a> <to>; (RPOPLPUSH <to> <a>)
      BRPOPLPUSH <a> <to> 1; (RPOPLPUSH <to> <a>)
      BLMOVE <a> <to> RIGHT LEFT 1; (RPOPLPUSH <to> <a>)
      RPUSH <to> <v>; LPOP <to>`,
  },
  {
    name: "long list",
    sizes: [[1_000_000]],
    fill: LIST,
    single: "RENAME <a> moved; RENAME moved <a>",
  },
  {
    name: "numbers",
    sizes: TWO_SIZES,
    fill: `
      RPUSH <a> size+[<i>]
      SADD <b> size+[<i>]
      MSET size+[weight:<i> -<i>]`,
    pipelined: `
      SISMEMBER <b> <i>
      (SREM <b> <i>); SADD <b> <i>`,
    single: `
      SORT_RO <a> DESC
      SORT <b> STORE <to>
      SORT <a> BY weight:* GET weight:*`,
  },
  {
    name: "set",
    sizes: [[50, 100], [500, 100], [10_000], [100_000]],
    fill: `
      SADD <a> size+[<m>]
      SADD <b> size+[<m>]
      SADD <b> extra
      SADD few 50+[<m>]`,
    pipelined: `
      SCARD|SRANDMEMBER <a>
      SISMEMBER <a> <m>
      SMISMEMBER <a> 20*[<m>]
      SRANDMEMBER <a> 10
      SSCAN <a> 0
      SINTER few <a>
      (SREM <a> <m>); SADD <a> <m>
      (SREM <a> 20*[<m>]); SADD <a> 20*[<m>]
      SREM <a> <m>; (SADD <a> <m>)
      SMOVE <a> <to>:moved <m>; (SMOVE <to>:moved <a> <m>)`,
    single: `
      SMEMBERS <a>
      SINTER|SUNION|SDIFF <b> <a>
      SINTERCARD 2 <a> <b>
      SINTERSTORE|SUNIONSTORE <to> <a> <b>
      SDIFFSTORE <to> <b> few
      (DEL <to>); SADD <to> size*[<m>]
      DUMP <a>
      RESTORE <to> 0 <dump> REPLACE`,
  },
  {
    name: "pool",
    sizes: SIZES,
    fill: "SADD <a> size+[<m>]",
    pipelined: `
      SPOP <a>; (SADD <a> <n>:0)
      SPOP <a> 20; (SADD <a> 20+[<n>:<i>])`,
  },
  {
    name: "sorted set",
    sizes: SIZES,
    fill: `
      ${SORTED_SET}
      ZADD <b> size+[<i> <m>]
      ZADD <b> 0 extra`,
    pipelined: `
      ZCARD|ZRANDMEMBER <a>
      ZSCORE|ZRANK <a> <m>
      ZMSCORE <a> 20*[<m>]
      ZCOUNT <a> <i> +inf
      ZLEXCOUNT <a> [<m> +
      ZRANGE <a> -20 -1 WITHSCORES
      ZRANGEBYSCORE <a> <i> +inf LIMIT 0 20
      ZRANGEBYLEX <a> [<m> + LIMIT 0 20
      ZSCAN <a> 0
      ZADD <b> CH <n> <m>
      ZINCRBY <b> 1000 <m>
      (ZREM <a> 20*[<m>]); ZADD <a> 20*[<i> <m>]
      ZREM <a> <m>; (ZADD <a> <i> <m>)
      (ZADD <a> -<n> <n>); ZPOPMIN <a>
      ZREMRANGEBYSCORE <a> <i> <i>; (ZADD <a> <i> <m>)`,
    single: `
      ZADD <b> CH <n> <m>
      ZRANGE <a> 0 -1 WITHSCORES
      ZINTER|ZUNION|ZDIFF|ZINTERCARD 2 <b> <a>
      ZINTERSTORE|ZUNIONSTORE <to> 2 <a> <b>
      ZRANGESTORE <to> <a> 0 -1
      (DEL <to>); ZADD <to> size*[<i> <m>]
      DUMP <a>
      RESTORE <to> 0 <dump> REPLACE`,
  },
  {
    name: "ranking",
    sizes: [[10_000], [100_000]],
    fill: SORTED_SET,
    single: `
      ZREMRANGEBYRANK <a> 0 999; (ZADD <a> 1000+[<i> <m>])
      ZPOPMIN <a> 1000; (ZADD <a> 1000+[<i> <m>])`,
  },
  {
    name: "ranking",
    sizes: [[1000]],
    fill: SORTED_SET,
    pipelined: `
      ZREVRANK <a> <m>
      ZREVRANGE <a> 0 19
      ZREVRANGEBYSCORE <a> <i> -inf LIMIT 0 20
      ZREVRANGEBYLEX <a> [<m> - LIMIT 0 20
      ZRANDMEMBER <a> 10 WITHSCORES
      ZREMRANGEBYLEX <a> [<m> [<m>; (ZADD <a> <i> <m>)
      (ZADD <a> <n> <n>); ZPOPMAX <a>
      (ZADD <a> <n> <n>); BZPOPMAX <a> 1
      (ZADD <a> -<n> <n>); BZPOPMIN <a> 1
      (ZADD <a> <n> <n>); ZMPOP 1 <a> MAX
      (ZADD <a> <n> <n>); BZMPOP 1 1 <a> MAX`,
    single: "ZDIFFSTORE <to> 2 <a> missing",
  },
  {
    name: "places",
    sizes: [[1000], [10_000]],
    fill: `
      GEOADD <a> size+[<longitude> <latitude> <m>]
      GEOADD <a> 0.5 0.5 center`,
    pipelined: `
      GEOPOS|GEOHASH <a> <m>
      GEODIST <a> <m> center
      (ZREM <a> <m>); GEOADD <a> <longitude> <latitude> <m>`,
    single: `
      GEOSEARCH <a> FROMLONLAT 0.5 0.5 BYBOX 20 20 km ASC COUNT 10 WITHDIST
      GEOSEARCHSTORE <to> <a> FROMMEMBER center BYRADIUS 10 km
      GEORADIUS|GEORADIUS_RO <a> 0.5 0.5 10 km ASC
      GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO <a> center 10 km ASC WITHCOORD`,
  },
  {
    name: "stream",
    sizes: SIZES,
    fill: "XADD <a> <i>-1 field <m>",
    pipelined: `
      XLEN <a>
      XRANGE <a> - + COUNT 20
      XREVRANGE <a> + - COUNT 20
      XREAD COUNT 20 STREAMS <a> <half>
      XINFO STREAM <a>
      XADD <a> MAXLEN <size> <n>-1 field value
      (${NEW_ENTRY}); XTRIM <a> MAXLEN <size>
      (${NEW_ENTRY}); XDEL <a> <n>-1
      (${NEW_ENTRY}); XDELEX <a> IDS 1 <n>-1
      XSETID <a> <n>-1`,
    single: `
      XADD <a> MAXLEN <size> <n>-1 field value
      XREAD COUNT 20 BLOCK 1000 STREAMS <a> 0
      XRANGE <a> - +
      DUMP <a>
      RESTORE <to> 0 <dump> REPLACE`,
  },
  {
    name: "pending entries",
    sizes: SIZES,
    fill: `
      XADD <a> <i>-1 field <m>
      XGROUP CREATE <a> group 0
      ${Array.from({ length: 10 }, (_, i) => `XREADGROUP GROUP group c${i} COUNT <tenth> STREAMS <a> >`).join("\n")}`,
    pipelined: `
      XPENDING <a> group
      XINFO CONSUMERS <a> group
      XPENDING <a> group - + 20
      XINFO GROUPS <a>
      (${NEW_ENTRY}); ${DELIVERY}; (XACKDEL <a> group IDS 1 <n>-1)
      (${NEW_ENTRY}; ${DELIVERY}); XACK <a> group <n>-1; (XDEL <a> <n>-1)
      (${NEW_ENTRY}; ${DELIVERY}); XACKDEL <a> group IDS 1 <n>-1
      (${NEW_ENTRY}; ${DELIVERY}); XNACK <a> group FAIL IDS 1 <n>-1; (XACKDEL <a> group IDS 1 <n>-1)
      XREADGROUP GROUP group c2 CLAIM 0 COUNT 10 STREAMS <a> >
      XCLAIM <a> group c0 0 <i>-1
      XAUTOCLAIM <a> group c1 0 <i> COUNT 10
      XGROUP CREATE <a> <to> 0; XGROUP SETID <a> <to> $; XGROUP DESTROY <a> <to>
      XGROUP CREATECONSUMER <a> group <to>; XGROUP DELCONSUMER <a> group <to>`,
    single: `(${NEW_ENTRY}); ${DELIVERY}; (XACKDEL <a> group IDS 1 <n>-1)`,
  },
  {
    name: "idempotent producers",
    sizes: TWO_SIZES,
    fill: "XADD <a> <i>-1 field <m>",
    pipelined: `
      XIDMPRECORD <a> producer <n> <i>-1
      XCFGSET <a> IDMP-DURATION 200; XCFGSET <a> IDMP-DURATION 100
      XADD <b> MAXLEN <size> IDMP producer <n> * field value
      XADD <b> MAXLEN <size> IDMPAUTO producer * field <n>`,
  },
];
