import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { hashOfKey, ScanCursors } from "./scan-cursors.ts";

const place = (shard: number, key: string | undefined) => ({
  shard,
  after: key === undefined ? undefined : utf8(key),
});

test("a cursor gives its position, as often as it is asked", () => {
  const cursors = new ScanCursors(4);
  const places = [place(0, "k"), place(1023, "k"), place(7, undefined)];
  const given = places.map((each) => cursors.cursorOf(each));
  expect(new Set(given).size).toBe(3);
  for (const _ of [1, 2]) expect(given.map((cursor) => cursors.positionOf(cursor))).toEqual(places);
  expect(cursors.cursorOf(place(0, undefined))).toBe(0n);
  expect(given.every((cursor) => cursor > 0n && cursor <= Number.MAX_SAFE_INTEGER)).toBe(true);
});

test("a cursor of the first release keeps its position", () => {
  const cursors = new ScanCursors(4);
  const old = (shard: bigint, hash: bigint) => (shard << 53n) + hash;
  const key = utf8("k");
  const hash = xxh64(key) & ((1n << 53n) - 1n);
  expect(cursors.positionOf(old(7n, hash))).toEqual({ shard: 7, hash: hashOfKey(key) });
  expect(cursors.positionOf(old(7n, 0n))).toEqual(place(7, undefined));
});

test("a cursor out of range has no position", () => {
  const cursors = new ScanCursors(4);
  expect(cursors.positionOf(-1n)).toBeUndefined();
  expect(cursors.positionOf(1n << 63n)).toBeUndefined();
});

test("the cursor of a forgotten or unknown key gives its shard and hash", () => {
  const few = new ScanCursors(2);
  const [a, b, c] = ["a", "b", "c"].map((key) => few.cursorOf(place(3, key)));
  expect(few.positionOf(a!)).toEqual({ shard: 3, hash: hashOfKey(utf8("a")) });
  expect(few.positionOf(b!)).toEqual(place(3, "b"));
  expect(few.positionOf(c!)).toEqual(place(3, "c"));
  expect(new ScanCursors(2).positionOf(c!)).toEqual({ shard: 3, hash: hashOfKey(utf8("c")) });

  const small = new ScanCursors(100, 10);
  const first = small.cursorOf({ shard: 0, after: new Uint8Array(6) });
  const second = small.cursorOf({ shard: 1, after: new Uint8Array(6) });
  expect(small.positionOf(first)).toHaveProperty("hash");
  expect(small.positionOf(second)).toEqual({ shard: 1, after: new Uint8Array(6) });
});

test("a position that is stored again becomes the newest", () => {
  const cursors = new ScanCursors(2);
  const a = cursors.cursorOf(place(0, "a"));
  const b = cursors.cursorOf(place(0, "b"));
  expect(cursors.cursorOf(place(0, "a"))).toBe(a);
  cursors.cursorOf(place(0, "c"));
  expect(cursors.positionOf(a)).toEqual(place(0, "a"));
  expect(cursors.positionOf(b)).toHaveProperty("hash");
});

test("the key of a position is copied", () => {
  const cursors = new ScanCursors(2);
  const key = utf8("abc");
  const cursor = cursors.cursorOf({ shard: 0, after: key });
  key.fill(0);
  expect(cursors.positionOf(cursor)).toEqual(place(0, "abc"));
});
