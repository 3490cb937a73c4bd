import { expect, spyOn, test } from "bun:test";
import { laggingLeader } from "../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../test/support/seed.ts";
import { workMeter } from "../../test/support/work-meters.ts";
import { fromUtf8, nameOfBytes, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { inBatches, lengthOf } from "./batches.ts";
import { Collection } from "./collection.ts";
import type { CollectionType } from "./collection-header.ts";
import { createHash, openHash } from "./hash.ts";
import { createList, openList, pushElements } from "./list.ts";
import { addMembers, createSet, openSet } from "./set.ts";
import { createSortedSet, openSortedSet } from "./sorted-set.ts";
import type { Transaction } from "./transaction.ts";
import { CpuLimitExceeded, UNMETERED } from "./work-meter.ts";

/** A name, and a number from which a value or a score follows. */
type Pair = readonly [name: Uint8Array, number: number];
/** Saves its change, and returns the number of elements that it has added or removed. */
type Write = (transaction: Transaction, key: Uint8Array, pairs: readonly Pair[], removes: boolean) => number;

const namesOf = (pairs: readonly Pair[]): Uint8Array[] => pairs.map(([name]) => name);

const WRITES = {
  list: (transaction, key, pairs, isLeft) => {
    const list = openList(transaction, key) ?? createList(transaction, key);
    pushElements(list, isLeft ? "left" : "right", namesOf(pairs).values());
    list.save("rpush");
    return pairs.length;
  },
  set: (transaction, key, pairs, removes) => {
    const set = openSet(transaction, key) ?? createSet(transaction, key);
    const count = removes ? set.deleteAll(namesOf(pairs)) : addMembers(set, namesOf(pairs));
    set.collection.save("sadd");
    return count;
  },
  hash: (transaction, key, pairs, removes) => {
    const hash = openHash(transaction, key) ?? createHash(transaction, key);
    const items = pairs.map(([name, number]) => ({
      key: name,
      value: utf8(`${number}`.padEnd(number ? 1 : 600)),
    }));
    const count = removes ? hash.deleteAll(namesOf(pairs)) : hash.setAll(items);
    hash.save("hset");
    return count;
  },
  zset: (transaction, key, pairs, removes) => {
    const set = openSortedSet(transaction, key) ?? createSortedSet(transaction, key);
    const entries = pairs.map(([member, number]) => ({ member, score: number - 9 }));
    const count = removes
      ? set.deleteAll(namesOf(pairs))
      : set.addAll(entries, (given, before) => (given === 0 ? undefined : given + (before ?? 0)));
    set.collection.save("zadd");
    return count;
  },
} satisfies Record<string, Write>;

function contentOf(transaction: Transaction, key: Uint8Array, type: CollectionType): string[] {
  const collection = Collection.open(transaction, key, type);
  if (collection === undefined) return [];
  const content = [nameOfBytes(collection.state)];
  for (const cursor = collection.tree.range(0, collection.tree.size); cursor.next(); )
    content.push(nameOfBytes(cursor.key()), nameOfBytes(cursor.value()));
  return content;
}

test.each(["list", "set", "hash", "zset"] as const)(
  "a bulk write to a %s equals its single writes, and leaves nothing if it fails or is rolled back",
  (type) => {
    const random = seededRandom(testSeed("batches.test.ts"));
    const work = workMeter();
    const { run, apply } = laggingLeader(work, 40_000);
    const [bulk, single] = [utf8("bulk"), utf8("single")];
    const write: Write = WRITES[type];
    for (let round = 0; round < 48; round++) {
      const removes = random.below(4) === 0;
      const textShare = [0, 0, 1, 100][random.below(4)]!;
      const pairs = Array.from({ length: 1 + random.below([8, 8, 300, 900][random.below(4)]!) }, (): Pair => {
        const number = random.below(1200) - 100;
        const prefix = random.below(100) < textShare ? "m".repeat(number % 40 === 0 ? 300 : 1) : "";
        return [utf8(prefix + number), random.below(20)];
      });
      let chargesLeft = 1 + random.below(2 * pairs.length);
      const failure = spyOn(work, "chargeBytes").mockImplementation(() => {
        if (--chargesLeft === 0) throw new CpuLimitExceeded("command", 900);
      });
      run((transaction) => {
        transaction.savepoint();
        write(transaction, bulk, pairs.toReversed(), removes);
        transaction.rollBack();
      });
      failure.mockRestore();
      const response = run((transaction) => {
        if (round % 4 === 0) for (const key of [bulk, single]) transaction.delete(key, "del");
        const count = pairs.reduce((sum, pair) => sum + write(transaction, single, [pair], removes), 0);
        expect(write(transaction, bulk, pairs, removes)).toBe(count);
        expect(contentOf(transaction, bulk, type)).toEqual(contentOf(transaction, single, type));
      });
      expect(response).toMatchObject({ kind: "value" });
      if (random.below(2) === 0) apply();
    }
  },
);

test("batches are limited in their elements and bytes, and skipped elements are metered", () => {
  let charges = 0;
  const work = { ...UNMETERED, chargeBytes: () => charges++ };
  const lengths = (elements: Iterable<Uint8Array | undefined>): number[] =>
    Array.from(inBatches(elements, lengthOf, work), ({ length }) => length);
  expect(lengths([undefined, utf8("a"), undefined].values())).toEqual([1]);
  expect(charges).toBe(3);
  expect(
    lengths(
      Array(5)
        .fill(new Uint8Array(4 * 1024 * 1024))
        .values(),
    ),
  ).toEqual([2, 2, 1]);
  expect(lengths(Array(140_000).fill(utf8("a")))).toEqual([131_072, 8928]);
});

test("a range of a sorted set is removed in several batches if its members are long", () => {
  const { run } = laggingLeader();
  const key = utf8("k");
  const member = (rank: number): Uint8Array => utf8(`${rank}`.padEnd(3 * 1024 * 1024));
  for (let score = 0; score < 6; score++)
    run((transaction) => WRITES.zset(transaction, key, [[member(score), 10 + score]], false));
  let left: string[] = [];
  run((transaction) => {
    const set = openSortedSet(transaction, key)!;
    set.removeRange({ from: 1, to: 5 });
    left = [...set.entries()].map(({ member }) => `${fromUtf8(member).trim()}: ${set.scoreOf(member)}`);
  });
  expect(left).toEqual(["0: 1", "5: 6"]);
});
