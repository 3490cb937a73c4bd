/** What the generated tests need to know about each type that travels in chunks. */
import type { ChunkedType } from "../../protocol/key-types.ts";
import type { ModuleSample } from "./module-sample.ts";
import { COUNT_MIN_SAMPLE, CUCKOO_SAMPLE, T_DIGEST_SAMPLE, TOP_K_SAMPLE } from "./sketch-samples.ts";
import { TIME_SERIES_SAMPLE } from "./time-series-samples.ts";
import { VECTOR_SET_SAMPLE } from "./vector-sets-samples.ts";

/** A command belongs to a type if its group has the type's name. */
export const MODULE_SAMPLES: Readonly<Record<ChunkedType, ModuleSample>> = {
  bloom: {
    create: (key, element) => [["BF.ADD", key, element]],
    add: (key, elements) => [["BF.MADD", key, ...elements]],
    read: (key) => [
      ["BF.SCANDUMP", key, "1"],
      ["BF.INFO", key],
    ],
    arguments: {
      "bf.reserve": ["<write> 0.001 1000 EXPANSION 4"],
      "bf.add bf.madd": ["<write> 8"],
      "bf.insert": ["<write> ITEMS 8", "<write> CAPACITY 1000 ERROR 0.001 NONSCALING ITEMS 8"],
      "bf.exists bf.mexists": ["<read> 7"],
      "bf.card bf.info bf.debug": ["<read>"],
      "bf.scandump scandump": ["<read> 0", "<read> 1"],
      "bf.loadchunk": ["<write> 2 7"],
      loadchunk: ["<write> MBbloom-- 2 7"],
    },
    creating: { "bf.reserve": /item exists/ },
    cases: [
      ["bf.reserve seen 0.001 2 nonscaling", "+OK\r\n"],
      ["bf.add seen a", ":1\r\n"],
      ["bf.madd seen a b c d", "*3\r\n:0\r\n:1\r\n-ERR non scaling filter is full\r\n"],
      ["bf.insert seen nocreate items b", "*1\r\n:0\r\n"],
      ["bf.exists seen a", ":1\r\n"],
      ["bf.mexists seen b c", "*2\r\n:1\r\n:0\r\n"],
      ["bf.card seen", ":2\r\n"],
      ["bf.info seen size", "*1\r\n:104\r\n"],
      [
        "bf.debug seen",
        "*2\r\n$6\r\nsize:2\r\n$68\r\nbytes:8 bits:64 hashes:10 hashwidth:64 capacity:2 size:2 ratio:0.001\r\n",
      ],
      ["bf.loadchunk seen 9 12345678", "+OK\r\n"],
      ["bf.scandump seen 1", "*2\r\n:9\r\n$8\r\n12345678\r\n"],
      ["loadchunk seen MBbloom-- 3 ab", "+OK\r\n"],
      ["loadchunk seen MBbloom-- 12 ab", "-ERR a chunk has an invalid position\r\n"],
      ["scandump absent 0", "-ERR not found\r\n"],
      ["del seen", ":1\r\n"],
    ],
  },
  cuckoo: CUCKOO_SAMPLE,
  cms: COUNT_MIN_SAMPLE,
  topk: TOP_K_SAMPLE,
  tdigest: T_DIGEST_SAMPLE,
  timeseries: TIME_SERIES_SAMPLE,
  vectorset: VECTOR_SET_SAMPLE,
};

/** An object with the result of `select` for each type. */
export function byModuleType<Value>(select: (sample: ModuleSample) => Value): Record<ChunkedType, Value> {
  const entries = Object.entries(MODULE_SAMPLES).map(([type, sample]) => [type, select(sample)]);
  return Object.fromEntries(entries);
}

/** See `ModuleSample.creating`. */
export const CREATING_COMMANDS: ModuleSample["creating"] = Object.assign(
  {},
  ...Object.values(byModuleType((sample) => sample.creating)),
);
