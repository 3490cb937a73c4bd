/** Commands on whole databases, on connections and on the server. */
import { utf8 } from "../../src/lib/bytes.ts";
import { dumpOfCodes } from "../../src/redis/rdb/function-dump.ts";
import type { Family } from "./redis-groups.ts";

const SCRIPT = "return redis.call('get', KEYS[1])";
const LIBRARY = `#!lua name=bench
redis.register_function{function_name='read', callback=function(KEYS) ${SCRIPT} end, flags={'no-writes'}}`;
const LOOP = "local sum = 0 for i = 1, 100 do sum = sum + redis.call('incr', KEYS[1]) end return sum";
const CODEC = "return cjson.encode(cjson.decode(ARGV[1]))";

const OVER_ALL_KEYS = `
  DBSIZE|RANDOMKEY|INFO
  MULTI; DBSIZE; EXEC
  KEYS *
  SCAN 0
  SCAN 0 COUNT 1000`;

export const KEYSPACE_FAMILIES: readonly Family[] = [
  {
    name: "keys",
    sizes: [[100], [10_000], [100_000]],
    fill: "MSET size+[<m> <v>]",
    single: `
      ${OVER_ALL_KEYS}
      INFO keyspace
      KEYS *99
      KEYS member:000001*
      SCAN 0 MATCH *9 COUNT 1000 TYPE string
      MGET|EXISTS size*[<m>]
      MSET size*[<m> <n>]
      DEL size*[<m>]; (MSET size*[<m> <n>])`,
  },
  {
    name: "flushed keys",
    sizes: [[100], [1000]],
    single: "(MSET size*[<m> <v>]); FLUSHDB|FLUSHALL",
  },
  {
    name: "deleted keys",
    sizes: [[10_000], [100_000]],
    fill: `
      MSET size+[<m> <v>]
      MSET 100+[<m>:kept <v>]
      DEL size+[<m>]`,
    pipelined: "GET <m> -> 0",
    single: OVER_ALL_KEYS,
  },
  {
    name: "expired keys",
    sizes: [[10_000], [100_000]],
    fill: `
      SET <m> <v> PX 100
      MSET 100+[<m>:kept <v>]`,
    keysLeft: 100,
    pipelined: "GET <m> -> 0",
    single: OVER_ALL_KEYS,
  },
];

export const SERVER_FAMILIES: readonly Family[] = [
  {
    name: "scripts",
    constants: () => ({
      script: SCRIPT,
      sha: Bun.SHA1.hash(SCRIPT, "hex"),
      library: LIBRARY,
      libraries: dumpOfCodes([utf8(LIBRARY)]),
      loop: LOOP,
      codec: CODEC,
      json: JSON.stringify(Array.from({ length: 100 }, (_, id) => ({ name: `item ${id}` }))),
    }),
    fill: `
      SET <a> <v>
      SCRIPT LOAD <script>
      FUNCTION LOAD REPLACE <library>`,
    pipelined: `
      EVAL|EVAL_RO <script> 1 <a>
      EVALSHA|EVALSHA_RO <sha> 1 <a>
      FCALL|FCALL_RO read 1 <a>
      EVAL <loop> 1 <to>
      EVAL <codec> 0 <json>
      MULTI; INCR <to>; EXPIRE <to> <n>; EXEC
      MULTI; GET <a>; DISCARD
      WATCH <a>; UNWATCH`,
    single: `
      EVALSHA <sha> 1 <a>
      EVAL 'return <n>' 0
      WATCH <to>; MULTI; INCR <to>; EXEC
      SCRIPT LOAD <script>
      SCRIPT EXISTS <sha>
      SCRIPT FLUSH; (SCRIPT LOAD <script>)
      FUNCTION LIST|DUMP|STATS
      FUNCTION DELETE bench; FUNCTION LOAD <library>
      FUNCTION RESTORE <libraries> REPLACE
      FUNCTION FLUSH; (FUNCTION LOAD <library>)`,
  },
  {
    name: "connection",
    pipelined: `
      PING
      ECHO <v>
      SELECT 0
      PUBLISH|SPUBLISH channel <v> -> 0`,
    single: `
      PING|RESET|TIME
      HELLO 2
      AUTH default password
      (SET <a> <n>); WAIT 0 0 -> 0
      (SET <a> <n>); WAITAOF 1 0 0
      SUBSCRIBE channel; UNSUBSCRIBE channel
      PSUBSCRIBE channel*; PUNSUBSCRIBE channel*
      SSUBSCRIBE channel; SUNSUBSCRIBE channel
      PUBSUB CHANNELS|SHARDCHANNELS|NUMPAT -> 0
      PUBSUB NUMSUB|SHARDNUMSUB channel
      CLIENT ID|INFO|LIST|TRACKINGINFO|UNPAUSE
      CLIENT GETREDIR -> 0
      CLIENT SETNAME bench; CLIENT GETNAME
      CLIENT SETINFO LIB-NAME bench
      CLIENT NO-EVICT|NO-TOUCH OFF
      CLIENT REPLY ON
      CLIENT PAUSE 0 WRITE
      CLIENT UNBLOCK 999999999 -> 0
      CLIENT KILL ID 999999999 -> 0
      CLIENT TRACKING ON OPTIN; CLIENT CACHING YES; CLIENT TRACKING OFF`,
  },
  {
    name: "server",
    fill: "ACL SETUSER reader on nopass +@read ~*",
    single: `
      INFO|ROLE|LOLWUT|COMMAND
      LASTSAVE -> 0
      INFO server
      INFO memory
      INFO replication
      INFO everything
      CONFIG GET maxmemory
      CONFIG GET *
      CONFIG SET notify-keyspace-events ''
      CONFIG RESETSTAT
      COMMAND COUNT|LIST|DOCS
      COMMAND INFO|DOCS get
      COMMAND GETKEYS|GETKEYSANDFLAGS get key
      MEMORY STATS
      MODULE LIST -> 0
      SLOWLOG GET|LEN|RESET -> 0
      LATENCY LATEST|RESET|HISTOGRAM -> 0
      LATENCY HISTORY command -> 0
      ACL WHOAMI|USERS|LIST|CAT|GENPASS
      ACL LOG -> 0
      ACL GETUSER reader
      ACL DRYRUN reader get key
      ACL SETUSER other on nopass +@read; ACL DELUSER other`,
  },
  {
    name: "cluster",
    beside: "PING",
    fill: "SET key value",
    single: `
      STATUS|ASKING|READONLY|READWRITE
      ACL SAVE
      CLUSTER INFO|MYID|NODES|SHARDS|SLOTS
      CLUSTER KEYSLOT key
      CLUSTER COUNTKEYSINSLOT 12539
      CLUSTER GETKEYSINSLOT 12539 10
      SENTINEL MASTERS|MYID
      SENTINEL MASTER|CKQUORUM|GET-MASTER-ADDR-BY-NAME mymaster
      SENTINEL REPLICAS|SLAVES|SENTINELS mymaster -> 0`,
  },
  {
    name: "additional commands",
    sizes: [[10_000]],
    beside: "SET <to> <v>",
    fill: "MSET size+[<m> <v>]",
    pipelined: `
      PUT <to> <v>
      (SET <to> old); CAS <to> old <v>
      (SET <to> old); CAD|DELIFEQ <to> old
      (SET <to> old); DELETE <to>
      SCANPREFIX member: LIMIT 10
      SCANRANGE <m> n LIMIT 10`,
  },
];
