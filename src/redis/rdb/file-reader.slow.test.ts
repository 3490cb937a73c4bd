/**
 * The files in `testdata` were saved by the servers in their names, after `everyEncoding(1, 8)` and two keys
 * in database 20. Redis 6.2 ran with LRU eviction, and Redis 8.8 with LFU and a module that saves settings.
 * The newer servers also got the keys that the first test names.
 */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { rounds } from "../../../test/support/rounds.ts";
import { testSeed } from "../../../test/support/seed.ts";
import {
  compressedRun,
  countPart,
  documentId,
  type PayloadPart,
  payloadOf,
} from "../../../test/support/server/rdb-payloads.ts";
import { DEADLINE_MS, LIBRARY } from "../../../test/support/server/redis-peers.ts";
import { concatBytes, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { FOOTER_BYTES } from "./dump-payload.ts";
import { checkFile } from "./file-check.ts";
import { OPCODE } from "./file-header.ts";
import { RdbFileReader, type RdbRecord } from "./file-reader.ts";
import type { ReadableFile } from "./file-source.ts";
import { largestElement, openValue } from "./found-value.ts";
import { RDB_TYPE, RdbError, TYPE_NAMES } from "./value.ts";

const NAMES = ["redis-6.2", "redis-8.8", "valkey-9.1"];
const saved = (name: string): Buffer => readFileSync(`${import.meta.dir}/testdata/${name}.rdb`);
const withoutChecksum = (bytes: Buffer): Buffer => Buffer.from(bytes).fill(0, bytes.length - 8);

function fileOf(bytes: Uint8Array, onRead = (_length: number): void => {}): ReadableFile {
  return {
    size: () => bytes.length,
    read: (target, offset, length, position) => {
      const part = bytes.subarray(position, position + length);
      onRead(length);
      target.set(part, offset);
      return part.length;
    },
  };
}

function madeFile(header: string, ...parts: readonly PayloadPart[]): Uint8Array {
  return concatBytes([
    utf8(header),
    payloadOf(...parts, OPCODE.end).subarray(0, -FOOTER_BYTES),
    new Uint8Array(8),
  ]);
}

/** Checks a file as an import does, and decodes all values. */
function recordsOf(bytes: Uint8Array, onRead?: (length: number) => void): RdbRecord[] {
  const file = fileOf(bytes, onRead);
  Array.from(checkFile(file));
  const reader = new RdbFileReader(file);
  const records: RdbRecord[] = [];
  for (let record = reader.next(); record !== undefined; record = reader.next()) records.push(record);
  for (const record of records) if (record.kind === "key") largestElement(openValue(record.value));
  return records;
}

function failureOf(bytes: Uint8Array): string | undefined {
  try {
    Array.from(checkFile(fileOf(bytes)));
    return undefined;
  } catch (error) {
    if (!(error instanceof RdbError)) throw error;
    return error.message;
  }
}

const keysOf = (records: RdbRecord[]): string[] =>
  records
    .flatMap((it) => (it.kind === "key" ? `${it.database} ${nameOfBytes(it.key)} ${it.deadlineMs}` : []))
    .sort();
const refusalsOf = (records: RdbRecord[]): string[] =>
  records
    .flatMap((it) => (it.kind === "refusal" ? `${it.key ? nameOfBytes(it.key) : "-"}: ${it.cause}` : []))
    .sort();

test("files of all servers have the same keys, and name what Flotilla cannot store", () => {
  const [old, redis, valkey] = NAMES.map((name) => recordsOf(saved(name))) as [
    RdbRecord[],
    RdbRecord[],
    RdbRecord[],
  ];
  expect(keysOf(old)).toHaveLength(43);
  expect(keysOf(old)).toContain(`0 hash:packed ${DEADLINE_MS}`);
  expect(keysOf(old)).toContain("15 hash undefined");
  const newer = [...keysOf(old), "0 expiring:large undefined", "0 expiring:packed undefined"];
  expect(keysOf(valkey)).toEqual(newer.sort());
  expect(keysOf(redis)).toEqual([...newer, "0 stream:producers undefined", "0 vectors undefined"].sort());
  for (const records of [redis, valkey])
    expect(records).toContainEqual({ kind: "library", code: utf8(LIBRARY) });

  const others = [
    /^-: .* module type sample-01/,
    /^-: .* module type sample-01/,
    /^array:inserted: .*arrays/,
    /^array:set: .*arrays/,
  ];
  expect(refusalsOf(old)).toEqual([]);
  expect(refusalsOf(valkey)).toEqual([]);
  expect(refusalsOf(redis)).toEqual(others.map((it) => expect.stringMatching(it)));
  expect(keysOf(recordsOf(saved("redis-8.8-cluster")))).toEqual(["0 a undefined", "0 b undefined"]);
});

test("a file without a checksum, or with the end mark of a transfer, is read", () => {
  const bytes = saved("redis-8.8");
  const expected = keysOf(recordsOf(bytes));
  expect(keysOf(recordsOf(withoutChecksum(bytes)))).toEqual(expected);
  expect(keysOf(recordsOf(Buffer.concat([bytes, utf8("0f".repeat(20))])))).toEqual(expected);
});

test("rare records are passed over, and the next key is read", () => {
  const next = [RDB_TYPE.string, "next", "1"];
  const read = (header: string, ...parts: PayloadPart[]): string[] => {
    const records = recordsOf(madeFile(header, parts, next));
    expect(keysOf(records).at(-1)).toBe("0 next undefined");
    return [...refusalsOf(records), ...keysOf(records).slice(0, -1)];
  };
  const metadata = [OPCODE.moduleMetadata, 1, [1, 2, 3, 4], 5, "note", 0];
  expect(read("REDIS0013", OPCODE.deadlineMs, Array(8).fill(1), metadata, 0, "k", "v")[0]).toMatch(
    /^k: .*metadata/,
  );
  expect(read("VALKEY080", OPCODE.moduleMetadata, "job", 1, 0, 9)[0]).toMatch(/receiving hash slots/);
  // The search module of Redis Stack saves the number of its indexes, even if there is none.
  const auxiliary = (...items: PayloadPart[]): string[] =>
    read("REDIS0011", OPCODE.moduleData, documentId(0), 2, 1, items, 0);
  expect([auxiliary(), auxiliary(2, 0)]).toEqual([[], []]);
  for (const items of [
    [2, 1],
    [2, 0, 5, "index"],
  ])
    expect(auxiliary(items)[0]).toMatch(/module type ReJSON-RL/);
  expect(read("REDIS0011", RDB_TYPE.module, "k", documentId(3), 5, "[]", 0)).toEqual(["0 k undefined"]);
  expect(read("REDIS0011", RDB_TYPE.module, "k", documentId(3), 5, "[", 0)[0]).toMatch(/^k: cannot store/);
  expect(read("REDIS0011", OPCODE.property, "aof-base", "1")[0]).toMatch(/lacks the later changes/);
  expect(read("REDIS0016", OPCODE.deadlineSeconds, [2, 0, 0, 0], OPCODE.noEviction, 0, "k", "v")).toEqual([
    "0 k 2000",
  ]);
  expect(read("REDIS0009", OPCODE.property, "search-index", "books ON HASH")[0]).toMatch(/search indexes/);
  expect(read("REDIS0009", OPCODE.deadlineSeconds, [2, 0, 0, 0], 0, "k", "v")).toEqual(["0 k 2000"]);
  expect(read("REDIS0009", RDB_TYPE.hashZipmap, "k", "zipmap")[0]).toMatch(/Redis 2.4/);
  expect(read("REDIS0011", 0, new Uint8Array(65_536), "v")[0]).toMatch(/a key has 65536 bytes/);
});

test("a value at the limit is read, and a larger one is left out without being read", () => {
  const string = (length: number): Uint8Array => madeFile("REDIS0011", 0, "k", new Uint8Array(length));
  expect(keysOf(recordsOf(string(LARGE_VALUE_BYTES_MAX)))).toEqual(["0 k undefined"]);
  let longestRead = 0;
  const records = recordsOf(string(LARGE_VALUE_BYTES_MAX + 1), (length) => {
    longestRead = Math.max(longestRead, length);
  });
  expect(refusalsOf(records)).toEqual([
    `k: the value has ${LARGE_VALUE_BYTES_MAX + 1} bytes, and the limit is ${LARGE_VALUE_BYTES_MAX}`,
  ]);
  expect(longestRead).toBeLessThan(1024 * 1024);

  for (const length of [VALUE_BYTES_MAX, 5 * VALUE_BYTES_MAX]) {
    const set = madeFile("REDIS0011", RDB_TYPE.set, "k", countPart(2), "small", compressedRun(length));
    expect(refusalsOf(recordsOf(set))).toEqual([expect.stringMatching(/^k: an element .*the limit is/)]);
  }
});

test("a record of an unknown type need not begin with a key, and the refusal names the hashes of HIMPORT", () => {
  for (const type of [30, 32, 242])
    expect(failureOf(madeFile("REDIS0015", type, countPart(5000)))).toMatch(/running server.*HIMPORT/);
});

test("a refusal has the type of its key", () => {
  const types = recordsOf(saved("redis-8.8")).flatMap((it) => (it.kind === "refusal" && it.type) || []);
  expect(types.sort()).toEqual(["array", "array"]);
  const names = [
    RDB_TYPE.intset,
    RDB_TYPE.zsetListpack,
    RDB_TYPE.hashListpack,
    RDB_TYPE.earlyHashListpackWithDeadlines,
    RDB_TYPE.setListpack,
  ];
  expect(names.map((type) => TYPE_NAMES.get(type))).toEqual(["set", "zset", "hash", "hash", "set"]);
});

test("an unknown type is damage or belongs to another server, unless the version is newer", () => {
  for (const type of [22, 30, 64])
    expect(failureOf(madeFile("REDIS0009", type, "k", "v"))).toMatch(
      new RegExp(
        `offset 9: the type ${type} is unknown, so the file is damaged, or .*Dragonfly.*while it runs`,
      ),
    );
  expect(failureOf(madeFile("REDIS0015", 40, "k", "v"))).toContain("RDB version 15 is newer");
  expect(failureOf(madeFile("VALKEY081", 23, "k", "v"))).toContain("RDB version 81 is newer");
  expect(failureOf(madeFile("REDIS0015", 0, "k", "v"))).toBeUndefined();
});

test.each<[string, string | Uint8Array, string]>([
  ["an empty file", "", "the file is empty"],
  ["gzip", Bun.gzipSync(new Uint8Array(saved("redis-6.2"))), "gzip"],
  ["zstd", Bun.zstdCompressSync(saved("redis-6.2")), "zstd"],
  ["Valkey's compression", "VCS\x01\x01\x00\x01", "rdbcompression"],
  ["an AOF", "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n", "--pipe"],
  ["an AOF with timestamps", "#TS:1700000000\r\n", "run SAVE"],
  ["a command on each line", 'HSET movie:1 title "Up"\n', "--pipe"],
  [
    "an AOF with a snapshot",
    Buffer.concat([saved("redis-6.2"), utf8("*1\r\n$4\r\nPING\r\n")]),
    "append-only file",
  ],
  ["a manifest", "file appendonly.aof.1.base.rdb seq 1 type b\n", "manifest"],
  ["UTF-16", Buffer.from("\ufeffREDIS0011", "utf16le"), "converted to text"],
  ["JSON", '{"key":"a"}', "JSON"],
  ["two files in one", Buffer.concat([saved("redis-6.2"), saved("redis-6.2")]), "more bytes at offset"],
  ["text", "hello", "not an RDB file"],
])("%s is named", (_, content, cause) => {
  expect(failureOf(Buffer.from(content as string))).toContain(cause);
});

test("a file that is cut anywhere is reported as truncated", () => {
  const bytes = saved("redis-8.8");
  for (let length = 5; length < bytes.length; length += length < 20 || length > bytes.length - 20 ? 1 : 7) {
    expect(failureOf(bytes.subarray(0, length))).toMatch(
      length < 9 ? /truncated/ : /truncated.*at offset \d+/,
    );
  }
});

test("random damage is always detected with a checksum, and never fails after the check without one", () => {
  const random = seededRandom(testSeed(import.meta.file));
  const EDGES = [0, 0x3f, 0x7f, 0x80, 0x81, 0xc0, 0xc3, 0xf0, 0xf3, 0xf7, 0xfe, 0xff];
  const originals = NAMES.map(saved);
  for (let run = 0; run < rounds(500, 1500); run++) {
    const original = originals[run % originals.length]!;
    const writer = new ByteWriter(original.length + 64);
    const at = 9 + random.below(original.length - 17);
    writer.appendRange(original, 0, at);
    for (let added = random.below(4); added > 0; added--) {
      writer.u8(random.below(2) === 0 ? random.below(256) : EDGES[random.below(EDGES.length)]!);
    }
    writer.appendRange(original, Math.min(at + random.below(4), original.length - 8), original.length);
    const damaged = Buffer.from(writer.view());
    if (!damaged.equals(original)) expect(failureOf(damaged)).toMatch(/offset \d+/);
    const unchecked = withoutChecksum(damaged);
    const failure = failureOf(unchecked);
    if (failure === undefined) recordsOf(unchecked);
    else expect(failure).toMatch(/offset \d+/);
  }
});
