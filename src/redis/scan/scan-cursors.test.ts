import { expect, test } from "bun:test";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { type HashedPosition, isKeyOf, ScanCursors, type ScanPosition } from "./scan-cursors.ts";

/** The shard in which a node that does not remember the cursor would accept the key. */
function shardOf(cursors: ScanCursors, cursor: bigint, key: string): number | undefined {
  const position = cursors.positionOf(cursor) as HashedPosition;
  return isKeyOf(position, utf8(key)) ? position.shard : undefined;
}

const place = (shard: number, key: string | undefined) => ({
  shard,
  start: key === undefined ? undefined : utf8(key),
});

const stopAt = ({ shard, start }: ScanPosition) => (start === undefined ? { shard } : { shard, next: start });

test("a cursor gives its position, as often as it is asked", () => {
  const cursors = new ScanCursors(4);
  const places = [place(0, "k"), place(1023, "k"), place(7, undefined)];
  const given = places.map((each) => cursors.cursorOf(stopAt(each)));
  expect(new Set(given).size).toBe(3);
  for (const _ of [1, 2]) expect(given.map((cursor) => cursors.positionOf(cursor))).toEqual(places);
  expect(cursors.cursorOf(stopAt(place(0, undefined)))).toBe(0n);
  expect(given.every((cursor) => cursor > 0n && cursor <= Number.MAX_SAFE_INTEGER)).toBe(true);
});

test("a cursor out of range has no position", () => {
  const cursors = new ScanCursors(4);
  expect(cursors.positionOf(-1n)).toBeUndefined();
  expect(cursors.positionOf(1n << 46n)).toBeUndefined();
});

test("the cursor of a forgotten or unknown key gives its shard and hash", () => {
  const few = new ScanCursors(2);
  const [a, b, c] = ["a", "b", "c"].map((key) => few.cursorOf(stopAt(place(3, key))));
  expect(shardOf(few, a!, "a")).toBe(3);
  expect(shardOf(few, a!, "b")).toBeUndefined();
  expect(few.positionOf(b!)).toEqual(place(3, "b"));
  expect(few.positionOf(c!)).toEqual(place(3, "c"));
  expect(shardOf(new ScanCursors(2), c!, "c")).toBe(3);

  const small = new ScanCursors(100, 10);
  const first = small.cursorOf(stopAt({ shard: 0, start: new Uint8Array(6) }));
  const second = small.cursorOf(stopAt({ shard: 1, start: new Uint8Array(6) }));
  expect(small.positionOf(first)).toHaveProperty("hash");
  expect(small.positionOf(second)).toEqual({ shard: 1, start: new Uint8Array(6) });
});

test("a position that is stored again becomes the newest", () => {
  const cursors = new ScanCursors(2);
  const a = cursors.cursorOf(stopAt(place(0, "a")));
  const b = cursors.cursorOf(stopAt(place(0, "b")));
  expect(cursors.cursorOf(stopAt(place(0, "a")))).toBe(a);
  cursors.cursorOf(stopAt(place(0, "c")));
  expect(cursors.positionOf(a)).toEqual(place(0, "a"));
  expect(cursors.positionOf(b)).toHaveProperty("hash");
});

test("the key of a position is copied", () => {
  const cursors = new ScanCursors(2);
  const key = utf8("abc");
  const cursor = cursors.cursorOf(stopAt({ shard: 0, start: key }));
  key.fill(0);
  expect(cursors.positionOf(cursor)).toEqual(place(0, "abc"));
});

test("every cursor has at most 14 digits, and the same bits in every release", () => {
  const cursors = new ScanCursors(0);
  for (let shard = 0; shard < SHARDS_MAX; shard++) {
    const [start, inside] = [undefined, "k"].map((key) => cursors.cursorOf(stopAt(place(shard, key))));
    expect(inside).toBeLessThan(10n ** 14n);
    expect(inside).toBe((BigInt(shard % 8) << 43n) + (BigInt(shard >> 3) << 36n) + (xxh64(utf8("k")) >> 28n));
    expect(cursors.positionOf(start!)).toEqual(place(shard, undefined));
    expect(shardOf(cursors, inside!, "k")).toBe(shard);
  }
});
