/**
 * The data types of keys, with one row for each. `docs/internals/adding-a-feature.md` explains how to add a
 * type.
 */

interface KeyTypeRow {
  /** Identifies the type in stored metadata and in messages. A new type takes the next number. */
  readonly number: number;
  /** The reply of TYPE, which SCAN also accepts after its option TYPE. */
  readonly redisName: string;
  /** The reply of OBJECT ENCODING, unless `src/redis/commands/object.ts` finds a compact encoding. */
  readonly encoding: string;
  /** The command that counts the elements. `undefined`: a value has no elements. */
  readonly lengthCommand: string | undefined;
  /** What a value consists of, for messages. */
  readonly unit: readonly [one: string, several: string];
  /** Whether the key stays when its value becomes empty. */
  readonly survivesEmpty: boolean;
  /** What a value is called in messages. */
  readonly noun: readonly [one: string, several: string];
  /**
   * Set for a type whose values travel in chunks (`src/redis/rdb/chunk-codec.ts`). The command line and the
   * console show the reply of this command instead of elements.
   */
  readonly infoCommand?: string;
}

function chunked(
  number: number,
  redisName: string,
  noun: KeyTypeRow["noun"],
  infoCommand: string,
): KeyTypeRow & { readonly infoCommand: string } {
  const unit = ["byte", "bytes"] as const;
  return {
    number,
    redisName,
    encoding: "raw",
    lengthCommand: undefined,
    unit,
    survivesEmpty: true,
    noun,
    infoCommand,
  };
}

export const KEY_TYPE_ROWS = {
  string: {
    number: 0,
    redisName: "string",
    encoding: "raw",
    lengthCommand: undefined,
    unit: ["byte", "bytes"],
    survivesEmpty: true,
    noun: ["string", "strings"],
  },
  list: {
    number: 1,
    redisName: "list",
    encoding: "quicklist",
    lengthCommand: "LLEN",
    unit: ["element", "elements"],
    survivesEmpty: false,
    noun: ["list", "lists"],
  },
  set: {
    number: 2,
    redisName: "set",
    encoding: "hashtable",
    lengthCommand: "SCARD",
    unit: ["member", "members"],
    survivesEmpty: false,
    noun: ["set", "sets"],
  },
  zset: {
    number: 3,
    redisName: "zset",
    encoding: "skiplist",
    lengthCommand: "ZCARD",
    unit: ["member", "members"],
    survivesEmpty: false,
    noun: ["sorted set", "sorted sets"],
  },
  hash: {
    number: 4,
    redisName: "hash",
    encoding: "hashtable",
    lengthCommand: "HLEN",
    unit: ["field", "fields"],
    survivesEmpty: false,
    noun: ["hash", "hashes"],
  },
  stream: {
    number: 5,
    redisName: "stream",
    encoding: "stream",
    lengthCommand: "XLEN",
    unit: ["entry", "entries"],
    survivesEmpty: true,
    noun: ["stream", "streams"],
  },
  json: {
    number: 6,
    redisName: "ReJSON-RL",
    encoding: "raw",
    lengthCommand: undefined,
    unit: ["byte", "bytes"],
    survivesEmpty: true,
    noun: ["JSON document", "JSON documents"],
  },
  bloom: chunked(7, "MBbloom--", ["Bloom filter", "Bloom filters"], "BF.INFO"),
  cuckoo: chunked(8, "MBbloomCF", ["cuckoo filter", "cuckoo filters"], "CF.INFO"),
  cms: chunked(9, "CMSk-TYPE", ["count-min sketch", "count-min sketches"], "CMS.INFO"),
  topk: chunked(10, "TopK-TYPE", ["Top-K list", "Top-K lists"], "TOPK.INFO"),
  tdigest: chunked(11, "TDIS-TYPE", ["t-digest", "t-digests"], "TDIGEST.INFO"),
  timeseries: chunked(12, "TSDB-TYPE", ["time series", "time series"], "TS.INFO"),
  vectorset: chunked(13, "vectorset", ["vector set", "vector sets"], "VINFO"),
} as const satisfies Readonly<Record<string, KeyTypeRow>>;

export type KeyType = keyof typeof KEY_TYPE_ROWS;
export type CollectionType = Exclude<KeyType, "string">;
/** The types whose values travel as a header and chunks. */
export type ChunkedType = {
  [Type in KeyType]: (typeof KEY_TYPE_ROWS)[Type] extends { infoCommand: string } ? Type : never;
}[KeyType];
/** The types that Redis implements in modules. */
export type ModuleType = "json" | ChunkedType;
/** The types whose elements can be listed. */
export type ElementType = Exclude<CollectionType, ModuleType>;

/** The index of a type is its number. */
export const KEY_TYPES: readonly KeyType[] = (Object.keys(KEY_TYPE_ROWS) as KeyType[]).sort(
  (a, b) => KEY_TYPE_ROWS[a].number - KEY_TYPE_ROWS[b].number,
);

/** A node of 0.9.0 knows the types up to this number. The later ones need feature level 10. */
export const LAST_TYPE_OF_LEVEL_9 = KEY_TYPE_ROWS.bloom.number;

export function isChunkedType(type: KeyType): type is ChunkedType {
  return "infoCommand" in KEY_TYPE_ROWS[type];
}

export function isModuleType(type: KeyType): type is ModuleType {
  return type === "json" || isChunkedType(type);
}

/** The type with this `redisName`, ignoring case. Returns `undefined` for any other name, such as `none`. */
export function keyTypeNamed(redisName: string): KeyType | undefined {
  const wanted = redisName.toLowerCase();
  return KEY_TYPES.find((type) => KEY_TYPE_ROWS[type].redisName.toLowerCase() === wanted);
}
