import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import { createList, openList, pushElement } from "../../data/list.ts";
import type { Transaction } from "../../data/transaction.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { Overlay } from "./overlay.ts";
import { UNRESTRICTED } from "./write-policy.ts";
import { WriteTransaction } from "./write-transaction.ts";

const SHARD = shardId(1);
const KEY = utf8("k");
const OTHER = utf8("other");
const ALL_KEYS = {
  start: new Uint8Array(0),
  end: undefined,
  limit: 100,
  keysOnly: true,
  withTypes: true,
} as const;
/** A root with such an element is saved as edits, which need the root before them. */
const LONG = ".".repeat(200);

function push(transaction: Transaction, key: Uint8Array, ...elements: string[]): void {
  const list = openList(transaction, key) ?? createList(transaction, key);
  for (const element of elements) pushElement(list, "right", utf8(element));
  list.save("rpush");
}

function elementsOf(transaction: Transaction, key: Uint8Array): string[] {
  const { tree } = openList(transaction, key)!;
  return Array.from({ length: tree.size }, (_, rank) => fromUtf8(tree.valueAt(rank)));
}

/** The list `KEY` has the applied element `LONG`, and the element "a", which is only in its draft. */
function withPendingDraft(cacheBytes?: number) {
  const leader = laggingLeader(workMeter(), cacheBytes);
  /** Runs a transaction that must succeed, and returns its result. */
  const read = <Result>(work: (transaction: Transaction) => Result): Result => {
    let result: Result | undefined;
    const response = leader.run((transaction) => {
      result = work(transaction);
    });
    expect(response).toMatchObject({ kind: "value" });
    return result!;
  };
  read((transaction) => push(transaction, KEY, LONG));
  leader.apply();
  read((transaction) => push(transaction, KEY, "a"));
  // This read makes the index pass over the draft's mutation.
  read((transaction) => transaction.get(OTHER));
  return { ...leader, read };
}

test("a pending draft gives the entry that applying its writes will store", () => {
  const { read, apply, machine, clock } = withPendingDraft();
  read((transaction) => transaction.setDeadline(KEY, clock.nowMs + 5, "expire"));
  const pending = read((transaction) => transaction.get(KEY));
  apply();
  const { value, expiresAt, revision } = machine.data.get(SHARD, undefined, KEY)!;
  const { length } = value;
  expect(pending).toEqual({ value: new Uint8Array(value), length, expiresAt, revision, isCollection: true });
});

test("the pending writes of an evicted draft stay visible", () => {
  const { read } = withPendingDraft(16 * 1024);
  read((transaction) => {
    for (let i = 0; i < 100; i++) push(transaction, utf8(`list ${i}`), LONG);
  });
  expect(read((transaction) => transaction.findDraft!(KEY))).toBeUndefined();
  expect(read((transaction) => elementsOf(transaction, KEY))).toEqual([LONG, "a"]);
});

test("the pending edit of an evicted page stays visible while its draft is kept", () => {
  const { read, apply, executor } = withPendingDraft(16 * 1024);
  const elementAt = (rank: number) =>
    read((transaction) => fromUtf8(openList(transaction, KEY)!.tree.valueAt(rank)));
  read((transaction) => push(transaction, KEY, ...Array<string>(200).fill(LONG)));
  apply();
  // A new draft knows that all its pages are applied.
  executor.reset(0);
  const draft = read((transaction) => {
    const list = openList(transaction, KEY)!;
    list.tree.setValueAt(0, utf8("new"));
    list.save("lset");
    return transaction.findDraft!(KEY);
  });
  for (let rank = 20; rank < 200; rank += 10) elementAt(rank);
  expect(read((transaction) => transaction.findDraft!(KEY))).toBe(draft);
  expect(elementAt(0)).toBe("new");
});

test("a draft that is evicted while a command uses it is kept again when the command saves", () => {
  const { read } = withPendingDraft(16 * 1024);
  read((transaction) => {
    const list = openList(transaction, KEY)!;
    for (let i = 0; i < 100; i++) push(transaction, utf8(`list ${i}`), LONG);
    expect(transaction.findDraft!(KEY)).toBeUndefined();
    pushElement(list, "right", utf8("b"));
    list.save("rpush");
  });
  expect(read((transaction) => transaction.findDraft!(KEY))).toBeDefined();
  expect(read((transaction) => elementsOf(transaction, KEY))).toEqual([LONG, "a", "b"]);
});

