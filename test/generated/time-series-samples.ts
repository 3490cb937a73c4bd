import type { ModuleSample } from "./module-sample.ts";

const OK = "+OK\r\n";
const list = (...items: readonly string[]): string => `*${items.length}\r\n${items.join("")}`;
const int = (value: number | bigint): string => `:${value}\r\n`;
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const row = (time: number | bigint, ...values: readonly (number | string)[]): string =>
  list(int(time), ...values.map((value) => `+${value}\r\n`));

export const TIME_SERIES_SAMPLE: ModuleSample = {
  create: (key, element) => [
    ["TS.ADD", key, "7", "7", "DUPLICATE_POLICY", "LAST", "LABELS", "element", element],
  ],
  add: (key, elements) => [
    ["TS.MADD", ...elements.flatMap((element) => [key, `${Bun.hash.crc32(element)}`, `${element.length}.5`])],
  ],
  read: (key) => [
    ["TS.RANGE", key, "-", "+"],
    ["TS.INFO", key],
  ],
  arguments: {
    "ts.create": ["<write> RETENTION 1000 LABELS room 7"],
    "ts.alter": ["<write> LABELS room 8"],
    "ts.add": ["<write> 8 1.5"],
    "ts.madd": ["<write> 8 1.5"],
    "ts.incrby ts.decrby": ["<write> 1 TIMESTAMP 8"],
    "ts.del": ["<write> 0 7"],
    "ts.createrule": ["<both> <write> AGGREGATION avg 10"],
    "ts.deleterule": ["<write> <write>"],
    "ts.get ts.info": ["<read>"],
    "ts.range ts.revrange": ["<read> - +", "<read> - + AGGREGATION avg 10"],
    "ts.queryindex": ["room=7"],
    "ts.mget": ["FILTER room=7"],
    "ts.mrange ts.mrevrange": ["- + FILTER room=7"],
  },
  creating: { "ts.create": /key already exists/, "ts.deleterule": /rule does not exist/ },
  cases: [
    ["ts.create {t}raw retention 100 labels room a", OK],
    ["ts.create {t}sums", OK],
    ["ts.createrule {t}raw {t}sums aggregation sum 10", OK],
    ["ts.add {t}raw 1 1.5", int(1)],
    ["ts.madd {t}raw 2 2 {t}raw 3 x", list(int(2), "-ERR TSDB: invalid value\r\n")],
    ["ts.incrby {t}raw 3 timestamp 11", int(11)],
    ["ts.decrby {t}raw 4.75 timestamp 12", int(12)],
    ["ts.get {t}sums", row(0, 3.5)],
    ["ts.range {t}sums - + latest", list(row(0, 3.5), row(10, 5.25))],
    ["ts.revrange {t}raw - + aggregation min,count 10", list(row(10, "2.5E-1", 2), row(0, 1.5, 2))],
    ["ts.del {t}raw 2 11", int(2)],
    ["ts.deleterule {t}raw {t}sums", OK],
    ["ts.alter {t}sums labels room b", OK],
    ["ts.queryindex room=(a,b)", list(bulk("{t}raw"), bulk("{t}sums"))],
    ["ts.mget filter room=b", list(list(bulk("{t}sums"), list(), row(0, 1.5)))],
    [
      "ts.mrange - 1 withlabels filter room=a",
      list(list(bulk("{t}raw"), list(list(bulk("room"), bulk("a"))), list(row(1, 1.5)))),
    ],
    [
      "ts.mrevrange - + filter room=a groupby room reduce count",
      list(list(bulk("room=a"), list(), list(row(12, 1), row(1, 1)))),
    ],
    ["ts.info absent", "-ERR TSDB: the key does not exist\r\n"],
    ["del {t}raw {t}sums", int(2)],
  ],
};
