/**
 * JSON documents, filters, sketches and search. Redis has them only as modules, so each has its own
 * yardstick.
 */
import type { Family } from "./redis-groups.ts";

const ITEM_BYTES = 100;
const INDEX = "PREFIX 1 doc: SCHEMA price NUMERIC SORTABLE shop TAG name TEXT place VECTOR";

export const MODULE_FAMILIES: readonly Family[] = [
  {
    name: "JSON",
    sizes: [
      [1000, 100],
      [100_000, 8, 8],
      [1_000_000, 8, 8],
    ],
    constants: (size) => ({ document: documentOf(size) }),
    beside: "JSON.GET tiny",
    fill: `
      JSON.SET tiny $ 1
      JSON.SET <a> $ <document>`,
    pipelined: `
      JSON.GET <a> $.first
      JSON.GET <a> $.items[0].id
      JSON.GET <a> $.items[-1].id
      JSON.GET <a> $.last
      JSON.TYPE|JSON.ARRLEN <a> $.items
      JSON.OBJLEN|JSON.OBJKEYS|JSON.RESP <a> $.items[0]
      JSON.STRLEN <a> $.items[0].name
      JSON.ARRINDEX <a> $.items[0].tags '"b"'
      JSON.DEBUG MEMORY <a> $.items[0]
      JSON.MGET <a> tiny $.first
      JSON.SET <a> $.first <n>
      JSON.SET <a> $.items[0].id <n>
      JSON.SET <a> $.last <n>
      JSON.MSET <a> $.first <n> tiny $ 1
      JSON.MERGE <a> $.items[0] {"id":<n>}
      JSON.NUMINCRBY <a> $.items[1].id 1
      JSON.NUMMULTBY|JSON.NUMPOWBY <a> $.items[2].id 1
      JSON.TOGGLE <a> $.items[0].sold -> 0
      JSON.STRAPPEND <a> $.items[1].name '"s"'; (JSON.SET <a> $.items[1].name '"item"')
      JSON.ARRAPPEND <a> $.items 1; JSON.ARRPOP <a> $.items
      JSON.ARRINSERT <a> $.items 0 1; JSON.ARRPOP <a> $.items 0
      (JSON.SET <a> $.items[1].tags [1,2,3]); JSON.ARRTRIM <a> $.items[1].tags 0 1
      (JSON.SET <a> $.items[1].tags [1,2,3]); JSON.CLEAR <a> $.items[1].tags
      (JSON.SET <a> $.items[0].new 1); JSON.DEL|JSON.FORGET <a> $.items[0].new`,
    single: `
      JSON.GET|DUMP <a>
      JSON.GET <a> $..id
      JSON.GET <a> $.items[?(@.id==5)].name
      JSON.SET <to> $ <document>
      JSON.SET <a> $.first <n>`,
  },
  {
    name: "Bloom filter",
    sizes: [[1000], [1_000_000], [10_000_000]],
    beside: "BF.EXISTS tiny item",
    fill: `
      BF.ADD tiny item
      BF.RESERVE <a> 0.01 <size>
      BF.MADD <a> 1000+[<m>]`,
    pipelined: `
      BF.CARD|BF.INFO|BF.DEBUG <a>
      BF.ADD <a> <n>
      BF.EXISTS <a> <m> -> 0
      BF.MADD <a> 20+[<n>:<i>]
      BF.INSERT <a> ITEMS 20+[<n>:<i>]
      BF.MEXISTS <a> 20+[<m>]
      BF.RESERVE <to> 0.01 <size>; (DEL <to>)`,
    single: `
      BF.ADD <a> <n> -> 0
      BF.SCANDUMP|SCANDUMP <a> 1
      RESTORE restored 0 <dump> REPLACE`,
  },
  {
    name: "cuckoo filter",
    sizes: [[10_000], [1_000_000], [10_000_000]],
    beside: "BF.ADD tiny <n>",
    fill: `
      CF.RESERVE <a> <size>
      CF.INSERT <a> ITEMS 1000+[<m>]`,
    pipelined: `
      CF.INFO|CF.DEBUG <a>
      CF.ADD|CF.ADDNX <a> <n>; (CF.DEL <a> <n>)
      (CF.ADD <a> <n>); CF.DEL <a> <n>
      CF.EXISTS|CF.COUNT <a> <m>
      CF.INSERT|CF.INSERTNX <to> ITEMS 20+[<n>:<i>]; (DEL <to>)
      CF.MEXISTS <a> 20+[<m>]
      CF.RESERVE <to> <size>; (DEL <to>)`,
    single: `
      CF.COMPACT <a>
      CF.SCANDUMP <a> 1`,
  },
  {
    name: "count-min sketch",
    sizes: [[2000], [20_000], [2_000_000]],
    beside: "BF.ADD tiny <n>",
    fill: `
      CMS.INITBYDIM <a> <size> 5
      CMS.INITBYDIM <b> <size> 5
      CMS.INCRBY <a> 1000+[<m> 1]`,
    pipelined: `
      CMS.INFO <a>
      CMS.INCRBY <a> <m> 1
      CMS.QUERY <a> <m>
      CMS.INITBYDIM <to> <size> 5; (DEL <to>)
      CMS.INITBYPROB <to> 0.001 0.01; (DEL <to>)`,
    single: `
      CMS.MERGE <b> 1 <a>`,
  },
  {
    name: "Top-K list",
    sizes: [[10], [100], [1000]],
    beside: "BF.ADD tiny <n>",
    fill: `
      TOPK.RESERVE <a> <size> 2000 5 0.9
      TOPK.ADD <a> 1000+[<m>]`,
    pipelined: `
      TOPK.INFO|TOPK.LIST <a>
      TOPK.QUERY|TOPK.COUNT|TOPK.ADD <a> <m> -> 0
      TOPK.INCRBY <a> <m> 100 -> 0
      TOPK.RESERVE <to> <size>; (DEL <to>)`,
  },
  {
    name: "t-digest",
    sizes: [[100], [1000]],
    beside: "BF.ADD tiny <n>",
    fill: `
      TDIGEST.CREATE <a> COMPRESSION <size>
      TDIGEST.CREATE <b>
      TDIGEST.ADD <a> 1000+[<i>]`,
    pipelined: `
      TDIGEST.INFO|TDIGEST.MIN|TDIGEST.MAX <a>
      TDIGEST.QUANTILE|TDIGEST.CDF|TDIGEST.RANK|TDIGEST.REVRANK <a> 0.5
      TDIGEST.BYRANK|TDIGEST.BYREVRANK <a> 100
      TDIGEST.TRIMMED_MEAN <a> 0.1 0.9
      TDIGEST.ADD <a> <n>
      TDIGEST.MERGE <b> 1 <a> OVERRIDE
      TDIGEST.RESET <b>
      TDIGEST.CREATE <to>; (DEL <to>)`,
  },
  {
    name: "search",
    sizes: [[10_000], [100_000]],
    constants: () => ({ point: "abcdefgh" }),
    beside: "FT.SEARCH index '@price:[7 7]'",
    fill: `
      FT.CREATE index<size> ${INDEX} FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2
      FT.ALIASUPDATE index index<size>
      HSET doc:<i> price <i> shop shop<latitude> name 'item <m>' place <longitude>0`,
    single: `
      FT.SEARCH index item
      FT.SEARCH index '@price:[0 <half>]' SORTBY price DESC
      FT.SEARCH index * SORTBY shop NOCONTENT
      FT.SEARCH index '*=>[KNN 10 @place $p]' PARAMS 2 p <point> DIALECT 2 NOCONTENT
      FT.HYBRID index SEARCH item VSIM @place $p PARAMS 2 p <point>
      FT.AGGREGATE index * GROUPBY 1 @shop REDUCE COUNT 0 AS count SORTBY 2 @shop ASC MAX 10
      FT.AGGREGATE index * GROUPBY 0 REDUCE SUM 1 @price
      FT.AGGREGATE index * APPLY @price*2 AS twice SORTBY 2 @twice DESC MAX 10
      FT.TAGVALS index shop
      FT.INFO|FT.ALIASLIST index<size>
      FT._LIST
      HSET doc:<i> price <i> name 'item <n>' -> 0
      FT.ALIASADD other index<size>; FT.ALIASUPDATE other index<size>; FT.ALIASDEL other
      FT.CREATE new PREFIX 1 new: SCHEMA a TAG; FT.ALTER new SCHEMA ADD b TAG; FT.DROPINDEX new
      (FT.CREATE new PREFIX 1 new: SCHEMA a TAG); FT.DROP new`,
  },
];

/** A document of about `bytes`, with a long array between two numbers. */
function documentOf(bytes: number): string {
  const items = Array.from({ length: bytes / ITEM_BYTES }, (_, id) => ({
    id,
    name: `item ${id}`,
    sold: false,
    tags: ["a", "b"],
    note: "a text of some ordinary length",
  }));
  return JSON.stringify({ first: 1, items, last: 1 });
}
