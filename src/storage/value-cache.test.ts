import { expect, test } from "bun:test";
import { testSeed } from "../../test/support/seed.ts";
import { seededRandom } from "../lib/prng.ts";
import { Entry } from "./entry.ts";
import { bloomHash } from "./table/bloom.ts";
import { ValueCache } from "./value-cache.ts";

const MIB = 1024 * 1024;

function key(number: number, length = 16): Uint8Array {
  return new TextEncoder().encode(String(number).padStart(length, "k"));
}

/**
 * Reads a key as the tables' owner does: from the cache, or else from `value`. Returns whether it was in the
 * cache.
 */
function read(cache: ValueCache, bytes: Uint8Array, value: Uint8Array, now = 0, expiresAt = 0): boolean {
  const hash = bloomHash(bytes);
  const cached = cache.get(bytes, hash, now, new Entry());
  if (cached !== undefined) {
    expect(Buffer.compare(cached, value)).toBe(0);
    return true;
  }
  cache.found(
    bytes,
    hash,
    Object.assign(new Entry(), { valueBytes: value, valueEnd: value.length, expiresAt }),
  );
  return false;
}

test("a value is cached when its key is read for the second time, until clear", () => {
  const cache = new ValueCache(MIB);
  const value = new Uint8Array([1, 2, 3]);
  expect([1, 2, 3, 4].map(() => read(cache, key(1), value))).toEqual([false, false, true, true]);
  cache.clear();
  expect([1, 2].map(() => read(cache, key(1), new Uint8Array([4])))).toEqual([false, true]);
});

test("a value is gone when it expires", () => {
  const cache = new ValueCache(MIB);
  const value = new Uint8Array(3);
  for (let i = 0; i < 2; i++) read(cache, key(1), value, 0, 1000);
  expect(read(cache, key(1), value, 999, 1000)).toBe(true);
  expect(read(cache, key(1), value, 1000, 1000)).toBe(false);
});

test("a small limit caches nothing", () => {
  const cache = new ValueCache(100_000);
  for (let i = 0; i < 10; i++) expect(read(cache, key(1), new Uint8Array(3))).toBe(false);
});

test("random reads find the right values, and the ring grows for them up to its limit", () => {
  const random = seededRandom(testSeed("value-cache"));
  let bytes = 0;
  const cache = new ValueCache(2 * MIB, {
    taken: (taken) => {
      bytes = taken;
    },
    unused: () => 0,
  });
  // 13 MB of values, of which a twentieth is read nine times out of ten. Some values are too long for the
  // cache.
  const values = Array.from({ length: 20_000 }, (_, i) => {
    const length = random.below(100) === 0 ? 5000 : random.below(1200);
    return new Uint8Array(length).fill(i);
  });
  let hits = 0;
  let version = 0;
  for (let i = 0; i < 200_000; i++) {
    if (i % 60_000 === 59_999) {
      cache.clear();
      version++;
    }
    const number = random.below(random.below(10) > 0 ? 1000 : 20_000);
    const value = values[(number + version) % values.length]!;
    if (read(cache, key(number, 1 + (number % 40)), value)) hits++;
  }
  expect(hits).toBeGreaterThan(120_000);
  expect(bytes).toBeGreaterThan(2 * MIB);
  expect(bytes).toBeLessThan(2.5 * MIB);
});

test("the ring takes twice its share while the blocks leave room, and gives it back when they need it", () => {
  let bytes = 0;
  let unused = 100 * MIB;
  const cache = new ValueCache(MIB, {
    taken: (taken) => {
      bytes = taken;
    },
    unused: () => unused,
  });
  const random = seededRandom(testSeed("value-cache"));
  // Of 8 MB of values, a quarter of the reads finds one that was read lately.
  const readMany = (): void => {
    for (let i = 0; i < 100_000; i++) read(cache, key(random.below(8000)), new Uint8Array(1000));
  };
  readMany();
  expect(Math.floor(bytes / MIB)).toBe(2);
  unused = 0;
  readMany();
  expect(Math.floor(bytes / MIB)).toBe(1);
});
