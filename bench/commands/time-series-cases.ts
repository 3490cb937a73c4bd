/** Redis has time series only as a module, so their yardstick is a stream. */
import type { Family } from "./redis-groups.ts";

export const TIME_SERIES_FAMILIES: readonly Family[] = [
  {
    name: "time series",
    sizes: [[100], [10_000], [1_000_000]],
    beside: "XADD stream <n>-1 value 1.5",
    fill: `
      TS.CREATE <a> DUPLICATE_POLICY LAST LABELS kind plain
      TS.CREATE <b>
      TS.ADD <a> <i> <i>`,
    pipelined: `
      TS.GET|TS.INFO <a>
      TS.RANGE|TS.REVRANGE <a> - + COUNT 20
      TS.ALTER <a> RETENTION 0
      TS.ADD <a> <n> 1.5
      TS.MADD <a> <n> 1.5
      TS.INCRBY|TS.DECRBY <a> 1 TIMESTAMP <n>
      (TS.ADD <a> <n> 1.5); TS.DEL <a> <n> <n>
      TS.CREATERULE <a> <b> AGGREGATION avg 60; TS.DELETERULE <a> <b>
      TS.CREATE <to> LABELS kind new; (DEL <to>)`,
    single: `
      TS.RANGE <a> 0 <size> AGGREGATION avg 1000`,
  },
  {
    name: "compaction rule",
    beside: "XADD stream <n>-1 value 1.5",
    fill: `
      TS.CREATE <a> DUPLICATE_POLICY LAST RETENTION 10000
      TS.CREATE <b>
      TS.CREATERULE <a> <b> AGGREGATION avg 60`,
    pipelined: `
      TS.ADD <a> <n> 1.5
      TS.GET <b> LATEST`,
  },
  {
    name: "labeled series",
    sizes: [[100, 100]],
    beside: "TS.RANGE <a> - +",
    fill: `
      TS.CREATE <a> LABELS kind sensor
      TS.ADD <a> <i> <i>`,
    single: `
      TS.QUERYINDEX kind=sensor
      TS.MGET FILTER kind=sensor
      TS.MRANGE|TS.MREVRANGE - + FILTER kind=sensor
      TS.MRANGE - + FILTER kind=sensor GROUPBY kind REDUCE sum`,
  },
];
