/** Reads of collections, which may borrow pages from the leader's drafts. */
import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import { Collection } from "../../data/collection.ts";
import { wrongType } from "../../data/errors.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Tree } from "../../data/tree/tree.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { ReadTransaction } from "./read-transaction.ts";

const KEY = utf8("k");
const TIME = { index: 0, logMs: 0, clockMs: 0, wallMs: 0, checksClockExpiry: false };
const FIELDS = Array.from({ length: 60 }, (_, i) => `field ${10 + i}`);
/** A leaf holds five such values. */
const padded = (text: string): string => text.padEnd(380);

/** A leader whose key `KEY` is a sorted tree of `FIELDS`, with the applied value "old". */
function leaderWithTree(cacheBytes?: number) {
  const leader = laggingLeader(workMeter(), cacheBytes);
  const edit = (transaction: Transaction, fields: readonly string[], value: string): Collection => {
    const collection =
      Collection.open(transaction, KEY, "hash") ?? Collection.create(transaction, KEY, "hash");
    for (const field of fields) collection.tree.set(utf8(field), utf8(padded(value)));
    return collection;
  };
  const write = (fields: readonly string[], value: string) =>
    leader.run((transaction) => edit(transaction, fields, value).save("hset"));
  const reader = new ReadTransaction(leader.machine.data, UNMETERED, leader.executor.drafts);
  const begin = (): void => reader.begin(shardId(1), undefined, TIME, undefined, 0);
  const open = (): Tree => {
    begin();
    return Collection.open(reader, KEY, "hash")!.tree;
  };
  write(FIELDS, "old");
  leader.apply();
  return { ...leader, edit, write, reader, begin, open };
}

const valueIn = (tree: Tree, field: string): string => fromUtf8(tree.get(utf8(field))!).trim();

test("lookups read no page from the engine while the draft has no pending write", () => {
  const { open, machine } = leaderWithTree();
  using getPage = spyOn(machine.data, "getPage");
  const tree = open();
  for (const [rank, field] of FIELDS.entries()) {
    expect(valueIn(tree, field)).toBe("old");
    expect(tree.rankOf(utf8(field))).toBe(rank);
    expect(fromUtf8(tree.keyAt(rank))).toBe(field);
  }
  expect(getPage).not.toHaveBeenCalled();
});

test("a read does not see the pending writes of a draft that another leader has overtaken", () => {
  const [deposed, successor] = [leaderWithTree(), leaderWithTree()];
  deposed.write(FIELDS, "never committed");
  successor.write(FIELDS, "new");
  // As with a snapshot, the data changes before the executor learns that its term has ended.
  using _applied = spyOn(deposed.executor, "applied").mockImplementation(() => {});
  deposed.log.splice(0, 1, ...successor.log);
  deposed.apply();
  expect(valueIn(deposed.open(), FIELDS[7]!)).toBe("new");
});

test("a read does not see the edits of a command that has failed", () => {
  const { run, edit, open } = leaderWithTree();
  run((transaction) => {
    edit(transaction, FIELDS, "unsaved");
    throw wrongType();
  });
  expect(valueIn(open(), FIELDS[7]!)).toBe("old");
});

test("a paused read keeps its view while writes edit the draft", () => {
  const { open, reader, begin, write, apply } = leaderWithTree();
  const tree = open();
  const cursor = tree.range(0, tree.size);
  const snapshot = reader.snapshot();
  for (const [i, field] of FIELDS.entries()) {
    write(FIELDS, `write ${i}`);
    if (i % 2 === 1) apply();
    begin();
    snapshot.resume(reader);
    cursor.next();
    expect([fromUtf8(cursor.value()).trim(), valueIn(tree, field)]).toEqual(["old", "old"]);
  }
  snapshot.release();
});

test.each([16 * 1024, undefined])(
  "with a cache of %p bytes, reads see exactly the applied writes",
  (bytes) => {
    const random = seededRandom(testSeed("reads of drafts"));
    const { write, apply, open, executor, log } = leaderWithTree(bytes);
    const applied = new Map(FIELDS.map((field) => [field, "old"]));
    const pending: (readonly [field: string, value: string])[] = [];
    for (let step = 0; step < 300; step++) {
      const field = FIELDS[random.below(FIELDS.length)]!;
      const choice = random.below(10);
      if (choice < 4) {
        write([field], `write ${step}`);
        pending.push([field, `write ${step}`]);
      } else if (choice < 9) apply(1);
      else {
        log.length = 0;
        pending.length = 0;
        executor.reset(0);
      }
      for (const [name, value] of pending.splice(0, pending.length - log.length)) applied.set(name, value);
      const tree = open();
      for (const name of [field, ...pending.map(([name]) => name)])
        expect(valueIn(tree, name)).toBe(applied.get(name)!);
    }
  },
);
