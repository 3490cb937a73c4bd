import { expect, test } from "bun:test";
import { encodeCommands } from "../../../../protocol/resp/single-command.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import { type Random, seededRandom } from "../../../lib/prng.ts";
import { JobError } from "../../job.ts";
import { inBlocks } from "./blocks.ts";
import type { KeyFinder } from "./command-keys.ts";
import { ATOMIC_KEYS_MAX, type StreamPosition, UnitReader } from "./unit-reader.ts";
import type { Unit } from "./units.ts";
import { weightOf } from "./units.ts";

const SEED = testSeed(import.meta.file);
const START = { offset: 1000, database: 0 };
const RECEIVED_MS = 5_000_000;
const findKeys: KeyFinder = (args) => {
  const name = nameOfBytes(args[0]!);
  return name === "NEW" ? undefined : { keys: args.slice(1, 2), usesOthers: name === "FLUSHDB" };
};

const streamOf = (commands: readonly (readonly string[])[]): Uint8Array =>
  encodeCommands(commands.map((words) => words.map(bytesOfName)));
const textOf = ({ kind, database, writes }: Unit): string =>
  `${kind} ${database}: ${writes.map(({ args }) => args.map(nameOfBytes).join(" ")).join(", ")}`;
const read = (text: string): string[] =>
  new UnitReader(0, START, findKeys)
    .read(streamOf(text.split(", ").map((line) => line.split(" "))), RECEIVED_MS)
    .map(textOf);

test("a transaction is one unit for each database, and is divided at a command that changes two", () => {
  expect(
    read(
      "MULTI, INCR a, SELECT 2, INCR b, PUBLISH c m, SELECT 0, INCR c, MOVE c 1, INCR d, EXEC, PING, NEW k",
    ),
  ).toEqual([
    "keys 0: INCR a, INCR c",
    "keys 2: INCR b",
    "special 0: MOVE c 1",
    "keys 0: INCR d",
    "special 0: NEW k",
  ]);
  expect(read("FLUSHDB, MULTI, FLUSHDB, INCR a, EXEC, MULTI, INCR a")).toEqual([
    "special 0: FLUSHDB",
    "exclusive 0: FLUSHDB, INCR a",
  ]);
});

test.each([
  ["SET a 1 PX 100", "SET a 1 PXAT 5000100"],
  ["expire a 2", "PEXPIREAT a 5002000"],
  ["RESTORE a 7 payload", "RESTORE a 5000007 payload ABSTTL REPLACE"],
  ["RESTORE a 7 payload absttl", "RESTORE a 7 payload ABSTTL REPLACE"],
  ["HPEXPIREAT h 253402300799000 FIELDS 1 f", "HPEXPIREAT h 70368744177663 FIELDS 1 f"],
  ["HSETEX h FNX PXAT 253402300799000 FIELDS 1 f v", "HSETEX h FNX PXAT 70368744177663 FIELDS 1 f v"],
  ["HSETEX PXAT FIELDS 1 PXAT 253402300799000", "HSETEX PXAT FIELDS 1 PXAT 253402300799000"],
  ["xadd s KEEPREF maxlen = 1 limit 10 1-1 LIMIT 5", "xadd s maxlen = 1 1-1 LIMIT 5"],
])("%s becomes %s", (sent, applied) => {
  expect(read(sent)).toEqual([`keys 0: ${applied}`]);
});

test("a long command becomes writes with ids of their own, in one unit", () => {
  const pairs = Array.from({ length: 5000 }, (_, i) => [`${i}`, `m${i}`]).flat();
  const [unit, ...others] = new UnitReader(0, START, findKeys).read(
    streamOf([["ZADD", "z", "GT", "CH", ...pairs]]),
    0,
  );
  expect(others).toEqual([]);
  expect(unit!.writes.map(({ id }) => id)).toEqual([1000, 1001, 1002]);
  expect(unit!.writes.flatMap(({ args }) => args.slice(4).map(nameOfBytes))).toEqual(pairs);
});

test("a transaction stays one unit up to the limit, and beyond it is returned before its end", () => {
  const reader = new UnitReader(0, START, findKeys);
  const shapesOf = (commands: string[][]) =>
    reader
      .read(streamOf(commands), 0)
      .map(({ writes, isOversized }) => [writes.length, isOversized === true]);
  const write = ["INCR", "n"];
  const largest = [["MULTI"], ...Array.from({ length: ATOMIC_KEYS_MAX }, () => write)];
  expect(shapesOf([...largest, ["EXEC"]])).toEqual([[ATOMIC_KEYS_MAX, false]]);
  expect(shapesOf([...largest, write, write])).toEqual([
    [ATOMIC_KEYS_MAX + 1, true],
    [1, false],
  ]);
  expect(shapesOf([["EXEC"], ["MULTI"], write, write, ["EXEC"]])).toEqual([[2, false]]);
  expect(shapesOf([...largest, ["MOVE", "n", "1"], write, write, ["EXEC"]])).toEqual([
    [ATOMIC_KEYS_MAX, false],
    [1, false],
    [2, false],
  ]);
});

const NAMES =
  "SET SET expire RESTORE XADD XTRIM ZADD DEL MSET COPY MOVE SORT FLUSHDB FUNCTION NEW PING MULTI EXEC EXEC".split(
    " ",
  );
