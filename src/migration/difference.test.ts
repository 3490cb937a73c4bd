import { expect, test } from "bun:test";
import { idAt, MIN_ID } from "../data/stream/id.ts";
import { DEFAULT_SETTINGS } from "../data/stream/producers.ts";
import { utf8 } from "../lib/bytes.ts";
import type { RdbValue } from "../redis/rdb/value.ts";
import { type Content, differenceOf, fingerprintOf } from "./difference.ts";
import type { Collection } from "./items.ts";

const NOW_MS = 1_000_000;
const stored = (value: RdbValue | undefined, expiresAtMs?: number) => value && { value, expiresAtMs };
const fingerprint = (key: Content | undefined) => key && fingerprintOf(key, NOW_MS, () => undefined);
const compare = (a: Content | undefined, b: Content | undefined, hasExactDeadlines = true) =>
  differenceOf(a, b, { clock: { wallMs: () => NOW_MS }, hasExactDeadlines, checkpoint: () => undefined });

const string = (text: string): RdbValue => ({ type: "string", bytes: utf8(text) });
const of = (type: "list" | "set" | "json", ...texts: string[]): RdbValue => ({
  type,
  elements: texts.map((text) => utf8(text)),
});
const hash = (...fields: [string, string, number?][]): RdbValue => ({
  type: "hash",
  elements: fields.map(([name, value, deadlineMs]) =>
    deadlineMs === undefined ? [utf8(name), utf8(value)] : [utf8(name), utf8(value), deadlineMs],
  ),
});
const pattern = (...texts: string[]): string[] =>
  Array.from({ length: 2048 }, (_, i) => texts[i.toString(2).replaceAll("0", "").length % 2]!);
const zset = (score: number): RdbValue => ({ type: "zset", elements: [{ member: utf8("m"), score }] });
const filter = (...chunks: [end: number, bytes: number[]][]): RdbValue => ({
  type: "bloom",
  elements: [[1, [9]] as const, ...chunks].map(([iterator, data]) => ({
    iterator,
    data: Uint8Array.from(data),
  })),
});

/** Each time is that of the record of a producer. */
const stream = (durationSeconds: number, ...timesMs: number[]): RdbValue => {
  const records = timesMs.map((timeMs) => ({ name: utf8("m"), id: idAt(timeMs) }));
  const idempotence = { ...DEFAULT_SETTINGS, durationSeconds, producers: [{ name: utf8("p"), records }] };
  const state = { lastId: MIN_ID, maxDeletedId: MIN_ID, entriesAdded: 0, groups: [], idempotence };
  return { type: "stream", elements: [], state: () => state };
};

/** The keys differ, but only a fingerprint shows it. */
const TOLERATED = "tolerated";

