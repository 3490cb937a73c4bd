import { expect, test } from "bun:test";
import { LSM_DEFAULTS, lsmOptions, tableOptions } from "./lsm-options.ts";
import { StorageError } from "./storage-error.ts";

test("compression applies by level, and the last entry to all deeper levels", () => {
  const levels = (compression: Parameters<typeof lsmOptions>[0]["compression"]): string[] => {
    const options = lsmOptions(compression === undefined ? {} : { compression });
    return [0, 1, 2, 6].map((level) => tableOptions(options, level).compression);
  };
  expect(levels(undefined)).toEqual(["none", "none", "none", "none"]);
  expect(levels("zstd")).toEqual(["zstd", "zstd", "zstd", "zstd"]);
  expect(levels(["none", "none", "zstd"])).toEqual(["none", "none", "zstd", "zstd"]);
});

test("impossible options are refused", () => {
  expect(() => lsmOptions({ compression: [] })).toThrow("compression names at least one");
  expect(() => lsmOptions({ compression: "lz4" as "zstd" })).toThrow("compression is none or zstd");
  expect(() => lsmOptions({ compression: null as never })).toThrow("compression is none or zstd");
  expect(() => lsmOptions({ memtableByte: 1 } as never)).toThrow("unknown store option memtableByte");
  expect(() => lsmOptions({ partitionBytes: 0 })).toThrow("partitionBytes is above zero");
  expect(() => lsmOptions({ openTables: 0 })).toThrow("openTables is above zero");
});

test("an undefined option keeps its default", () => {
  expect(lsmOptions({ memtableBytes: undefined, onFatal: undefined } as never)).toEqual(LSM_DEFAULTS);
});

test("an option with an invalid or contradictory value is refused by name", () => {
  expect(() => lsmOptions({ blockCacheBytes: Number.NaN })).toThrow(
    "blockCacheBytes must be a non-negative number, found number NaN",
  );
  expect(() => lsmOptions({ blockCacheBytes: -1 })).toThrow(
    "blockCacheBytes must be a non-negative number, found number -1",
  );
  expect(() => lsmOptions({ retryMs: "1" as never })).toThrow(
    "retryMs must be a non-negative number, found string 1",
  );
  expect(() => lsmOptions({ memtableBytes: 2 ** 31 })).toThrow("has room for what is written at once");
  expect(() => lsmOptions({ valueBytesMax: 2 ** 30 })).toThrow("a batch has room for a value");
  let code: unknown;
  try {
    lsmOptions({ memtableBytes: 0 });
  } catch (error) {
    code = error instanceof StorageError ? error.code : error;
  }
  expect(code).toBe("INVALID");
});

test("a store that is far larger than its block cache gets larger blocks", () => {
  const options = lsmOptions({ blockCacheBytes: 1000 });
  const sizes = [0, 32_000, 32_001].map((storeBytes) => tableOptions(options, 3, storeBytes).blockBytes);
  expect(sizes).toEqual([4096, 4096, 16_384]);
  expect(tableOptions({ ...options, blockBytes: 65_536 }, 3, 32_001).blockBytes).toBe(65_536);
});