const WORDS = [
  "",
  "k",
  "0",
  "-1",
  "17",
  "PX",
  "DB",
  "LIMIT",
  "MAXLEN",
  "=",
  "*",
  "\r\n",
  "*1\r\n$4\r\nEXEC\r\n",
  "\xff\0",
  "x".repeat(300),
];

function randomStream(random: Random): Uint8Array {
  const pick = (items: readonly string[]): string => items[random.below(items.length)]!;
  const command = (): string[] =>
    random.below(8) === 0
      ? ["SELECT", `${random.below(3)}`]
      : [pick(NAMES), ...Array.from({ length: random.below(6) }, () => pick(WORDS))];
  return streamOf(Array.from({ length: 1 + random.below(30) }, command));
}

/** Reads in pieces of random length. Returns each position with the number of units before it. */
function readInPieces(random: Random, bytes: Uint8Array, from: StreamPosition) {
  const reader = new UnitReader(0, from, findKeys);
  const units: Unit[] = [];
  const stops: [StreamPosition, number][] = [];
  for (let at = from.offset - START.offset, end = at; at < bytes.length; at = end) {
    end += 1 + random.below(random.below(4) === 0 ? 200 : 5);
    units.push(...reader.read(bytes.subarray(at, end), RECEIVED_MS));
    stops.push([reader.position, units.length]);
  }
  return { units, stops };
}

test("random streams give the same units in any pieces, and from any position that the reader has reported", () => {
  const random = seededRandom(SEED);
  for (let round = 0; round < 200; round++) {
    const bytes = randomStream(random);
    const whole = new UnitReader(0, START, findKeys).read(bytes, RECEIVED_MS);
    const { units, stops } = readInPieces(random, bytes, START);
    expect(units).toEqual(whole);
    const [position, before] = stops[random.below(stops.length)]!;
    expect(readInPieces(random, bytes, position).units).toEqual(whole.slice(before));
    const ids = whole.flatMap(({ writes }) => writes.map(({ id }) => id!));
    expect(new Set(ids).size).toBe(ids.length);
    for (const [at, { writes }] of whole.entries())
      for (const { id } of writes) expect(id! < position.offset).toBe(at < before);
  }
});

test("a damaged stream gives the units before the damage, and then units or a JobError", () => {
  const random = seededRandom(SEED);
  let refusals = 0;
  for (let round = 0; round < 1000; round++) {
    const intact = randomStream(random);
    const at = random.below(intact.length);
    const inserted = [
      "",
      "\r",
      "\n",
      "-",
      "9",
      "99999999999",
      "$",
      "*0\r\n",
      String.fromCharCode(random.below(256)),
    ][random.below(9)]!;
    const damaged = Buffer.concat([
      intact.subarray(0, at),
      bytesOfName(inserted),
      intact.subarray(at + random.below(3)),
    ]);
    const reader = new UnitReader(0, START, findKeys);
    const before = reader.read(damaged.subarray(0, at), RECEIVED_MS).map(textOf);
    expect(before).toEqual(
      new UnitReader(0, START, findKeys).read(intact, RECEIVED_MS).map(textOf).slice(0, before.length),
    );
    try {
      reader.read(damaged.subarray(at), RECEIVED_MS);
      expect(reader.position.offset).toBeLessThanOrEqual(START.offset + damaged.length);
    } catch (error) {
      expect(error).toBeInstanceOf(JobError);
      refusals++;
    }
  }
  expect(refusals).toBeGreaterThan(300);
});

test("many items for a filter, and many documents, are divided into commands that the target can take", () => {
  const lengths = (...words: string[]): number[] =>
    new UnitReader(0, START, findKeys)
      .read(streamOf([words]), RECEIVED_MS)
      .flatMap(({ writes }) => writes.map(({ args }) => args.length));
  const items = Array<string>(1200).fill("a");
  expect(lengths("BF.MADD", "key", ...items)).toEqual([502, 502, 202]);
  expect(lengths("BF.INSERT", "key", "CAPACITY", "9", "ITEMS", ...items)).toEqual([505, 505, 205]);
  expect(lengths("JSON.MSET", "a", "$", "1", "b", "$", "1")).toEqual([4, 4]);
});

test("a divided JSON.MSET keeps the paths of a key together, because they select before any is written", () => {
  const command = ["JSON.MSET", "a", "$[?@.n==0].n", "1", "b", "$", "1", "a", "$[?@.n==0].m", "1"];
  const [unit] = new UnitReader(0, START, findKeys).read(streamOf([command]), RECEIVED_MS);
  expect(unit!.writes.map(({ args }) => args.filter((_, at) => at % 3 === 1).map(nameOfBytes))).toEqual([
    ["a", "a"],
    ["b"],
  ]);
});

test("a BF.MADD that would stall the target is never sent whole, but in blocks of 500 items", () => {
  const unitOf = (items: number) =>
    new UnitReader(0, START, findKeys).read(
      streamOf([["BF.MADD", "key", ...Array(items).fill("a")]]),
      RECEIVED_MS,
    )[0]!;
  expect(unitOf(10_000).isOversized).toBeUndefined();
  const { isOversized, writes } = unitOf(50_000);
  expect(isOversized).toBe(true);
  expect([...inBlocks(writes, weightOf)]).toHaveLength(100);
});