test("a rollback keeps the earlier pending writes of a draft, and the drafts of other keys", () => {
  const { read } = withPendingDraft();
  read((transaction) => push(transaction, OTHER, "x"));
  read((transaction) => {
    push(transaction, KEY, "b");
    transaction.rollBack();
  });
  expect(read((transaction) => transaction.findDraft!(OTHER))).toBeDefined();
  expect(read((transaction) => elementsOf(transaction, KEY))).toEqual([LONG, "a"]);
});

test("the rollback of a deletion brings back the pending writes of the draft", () => {
  const { read } = withPendingDraft();
  read((transaction) => {
    transaction.delete(KEY, "del");
    transaction.get(KEY);
    transaction.rollBack();
  });
  expect(read((transaction) => elementsOf(transaction, KEY))).toEqual([LONG, "a"]);
});

test("a command that fails between its edits and its save leaves the earlier pending writes", () => {
  const { read } = withPendingDraft();
  read((transaction) => pushElement(openList(transaction, KEY)!, "right", utf8("b")));
  expect(read((transaction) => elementsOf(transaction, KEY))).toEqual([LONG, "a"]);
});

test("a write that is only in a draft breaks a watch", () => {
  const { read, apply, machine } = withPendingDraft();
  apply();
  const token = machine.data.watched(SHARD).watch(machine.data.engineKey(SHARD, undefined, KEY), true);
  const isUnchanged = () => read((transaction) => transaction.isUnchanged(KEY, token));
  expect(isUnchanged()).toBe(true);
  read((transaction) => push(transaction, KEY, "b"));
  expect(isUnchanged()).toBe(false);
});

test("a scan sees a deadline that is only in a draft", () => {
  const { read, clock } = withPendingDraft();
  const count = () => read((transaction) => transaction.scan(SHARD, ALL_KEYS).entries.length);
  expect(count()).toBe(1);
  read((transaction) => transaction.setDeadline(KEY, clock.nowMs + 5, "expire"));
  read((transaction) => transaction.get(OTHER));
  clock.nowMs += 5;
  expect(count()).toBe(0);
});

test("a scan does not repeat a draft's edits on the string that has replaced it", () => {
  const { read } = withPendingDraft();
  read((transaction) => transaction.put(KEY, utf8("text"), 0, "set"));
  read((transaction) => transaction.get(KEY));
  read((transaction) => transaction.scan(SHARD, ALL_KEYS));
  expect(read((transaction) => fromUtf8(transaction.get(KEY)!.value))).toBe("text");
});

test("a draft is charged as it grows, and frees its memory with its key", () => {
  const { read, buffer } = withPendingDraft();
  const { draftCache } = buffer;
  expect(draftCache.bytes).toBeLessThan(1500);
  read((transaction) => push(transaction, KEY, ...Array<string>(8).fill(LONG)));
  expect(draftCache.bytes).toBeGreaterThan(2500);
  read((transaction) => push(transaction, KEY, ...Array<string>(1000).fill(LONG)));
  expect(draftCache.bytes).toBeGreaterThan(200_000);
  read((transaction) => {
    const list = openList(transaction, KEY)!;
    list.tree.removeRange(1, list.tree.size);
    list.save("ltrim");
  });
  expect(draftCache.bytes).toBeLessThan(1500);
  read((transaction) => push(transaction, KEY, ...Array<string>(100).fill(LONG)));
  read((transaction) => transaction.delete(KEY, "del"));
  expect(draftCache.bytes).toBe(0);
});

test("groups share one bounded cache, and evict each other's pending drafts without loss", () => {
  const bytesMax = 32 * 1024;
  const first = withPendingDraft(bytesMax);
  const second = laggingLeader();
  const { draftCache } = first.buffer;
  Object.defineProperty(second.machine.data, "draftCache", { value: draftCache });
  const overlay = new Overlay(second.machine.data);
  const transaction = new WriteTransaction(second.machine.data, overlay, UNMETERED);
  transaction.begin(SHARD, undefined, 2, undefined, UNRESTRICTED);
  for (let i = 0; i < 200; i++) {
    push(transaction, i === 0 ? KEY : utf8(`${LONG}${i}`), LONG);
    push(transaction, KEY, `${i}`);
    expect(draftCache.bytes).toBeLessThanOrEqual(bytesMax);
  }
  expect(first.read((own) => own.findDraft!(KEY))).toBeUndefined();
  expect(first.read((own) => elementsOf(own, KEY))).toEqual([LONG, "a"]);
  expect(elementsOf(transaction, KEY)).toHaveLength(201);
});
