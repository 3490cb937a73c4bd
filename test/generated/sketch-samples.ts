import type { ModuleSample } from "./module-sample.ts";

const OK = "+OK\r\n";
const list = (...items: readonly string[]): string => `*${items.length}\r\n${items.join("")}`;
const int = (value: number): string => `:${value}\r\n`;
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const ints = (...values: readonly number[]): string => list(...values.map(int));
const bulks = (...texts: readonly string[]): string => list(...texts.map(bulk));
const figures = (all: Record<string, number | string>): string =>
  list(
    ...Object.entries(all).flatMap(([label, value]) => [
      `+${label}\r\n`,
      typeof value === "number" ? int(value) : bulk(value),
    ]),
  );
const NIL = "$-1\r\n";

export const CUCKOO_SAMPLE: ModuleSample = {
  create: (key, element) => [["CF.ADD", key, element]],
  add: (key, elements) => [["CF.INSERT", key, "ITEMS", ...elements]],
  read: (key) => [
    ["CF.SCANDUMP", key, "1"],
    ["CF.INFO", key],
  ],
  arguments: {
    "cf.reserve": ["<write> 1000 BUCKETSIZE 4"],
    "cf.add cf.addnx": ["<write> 8"],
    "cf.insert cf.insertnx": ["<write> ITEMS 8", "<write> CAPACITY 1000 NOCREATE ITEMS 8"],
    "cf.exists cf.mexists cf.count": ["<read> 7"],
    "cf.del": ["<write> 7"],
    "cf.compact": ["<write>"],
    "cf.info cf.debug": ["<read>"],
    "cf.scandump": ["<read> 0", "<read> 1"],
    "cf.loadchunk": ["<write> 2 7"],
  },
  creating: { "cf.reserve": /item exists/ },
  cases: [
    ["cf.reserve seen 4 expansion 0", OK],
    ["cf.add seen a", int(1)],
    ["cf.addnx seen a", int(0)],
    ["cf.insertnx seen items a b", ints(0, 1)],
    ["cf.insert seen nocreate items a c d", ints(-1, 1, -1)],
    ["cf.add seen e", "-Filter is full\r\n"],
    ["cf.count seen a", int(2)],
    ["cf.del seen b", int(1)],
    ["cf.exists seen a", int(1)],
    ["cf.mexists seen b c", ints(0, 1)],
    ["cf.debug seen", bulk("bktsize:2 buckets:2 items:2 deletes:1 filters:1 max_iterations:20 expansion:0")],
    ["cf.compact seen", OK],
    [
      "cf.info seen",
      figures({
        Size: 60,
        "Number of buckets": 2,
        "Number of filters": 1,
        "Number of items inserted": 2,
        "Number of items deleted": 0,
        "Bucket size": 2,
        "Expansion rate": 0,
        "Max iterations": 20,
      }),
    ],
    ["cf.loadchunk seen 5 1234", OK],
    ["cf.loadchunk seen 6 1234", "-Couldn't load chunk!\r\n"],
    ["cf.scandump seen 1", list(int(5), bulk("1234"))],
    ["del seen", int(1)],
  ],
};

export const COUNT_MIN_SAMPLE: ModuleSample = {
  create: (key, element) => [
    ["CMS.INITBYDIM", key, "2000", "3"],
    ["CMS.INCRBY", key, element, "2"],
  ],
  add: (key, elements) => [["CMS.INCRBY", key, ...elements.flatMap((element) => [element, "1"])]],
  read: (key) => [
    ["CMS.QUERY", key, "7", "8"],
    ["CMS.INFO", key],
  ],
  arguments: {
    "cms.initbydim": ["<write> 100 5"],
    "cms.initbyprob": ["<write> 0.01 0.01"],
    "cms.incrby": ["<write> 8 3"],
    "cms.query": ["<read> 7"],
    "cms.merge": ["<write> 1 <read>"],
    "cms.info": ["<read>"],
  },
  creating: { "cms.initbydim": /key already exists/, "cms.initbyprob": /key already exists/ },
  cases: [
    ["cms.initbydim {c}a 200 7", OK],
    ["cms.initbyprob {c}b 0.01 0.01", OK],
    ["cms.incrby {c}a x 5 y 2 x 1", ints(5, 2, 6)],
    ["cms.incrby {c}a x 1 y -1", "-CMS: Number cannot be negative\r\n"],
    ["cms.incrby {c}b x 1", ints(1)],
    ["cms.merge {c}b 2 {c}a {c}b weights 2 -1", OK],
    ["cms.merge {c}b 1 {c}a weights 1000000000", "-CMS: MERGE overflow\r\n"],
    ["cms.query {c}b x y z", ints(11, 4, 0)],
    ["cms.info {c}b", figures({ width: 200, depth: 7, count: 15 })],
    ["cms.incrby {c}a x 4294967295", list("-CMS: INCRBY overflow\r\n")],
    ["cms.initbydim {c}c 1000000000 5", "-CMS: Insufficient memory to create the key\r\n"],
    ["del {c}a {c}b", int(2)],
  ],
};

