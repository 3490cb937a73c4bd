import { expect, test } from "bun:test";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { FOREIGN_PAYLOADS } from "../../../test/support/server/foreign-payloads.ts";
import { compressedRun, type PayloadPart, payloadOf } from "../../../test/support/server/rdb-payloads.ts";
import { formatId } from "../../data/stream/id.ts";
import { nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { CommandError } from "../errors.ts";
import { BAD_FOOTER, decodePayload, encodePayload, resultOf, withFooter } from "./dump-payload.ts";
import { OPCODE } from "./file-header.ts";
import { ListpackWriter } from "./listpack.ts";
import { idOfHalves } from "./stream-node.ts";
import { RDB_TYPE, type RdbValue } from "./value.ts";

const BAD_DATA = "ERR Bad data format";
const HUGE = [0x81, 0x7f, 255, 255, 255, 255, 255, 255, 255];

/** The value with text in place of bytes. */
function describeValue(value: RdbValue): unknown {
  const parts = value.type === "string" ? [value.bytes] : [...value.elements];
  const whole = value.type === "stream" ? { entries: parts, ...value.state() } : parts;
  return JSON.parse(
    JSON.stringify(whole, function (this: Record<string, unknown>, key, converted) {
      const item = this[key];
      if (item instanceof Uint8Array) return /id$/i.test(key) ? formatId(item) : nameOfBytes(item);
      return typeof item === "number" ? `${item}` : converted;
    }),
  );
}

function read(payload: Uint8Array): unknown {
  try {
    return decodePayload(payload, describeValue);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return error.message;
  }
}

function packed(...items: (string | number)[]): Uint8Array {
  const listpack = new ListpackWriter();
  listpack.begin();
  for (const item of items) {
    if (typeof item === "string") listpack.string(utf8(item));
    else listpack.integer(item);
  }
  return listpack.finish();
}

const EXPECTED: Readonly<Record<string, unknown>> = {
  list: ["a", "7", "-300", "70000", "5000000000", "a".repeat(40)],
  set: ["a"],
  "set of integers": ["-70000", "1"],
  hash: [
    ["a", "1"],
    ["b", "c"],
  ],
  "hash with a deadline": expect.arrayContaining([
    ["a", "1"],
    ["b", "c", "1798224475490"],
  ]),
  zset: [
    { member: "a", score: "-Infinity" },
    { member: "b", score: "1.5" },
    { member: "c", score: "7" },
  ],
  stream: {
    entries: [
      { id: "1-5", fields: ["f", "a"] },
      { id: "3-0", fields: ["g", "b", "h", "c"] },
    ],
    lastId: "3-0",
    groups: [
      {
        name: "g",
        lastId: "1-5",
        entriesRead: "1",
        consumers: [{ name: "c", pending: [{ id: "1-5", deliveredMs: "1000", deliveries: "3" }] }],
      },
    ],
  },
  "stream with IDMP and XNACK": {
    groups: [
      { consumers: [{ name: "", pending: [{ id: "9000000000000-0", deliveredMs: "0" }] }, { name: "c" }] },
    ],
  },
};

test.each(FOREIGN_PAYLOADS)("a payload of %s is read: %s", (_server, value, payload) => {
  expect({ value: read(Buffer.from(payload, "base64")) }).toMatchObject({ value: EXPECTED[value] });
});

test("the encodings that Redis no longer writes are read", () => {
  const scores = ["a", 254, "b", 3, [...utf8("2.5")]];
  expect(read(payloadOf(RDB_TYPE.zsetWithTextScores, 2, scores))).toEqual([
    { member: "a", score: "Infinity" },
    { member: "b", score: "2.5" },
  ]);
  const ziplist = Uint8Array.of(13, 0, 0, 0, 10, 0, 0, 0, 1, 0, 0, 0xf8, 0xff);
  expect(read(payloadOf(RDB_TYPE.listZiplist, ziplist))).toEqual(["7"]);
});

test("hashes with deadlines are read in all forms, and type 22 depends on the server", () => {
  const time = (low: number, high = 0): number[] => [low, ...Array(6).fill(high), high & 0x7f];
  const fields = [
    ["a", "1"],
    ["b", "2", "50"],
  ];
  const listpack = packed("a", 1, 0, "b", 2, 50);
  expect(read(payloadOf(RDB_TYPE.earlyHashWithDeadlines, 2, 0, "a", "1", 50, "b", "2"))).toEqual(fields);
  expect(read(payloadOf(RDB_TYPE.earlyHashListpackWithDeadlines, listpack))).toEqual(fields);
  expect(read(payloadOf(RDB_TYPE.hashWithDeadlines, time(48), 2, 0, "a", "1", 3, "b", "2"))).toEqual(fields);
  expect(read(payloadOf(RDB_TYPE.hashListpackWithDeadlines, time(50), listpack))).toEqual(fields);
  const ofValkey = (deadline: number[]): unknown => {
    const body = payloadOf(
      RDB_TYPE.earlyHashWithDeadlines,
      2,
      "a",
      "1",
      Array(8).fill(255),
      "b",
      "2",
      deadline,
    );
    return read(withFooter((writer) => writer.append(body.subarray(0, -10)), 80));
  };
  expect(ofValkey(time(50))).toEqual(fields);
  expect(ofValkey(time(255, 255))).toEqual([
    ["a", "1"],
    ["b", "2", `${2 ** 46 - 1}`],
  ]);
});

test("only a hash with deadlines gets version 12", () => {
  const versionOf = (value: RdbValue): number => resultOf(encodePayload(value)).at(-10)!;
  expect(versionOf({ type: "hash", elements: [[utf8("a"), utf8("1")]] })).toBe(10);
  expect(versionOf({ type: "hash", elements: [[utf8("a"), utf8("1"), 5]], hasDeadlines: true })).toBe(12);
});

test("a list may have plain and empty nodes", () => {
  expect(read(payloadOf(RDB_TYPE.listOfListpacks, 3, 1, "a", 2, packed(), 2, packed("b")))).toEqual([
    "a",
    "b",
  ]);
});

test("both forms of the item size 16,383 are read", () => {
  const value = "x".repeat(16_378);
  const longer = packed(value);
  const shorter = Uint8Array.of(longer[0]! - 1, ...longer.subarray(1, -4), 127, 255, 255);
  for (const listpack of [longer, shorter])
    expect(read(payloadOf(RDB_TYPE.setListpack, listpack))).toEqual([value]);
});

test("a wrong checksum or an unknown version is refused", () => {
  expect(read(payloadOf(0, "a").with(2, 98))).toBe(BAD_FOOTER);
  expect(read(withFooter((writer) => writer.append(Uint8Array.of(0, 0)), 1000))).toBe(BAD_FOOTER);
});

const id = (ms: number): number[] => [0, 0, 0, 0, 0, 0, 0, ms, 0, 0, 0, 0, 0, 0, 0, 0];
const TIME = [0, 0, 0, 0, 0, 0, 0, 0];
const node = (ms: number, live = 1): PayloadPart => [16, id(ms), packed(live, 0, 1, "f", 0, 2, 0, 0, "v", 4)];
const withGroups = (...groups: PayloadPart[]): PayloadPart => [
  RDB_TYPE.stream,
  1,
  node(1),
  1,
  1,
  0,
  groups.length,
  groups,
];
const group = (pending: number[], ...consumers: [name: string, ...owned: number[]][]): PayloadPart => [
  ["g", 1, 0, pending.length, pending.map((ms) => [id(ms), TIME, 1]), consumers.length],
  consumers.map(([name, ...owned]) => [name, TIME, owned.length, owned.map(id)]),
];

test("the handmade stream from which the malformed ones derive is valid", () => {
  expect(read(payloadOf(withGroups(group([1], ["c", 1], ["d"]))))).toMatchObject({ lastId: "1-0" });
});

test.each<[string, PayloadPart]>([
  ["no value", []],
  ["an unknown type", [8, 0]],
  ["bytes after the value", [0, "a", 0]],
  ["a string that is longer than the payload", [0, HUGE]],
  ["more elements than the payload holds", [RDB_TYPE.set, HUGE, "a"]],
  ["an impossible length of a compressed string", [0, 0xc3, 2, HUGE, 0, 97]],
  ["a compressed string that is too short", [0, 0xc3, 2, 2, 0, 97]],
  ["a compressed string that is too long", [0, 0xc3, 4, 2, 0, 97, 0x20, 0]],
  ["a reference before a compressed string", [0, 0xc3, 4, 4, 0, 97, 0x20, 1]],
  ["an empty hash", [RDB_TYPE.hash, 0]],
  ["an empty listpack", [RDB_TYPE.zsetListpack, packed()]],
  ["a list of empty nodes", [RDB_TYPE.listOfListpacks, 1, 2, packed()]],
  ["an empty intset", [RDB_TYPE.intset, 8, 2, 0, 0, 0, 0, 0, 0, 0]],
  ["a wrong count of an intset", [RDB_TYPE.intset, 10, 2, 0, 0, 0, 2, 0, 0, 0, 1, 0]],
  ["a wrong count of a listpack", [RDB_TYPE.setListpack, packed("a").with(4, 2)]],
  ["a wrong size of an item", [RDB_TYPE.setListpack, packed("a").with(-2, 3)]],
  ["a field without a value", [RDB_TYPE.hashListpack, packed("a", "b", "c")]],
  ["a field without its deadline", [RDB_TYPE.hashListpackWithDeadlines, TIME, packed("a", "b")]],
  ["a deadline that is text", [RDB_TYPE.hashListpackWithDeadlines, TIME, packed("a", "b", "c")]],
  ["a negative deadline", [RDB_TYPE.hashListpackWithDeadlines, TIME, packed("a", "b", -5)]],
  ["an empty hash with deadlines", [RDB_TYPE.hashWithDeadlines, TIME, 0]],
  ["an empty listpack with deadlines", [RDB_TYPE.hashListpackWithDeadlines, TIME, packed()]],
  ["a binary NaN", [RDB_TYPE.zset, 1, "a", 0, 0, 0, 0, 0, 0, 0xf8, 0x7f]],
  ["a NaN as text", [RDB_TYPE.zsetListpack, packed("a", "nan")]],
  ["a NaN of the earliest encoding", [RDB_TYPE.zsetWithTextScores, 1, "a", 253]],
  ["stream ids that repeat", [RDB_TYPE.stream, 2, node(1), node(1), 2, 1, 0, 0]],
  ["a wrong count of a stream node", [RDB_TYPE.stream, 1, node(1, 2), 1, 1, 0, 0]],
  ["a wrong length of a stream", [RDB_TYPE.stream, 1, node(1), 2, 1, 0, 0]],
  ["an entry after the last id", [RDB_TYPE.stream, 1, node(2), 1, 1, 0, 0]],
  ["a group twice", withGroups(group([]), group([]))],
  ["a consumer twice", withGroups(group([], ["c"], ["c"]))],
  ["a pending entry twice", withGroups(group([1, 1], ["c", 1]))],
  ["a pending entry without a consumer", withGroups(group([1], ["c"]))],
  ["a pending entry with two consumers", withGroups(group([1], ["c", 1], ["d", 1]))],
])("a payload with %s is refused", (_name, parts) => {
  expect(read(payloadOf(parts))).toBe(BAD_DATA);
});

test("a property after the value is ignored, as KeyDB writes one", () => {
  const property = [OPCODE.property, "mvcc-tstamp", "1798224475490000001"];
  expect(read(payloadOf(RDB_TYPE.string, "hello", property))).toEqual(["hello"]);
  expect(read(payloadOf(RDB_TYPE.set, 1, "a", property))).toEqual(["a"]);
  expect(read(payloadOf(RDB_TYPE.set, 1, "a", property.slice(0, 2)))).toBe(BAD_DATA);
});

test("the refusal of a valid payload names its cause", () => {
  expect(read(payloadOf(RDB_TYPE.module, 0))).toContain("module type AAAAAAAAA");
  expect(read(payloadOf(RDB_TYPE.array, 1, 0, 0, 3, "a"))).toContain("arrays are not supported");
  const half = compressedRun(CALL_BYTES_MAX / 2);
  expect(read(payloadOf(RDB_TYPE.list, 2, half, half))).toContain(
    `expands to more than ${CALL_BYTES_MAX} bytes`,
  );
});

test("a damaged payload is refused, or is read as a value that can be written and read again", () => {
  const random = seededRandom(testSeed("damaged payloads"));
  const bodies = FOREIGN_PAYLOADS.map(([, , payload]) => [
    ...Buffer.from(payload, "base64").subarray(0, -10),
  ]);
  const oddBytes = [0, 1, 2, 0x7f, 0x80, 0x81, 0xc3, 0xf0, 0xf4, 0xfe, 0xff];
  let accepted = 0;
  for (let run = Number(process.env.RUNS ?? 10_000); run > 0; run--) {
    const body = [...bodies[random.below(bodies.length)]!];
    for (let changes = 1 + random.below(2); changes > 0; changes--) {
      const byte = random.below(2) === 0 ? random.below(256) : oddBytes[random.below(oddBytes.length)]!;
      body.splice(random.below(body.length), random.below(8) === 0 ? random.below(4) : 1, byte);
    }
    const payload = payloadOf(body);
    const value = read(payload);
    if (typeof value === "string") continue;
    accepted++;
    expect(read(decodePayload(payload, (found) => resultOf(encodePayload(found, 11))))).toEqual(value);
  }
  expect(accepted).toBeGreaterThan(100);
});

test("the ids of a stream survive offsets of any size and sign from the base of their node", () => {
  const random = seededRandom(testSeed("dump-payload.test.ts"));
  const upTo = (bits: number): bigint =>
    (BigInt(random.below(2 ** 20)) << BigInt(random.below(bits + 1))) >> 20n;
  let ms = 2n ** 32n - 1000n;
  const ids = Array.from({ length: 2000 }, () => {
    ms += 1n + upTo(29);
    return idOfHalves(ms, 2n ** 40n + upTo(36) - upTo(20));
  });
  const payload = resultOf(
    encodePayload({
      type: "stream",
      elements: ids.map((id) => ({ id, fields: [id, id] })),
      state: () => ({ lastId: ids.at(-1)!, maxDeletedId: ids[0]!, entriesAdded: 2000, groups: [] }),
    }),
  );
  expect(read(payload)).toMatchObject({ entries: ids.map((id) => ({ id: formatId(id) })) });
});
