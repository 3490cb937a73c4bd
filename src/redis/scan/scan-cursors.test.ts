import { expect, test } from "bun:test";
import { featuresAt, THIS_PROGRAM } from "../../../protocol/features.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { isKeyOf, type PossiblePositions, ScanCursors, type ScanPosition } from "./scan-cursors.ts";

const CURRENT = featuresAt(() => THIS_PROGRAM.featureLevel);
const LEVEL_5 = featuresAt(() => 5);

/** The shards in which a node that does not remember the cursor would accept the key. */
const shardsOf = (cursors: ScanCursors, cursor: bigint, key: string) =>
  (cursors.positionOf(cursor) as PossiblePositions).candidates
    .filter((candidate) => isKeyOf(candidate, utf8(key)))
    .map(({ shard }) => shard);

const place = (shard: number, key: string | undefined) => ({
  shard,
  start: key === undefined ? undefined : utf8(key),
});

/** These tests do not tell the last key from the next. */
const stopAt = ({ shard, start }: ScanPosition) =>
  start === undefined ? { shard } : { shard, keys: [start, start] as const };

test("a cursor gives its position, as often as it is asked", () => {
  const cursors = new ScanCursors(CURRENT, 4);
  const places = [place(0, "k"), place(1023, "k"), place(7, undefined)];
  const given = places.map((each) => cursors.cursorOf(stopAt(each)));
  expect(new Set(given).size).toBe(3);
  for (const _ of [1, 2]) expect(given.map((cursor) => cursors.positionOf(cursor))).toEqual(places);
  expect(cursors.cursorOf(stopAt(place(0, undefined)))).toBe(0n);
  expect(given.every((cursor) => cursor > 0n && cursor <= Number.MAX_SAFE_INTEGER)).toBe(true);
});

test("a cursor of the first release keeps its position", () => {
  const cursors = new ScanCursors(CURRENT, 4);
  const old = (shard: bigint, hash: bigint) => (shard << 53n) + hash;
  const key = utf8("k");
  const hash = xxh64(key) & ((1n << 53n) - 1n);
  expect(shardsOf(cursors, old(7n, hash), "k")).toEqual([7]);
  expect(cursors.positionOf(old(7n, 0n))).toEqual(place(7, undefined));
});

test("a cursor out of range has no position", () => {
  const cursors = new ScanCursors(CURRENT, 4);
  expect(cursors.positionOf(-1n)).toBeUndefined();
  expect(cursors.positionOf(1n << 63n)).toBeUndefined();
});

test("the cursor of a forgotten or unknown key gives its shard and hash", () => {
  const few = new ScanCursors(CURRENT, 2);
  const [a, b, c] = ["a", "b", "c"].map((key) => few.cursorOf(stopAt(place(3, key))));
  expect(shardsOf(few, a!, "a")).toContain(3);
  expect(shardsOf(few, a!, "b")).toEqual([]);
  expect(few.positionOf(b!)).toEqual(place(3, "b"));
  expect(few.positionOf(c!)).toEqual(place(3, "c"));
  expect(shardsOf(new ScanCursors(CURRENT, 2), c!, "c")).toContain(3);

  const small = new ScanCursors(CURRENT, 100, 10);
  const first = small.cursorOf(stopAt({ shard: 0, start: new Uint8Array(6) }));
  const second = small.cursorOf(stopAt({ shard: 1, start: new Uint8Array(6) }));
  expect(small.positionOf(first)).toHaveProperty("candidates");
  expect(small.positionOf(second)).toEqual({ shard: 1, start: new Uint8Array(6) });
});

test("a position that is stored again becomes the newest", () => {
  const cursors = new ScanCursors(CURRENT, 2);
  const a = cursors.cursorOf(stopAt(place(0, "a")));
  const b = cursors.cursorOf(stopAt(place(0, "b")));
  expect(cursors.cursorOf(stopAt(place(0, "a")))).toBe(a);
  cursors.cursorOf(stopAt(place(0, "c")));
  expect(cursors.positionOf(a)).toEqual(place(0, "a"));
  expect(cursors.positionOf(b)).toHaveProperty("candidates");
});

test("the key of a position is copied", () => {
  const cursors = new ScanCursors(CURRENT, 2);
  const key = utf8("abc");
  const cursor = cursors.cursorOf(stopAt({ shard: 0, start: key }));
  key.fill(0);
  expect(cursors.positionOf(cursor)).toEqual(place(0, "abc"));
});

test("every cursor has at most 14 digits, and names no later shard to a node of an earlier version", () => {
  const cursors = new ScanCursors(CURRENT, 0);
  for (let shard = 0; shard < SHARDS_MAX; shard++) {
    const [start, inside] = [undefined, "k"].map((key) => cursors.cursorOf(stopAt(place(shard, key))));
    expect(inside).toBeLessThan(10n ** 14n);
    expect(Number(inside! >> 43n)).toBeLessThanOrEqual(shard);
    expect(cursors.positionOf(start!)).toEqual(place(shard, undefined));
    expect(shardsOf(cursors, inside!, "k")).toContain(shard);
  }
});

test("below feature level 6, cursors are those of the earlier versions, and they stay valid afterwards", () => {
  const [old, upgraded] = [new ScanCursors(LEVEL_5, 0), new ScanCursors(CURRENT, 0)];
  for (let shard = 0; shard < SHARDS_MAX; shard++) {
    const key = `k${shard}`;
    const cursor = old.cursorOf(stopAt(place(shard, key)));
    expect(cursor).toBe((BigInt(shard) << 43n) + (xxh64(utf8(key)) % 2n ** 43n));
    expect(shardsOf(upgraded, cursor, key)[0]).toBe(shard);
    expect(upgraded.positionOf(old.cursorOf(stopAt(place(shard, undefined))))).toEqual(
      place(shard, undefined),
    );
  }
});

test("the next key of a short cursor is never taken for the last key of a long one", () => {
  const cursors = new ScanCursors(CURRENT, 0);
  for (let i = 0; i < 2000; i++) {
    const key = `k${i}`;
    expect(shardsOf(cursors, cursors.cursorOf(stopAt(place(0, key))), key)).toEqual([0]);
  }
});