test.each<[string, RdbValue | undefined, RdbValue, string | undefined]>([
  ["the order of a list", of("list", "a", "b"), of("list", "b", "a"), "value"],
  ["the division of a list", of("list", "a", "bc"), of("list", "ab", "c"), "value"],
  [
    "lists with opposite Thue-Morse patterns",
    of("list", ...pattern("a", "b")),
    of("list", ...pattern("b", "a")),
    "value",
  ],
  ["a field that expires in one store only", hash(["a", "1", 2 * NOW_MS]), hash(["a", "1"]), "value"],
  ["the order of a set", of("set", "a", "b"), of("set", "b", "a"), undefined],
  ["a list and a set", of("list", "a"), of("set", "a"), "type"],
  ["the order of a hash", hash(["a", "1"], ["b", "2"]), hash(["b", "2"], ["a", "1"]), undefined],
  ["exchanged values", hash(["a", "1"], ["b", "2"]), hash(["a", "2"], ["b", "1"]), "value"],
  ["a field and its value", hash(["a", "b"]), hash(["b", "a"]), "value"],
  [
    "the deadline of a field",
    hash(["a", "1", 2 * NOW_MS]),
    hash(["a", "1", 2 * NOW_MS + 1]),
    "expiring fields",
  ],
  [
    "a field that has expired in one store",
    hash(["a", "1"], ["b", "2", NOW_MS]),
    hash(["a", "1"]),
    undefined,
  ],
  ["a hash that has expired in one store", undefined, hash(["b", "2", NOW_MS]), undefined],
  ["a field that is about to expire", hash(["a", "1"], ["b", "2", NOW_MS + 1]), hash(["a", "1"]), TOLERATED],
  ["a missing hash", undefined, hash(["b", "2", NOW_MS], ["a", "1"]), "existence"],
  ["the sign of zero", zset(0), zset(-0), TOLERATED],
  ["the last bit of a score", zset(1), zset(1 + Number.EPSILON), "value"],
  ["the cached count of a HyperLogLog", string("HYLL0000aaaaaaaa1"), string("HYLL0000bbbbbbbb1"), TOLERATED],
  ["a register of a HyperLogLog", string("HYLL0000aaaaaaaa1"), string("HYLL0000aaaaaaaa2"), "value"],
  ["the same bytes of another string", string("text0000aaaaaaaa1"), string("text0000bbbbbbbb1"), "value"],
  [
    "the last digit of a float",
    of("json", "[18.172969622537494]"),
    of("json", "[18.172969622537497]"),
    TOLERATED,
  ],
  [
    "those digits in a JSON string",
    of("json", '["18.172969622537494"]'),
    of("json", '["18.172969622537497"]'),
    "value",
  ],
  [
    "the last digit of an integer",
    of("json", "[18172969622537494]"),
    of("json", "[18172969622537497]"),
    "value",
  ],
  ["another float", of("json", "[18.1729696]"), of("json", "[18.1729697]"), "value"],
  ["the settings of producers", stream(5), stream(6), "idempotent producers"],
  ["a record that has expired in one store", stream(5, NOW_MS - 5000), stream(5), undefined],
  ["the chunks of a filter", filter([5, [0, 0, 1, 2]]), filter([4, [1]], [5, [2]]), undefined],
  ["the place of a filter's bits", filter([5, [0, 0, 1, 2]]), filter([5, [0, 0, 2, 1]]), "value"],
])("%s", async (_, a, b, aspect) => {
  const [first, second] = [stored(a), stored(b)];
  const found = aspect === TOLERATED ? undefined : aspect;
  expect<unknown>([await compare(first, second), await compare(second, first)]).toEqual([found, found]);
  expect((await fingerprint(first)) === (await fingerprint(second))).toBe(aspect === undefined);
});

test("concurrent values count, but not their order", async () => {
  const key = (newest: string, ...older: string[]): Content => ({
    value: string(newest),
    expiresAtMs: undefined,
    siblings: older.length === 0 ? undefined : older.map((text) => utf8(text)),
  });
  expect(await fingerprint(key("a", "b"))).toBe(await fingerprint(key("b", "a")));
  expect(await compare(key("a", "b"), key("b", "a"))).toBeUndefined();
  for (const other of [key("a"), key("a", "c")]) {
    expect(await fingerprint(key("a", "b"))).not.toBe(await fingerprint(other));
    expect([await compare(key("a", "b"), other), await compare(other, key("a", "b"))]).toEqual([
      "value",
      "value",
    ]);
  }
});

test("deadlines must be equal, unless a store has only approximate ones", async () => {
  const at = (deadlineMs?: number) => stored(string("v"), deadlineMs);
  expect(await compare(at(2 * NOW_MS), at(2 * NOW_MS + 1))).toBe("expiry time");
  expect(await compare(at(2 * NOW_MS), at(2 * NOW_MS + 1), false)).toBeUndefined();
  expect(await compare(at(2 * NOW_MS), at(), false)).toBe("expiry time");
  expect(await compare(at(NOW_MS + 500), undefined)).toBeUndefined();
  expect(await compare(at(NOW_MS + 5000), undefined)).toBe("existence");
  expect(await fingerprint(at(2 * NOW_MS))).not.toBe(await fingerprint(at(2 * NOW_MS + 1)));
  expect(await fingerprint(at(NOW_MS + 1))).toBeDefined();
  expect(await fingerprint(at(NOW_MS))).toBeUndefined();
});

test("fields that expire while a large hash is read make no difference", async () => {
  let nowMs = NOW_MS;
  const first = stored(hash(["a", "1"], ["b", "2", NOW_MS + 20_000], ["c", "3", NOW_MS + 60_000]));
  async function* parts(): AsyncGenerator<Collection, void> {
    nowMs += 30_000;
    yield hash(["a", "1"], ["c", "3", NOW_MS + 60_000]) as Collection;
  }
  const second: Content = { value: { type: "parts", parts: parts() }, expiresAtMs: undefined };
  const comparison = { clock: { wallMs: () => nowMs }, hasExactDeadlines: true, checkpoint: () => undefined };
  expect(await differenceOf(first, second, comparison)).toBeUndefined();
});
