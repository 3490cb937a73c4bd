/** Strings, counters, bitmaps and HyperLogLogs. */
import type { Family } from "./redis-groups.ts";

/** 100 strings of 1 MB exceed the caches of a node. */
const SIZES: Family["sizes"] = [
  [100, 1000],
  [100_000, 100, 8],
  [1_000_000, 100, 8],
];

export const STRING_FAMILIES: readonly Family[] = [
  {
    name: "string",
    sizes: SIZES,
    fill: "SET <a> <value> EX 100000",
    pipelined: `
      GET|STRLEN|DIGEST|EXISTS|TYPE|TTL|DUMP <a>
      GETRANGE <a> 50 59
      SET <a> <value> EX 100000
      SET <a> <value> KEEPTTL GET
      (SET <to> <value>); SETRANGE <to> <half> <n>
      EXPIRE <a> <n>
      PERSIST <a>; (EXPIRE <a> <n>)
      GETEX <a> EX <n>
      (SET <to> <value>); GETDEL|DEL <to>
      (SET <to> <value>); DELEX <to> IFEQ <value>
      RENAME <a> <to>; RENAME <to> <a>
      COPY <a> <to> REPLACE
      RESTORE <to> 0 <dump> REPLACE`,
    single: `
      GET <a>
      SET <a> <value> EX 100000
      EXPIRE <a> <n>`,
  },
  {
    name: "edited string",
    sizes: SIZES,
    // The first edits of a long string cut its chunks.
    fill: `
      SET <a> <value>
      SETRANGE <a> <half> first
      SETRANGE <a> <half> second`,
    pipelined: `
      SETRANGE <a> <half> <n>
      GETRANGE <a> <half> <half>
      GET <a>`,
  },
  {
    name: "short strings",
    sizes: [[100, 1000]],
    fill: `
      SET <a> <value> EX 100000
      SET <b> 1000`,
    pipelined: `
      GET missing:<n> -> 0
      TOUCH|PTTL|EXPIRETIME|PEXPIRETIME <a>
      OBJECT ENCODING|REFCOUNT <a>
      MEMORY USAGE <a>
      SUBSTR <a> 50 59
      SET|GETSET <to> <value>
      SET <a> <value> NX -> 0
      SETEX|PSETEX <a> <n> <value>
      SETNX <to>:new <value>; (DEL <to>:new)
      (SET <to> <value>); UNLINK <to>
      PEXPIRE <a> <n>
      EXPIREAT <a> 40<n>
      PEXPIREAT <a> 40<n>000
      RENAMENX <a> <to>:new; RENAMENX <to>:new <a>
      INCR|DECR <b>
      INCRBY|DECRBY <b> 7
      INCRBYFLOAT <b>:float 0.5
      INCREX <b> BYINT 7 EX 100000
      MSET 10*[key:<i> <v>]
      (MSET 10*[key:<i> <v>]); MGET|EXISTS 10*[key:<i>]
      MSETEX 10 10*[key:<i> <v>] EX 100000
      MSETNX 10+[<to>:<i> <v>]; (DEL 10+[<to>:<i>])
      (MSET 10+[<to>:<i> <v>]); DEL 10+[<to>:<i>]`,
    single: `
      INCR <b>
      (SET <to> <value>); DEL <to>
      (MSET 10*[key:<i> <v>]); MGET 10*[key:<i>]`,
  },
  {
    name: "appended string",
    sizes: [[100, 10_000], [5000, 1000], [50_000, 1000], SIZES[2]!],
    fill: "SET <a> <value>",
    pipelined: "APPEND <a> <n>",
    single: "APPEND <a> <n>",
  },
  {
    name: "similar strings",
    sizes: [[100], [1000]],
    fill: `
      SET <a> <value>
      SET <b> <value>
      SETRANGE <b> <half> different`,
    single: `
      LCS <a> <b>
      LCS <a> <b> IDX`,
  },
  {
    name: "bitmap",
    sizes: SIZES,
    fill: "SET <a> <value>",
    pipelined: `
      GETBIT <a> <i> -> 0
      SETBIT <a> <i> 1; SETBIT <a> <i> 0
      BITCOUNT <a>
      BITCOUNT <a> 50 59
      BITPOS <a> 1 <half>
      BITFIELD <a> INCRBY u16 #<tenth> 1
      BITFIELD_RO <a> GET u32 #<tenth>`,
    single: `
      BITOP AND|XOR <to> 7+[a:<i>]
      BITOP NOT <to> <a>`,
  },
  {
    name: "HyperLogLog",
    sizes: [
      [100, 100],
      [10_000, 8],
    ],
    fill: `
      PFADD <a> size+[<m>]
      PFADD <b> size+[<i>]`,
    pipelined: `
      PFCOUNT <a>
      PFADD <a> <m> -> 0
      (COPY <a> <to> REPLACE); PFADD <to> 20*[<n>:<i>] -> 0
      PFCOUNT <a> <b>
      (DEL <to>); PFMERGE <to> <a> <b>`,
    single: "PFCOUNT <a>",
  },
];