/** With the decay 1, no result depends on chance. */
export const TOP_K_SAMPLE: ModuleSample = {
  create: (key, element) => [
    ["TOPK.RESERVE", key, "50", "500", "3", "1"],
    ["TOPK.ADD", key, element],
  ],
  add: (key, elements) => [["TOPK.ADD", key, ...elements]],
  read: (key) => [
    ["TOPK.LIST", key, "WITHCOUNT"],
    ["TOPK.COUNT", key, "7", "8"],
    ["TOPK.INFO", key],
  ],
  arguments: {
    "topk.reserve": ["<write> 10", "<write> 10 100 5 0.9"],
    "topk.add": ["<write> 8"],
    "topk.incrby": ["<write> 8 3"],
    "topk.query topk.count": ["<read> 7"],
    "topk.list": ["<read>", "<read> WITHCOUNT"],
    "topk.info": ["<read>"],
  },
  creating: { "topk.reserve": /key already exists/ },
  cases: [
    ["topk.reserve top 2 100 3 0.5", OK],
    ["topk.add top a b a", list(NIL, NIL, NIL)],
    ["topk.incrby top c 5", bulks("b")],
    ["topk.query top a b", ints(1, 0)],
    ["topk.count top a b d", ints(2, 1, 0)],
    ["topk.list top withcount", list(bulk("c"), int(5), bulk("a"), int(2))],
    ["topk.info top", figures({ k: 2, width: 100, depth: 3, decay: "0.5" })],
    ["del top", int(1)],
  ],
};

export const T_DIGEST_SAMPLE: ModuleSample = {
  create: (key, element) => [
    ["TDIGEST.CREATE", key],
    ["TDIGEST.ADD", key, numberOf(element), "1", "2"],
  ],
  add: (key, elements) => [["TDIGEST.ADD", key, ...elements.map(numberOf)]],
  read: (key) => [
    ["TDIGEST.QUANTILE", key, "0", "0.3", "0.7", "1"],
    ["TDIGEST.RANK", key, "inf"],
  ],
  arguments: {
    "tdigest.create": ["<write>", "<write> COMPRESSION 200"],
    "tdigest.reset": ["<write>"],
    "tdigest.add": ["<write> 8"],
    "tdigest.merge": ["<write> 1 <read>", "<write> 1 <read> COMPRESSION 50 OVERRIDE"],
    "tdigest.min tdigest.max tdigest.info": ["<read>"],
    "tdigest.quantile tdigest.cdf tdigest.rank tdigest.revrank": ["<read> 0.5"],
    "tdigest.byrank tdigest.byrevrank": ["<read> 1"],
    "tdigest.trimmed_mean": ["<read> 0.1 0.9"],
  },
  creating: { "tdigest.create": /key already exists/ },
  cases: [
    ["tdigest.create {d}a compression 10", OK],
    ["tdigest.min {d}a", bulk("nan")],
    ["tdigest.add {d}a 40", OK],
    ["tdigest.quantile {d}a 0.5", bulks("40")],
    ["tdigest.add {d}a 10 20 inf", "-ERR T-Digest: val parameter needs to be a finite number\r\n"],
    ["tdigest.add {d}a 10 20 30", OK],
    ["tdigest.merge {d}b 1 {d}a", OK],
    ["tdigest.reset {d}a", OK],
    ["tdigest.rank {d}a 1", ints(-2)],
    ["tdigest.max {d}b", bulk("40")],
    ["tdigest.quantile {d}b 0 0.5 1", bulks("10", "30", "40")],
    ["tdigest.cdf {d}b 5 20 25 50", bulks("0", "0.375", "0.5", "1")],
    ["tdigest.rank {d}b 5 20 50", ints(-1, 1, 4)],
    ["tdigest.revrank {d}b 5 20 50", ints(4, 2, -1)],
    ["tdigest.byrank {d}b 0 1 4", bulks("10", "20", "inf")],
    ["tdigest.byrevrank {d}b 0 1 4", bulks("40", "30", "-inf")],
    ["tdigest.trimmed_mean {d}b 0.25 0.75", bulk("25")],
    [
      "tdigest.info {d}b",
      figures({
        Compression: 10,
        Capacity: 70,
        "Merged nodes": 0,
        "Unmerged nodes": 4,
        "Merged weight": 0,
        "Unmerged weight": 4,
        Observations: 4,
        "Total compressions": 0,
        "Memory usage": 1200,
      }),
    ],
    ["del {d}a {d}b", int(2)],
  ],
};

function numberOf(element: unknown): string {
  return String(Bun.hash.crc32(String(element)));
}
