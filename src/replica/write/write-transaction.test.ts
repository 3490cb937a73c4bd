import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import { createHash, type Hash, openHash } from "../../data/hash.ts";
import { copyKey, renameKey } from "../../data/keys.ts";
import { createList, openList, popElement, pushElement } from "../../data/list.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";

type Model = Map<string, { readonly value: string | readonly string[]; readonly deadline: number }>;

const NAMES = [..."abcd"];
const KEY = utf8("k");
const ALL_KEYS = {
  start: new Uint8Array(0),
  end: undefined,
  limit: 100,
  keysOnly: true,
  withTypes: true,
} as const;

function mutate(random: Random, transaction: Transaction, model: Model): void {
  const [name, other] = [NAMES[random.below(4)]!, NAMES[random.below(4)]!];
  const key = utf8(name);
  const old = model.get(name);
  const deadline = random.below(2) * (transaction.nowMs + 1 + random.below(40));
  const choice = random.below(40);
  if (choice < 26 && typeof old?.value !== "string") {
    const list = openList(transaction, key) ?? createList(transaction, key);
    const elements = [...(old?.value ?? [])];
    for (let count = 1 + random.below(random.below(8) === 0 ? 200 : 3); count > 0; count--) {
      if (choice < 16 && elements.length < 400) {
        elements.push(String(random.below(1000)).padEnd([3, 200, 600][random.below(3)]!));
        pushElement(list, "right", utf8(elements.at(-1)!));
      } else if (elements.length > 0) expect(fromUtf8(popElement(list, "left"))).toBe(elements.shift()!);
    }
    // A command may fail between its edits and `save`.
    if (random.below(10) === 0) return;
    list.save("lset");
    if (elements.length === 0) model.delete(name);
    else model.set(name, { value: elements, deadline: old?.deadline ?? 0 });
  } else if (choice < 28) {
    transaction.delete(key, "del");
    model.delete(name);
  } else if (choice < 30) {
    transaction.put(key, key, deadline, "set");
    model.set(name, { value: name, deadline });
  } else if (choice < 33 && old !== undefined) {
    transaction.setDeadline(key, deadline, "expire");
    model.set(name, { ...old, deadline });
  } else if (choice < 39 && old !== undefined && name !== other) {
    (choice < 37 ? copyKey : renameKey)(transaction, key, utf8(other));
    model.set(other, old);
    if (choice >= 37) model.delete(name);
  } else if (random.below(20) === 0) {
    transaction.clear(shardId(1));
    model.clear();
  }
}

function contentOf(transaction: Transaction, name: string): unknown {
  const entry = transaction.get(utf8(name));
  if (!entry?.isCollection) return entry && { value: fromUtf8(entry.value), deadline: entry.expiresAt };
  const deadline = entry.expiresAt;
  const { tree } = openList(transaction, utf8(name))!;
  const value: string[] = [];
  for (const cursor = tree.range(0, tree.size); cursor.next(); ) value.push(fromUtf8(cursor.value()));
  return { value, deadline };
}

function storedKeys({ buffer }: ReturnType<typeof laggingLeader>): number {
  buffer.commit();
  let count = 0;
  for (const rows = buffer.reader().iterate({}); rows.next(); ) count++;
  return count;
}

test.each([1, 8, 4096])(
  "with caches of %d pages, collections match a model while apply lags, and leave no page or index row behind",
  (pages) => {
    const random = seededRandom(testSeed("write-transaction.test.ts"));
    const leader = laggingLeader(workMeter(), 2 * pages * 3500);
    const { run, apply, expire, clock, log } = leader;
    let model: Model = new Map();
    for (let step = 0; step < 2000; step++) {
      clock.nowMs += random.below(2);
      model = new Map([...model].filter(([, { deadline }]) => deadline === 0 || deadline > clock.nowMs));
      const response = run((transaction) => {
        const changed = new Map(model);
        for (let writes = 1 + random.below(3); writes > 0; writes--) mutate(random, transaction, changed);
        if (random.below(6) === 0) transaction.rollBack();
        else model = changed;
        const name = NAMES[random.below(4)]!;
        expect(contentOf(transaction, name)).toEqual(model.get(name));
        if (random.below(10) > 0) return;
        const { entries } = transaction.scan(shardId(1), ALL_KEYS);
        expect(entries.map(({ key }) => fromUtf8(key))).toEqual([...model.keys()].sort());
      });
      expect(response).toMatchObject({ kind: "value" });
      if (random.below(10) === 0) expire();
      if (random.below(3) === 0) apply(random.below(log.length + 1));
    }
    run((transaction) => {
      for (const name of NAMES) transaction.setDeadline(utf8(name), clock.nowMs + 1, "expire");
    });
    apply();
    clock.nowMs++;
    expire();
    apply();
    expect(storedKeys(leader)).toBe(0);
  },
);

/** Changes the first `length` elements of the list, every fifth of them at a time. */
function editList(transaction: Transaction, length: number): void {
  for (let i = 0; i < 5 * length; i += 5) {
    const list = openList(transaction, KEY)!;
    list.tree.setValueAt((i % length) + Math.floor(i / length), KEY);
    list.save("lset");
  }
}

test("the deletion of a long collection leaves no page", () => {
  const leader = laggingLeader(workMeter(), 200 * 3500);
  leader.run((transaction) => {
    const list = createList(transaction, KEY);
    for (let i = 0; i < 1000; i++) pushElement(list, "right", new Uint8Array(400));
    list.save("rpush");
  });
  leader.run((transaction) => editList(transaction, 1000));
  leader.run((transaction) => transaction.delete(KEY, "del"));
  leader.apply();
  expect(storedKeys(leader)).toBe(0);
});

test("a step of a restore makes the leader forget its drafts", () => {
  const { run } = laggingLeader();
  const kept: boolean[] = [];
  const look = () => run((transaction) => kept.push(transaction.findDraft!(KEY) !== undefined));
  run((transaction) => {
    const list = createList(transaction, KEY);
    pushElement(list, "right", KEY);
    list.save("rpush");
  });
  look();
  run(() => {}, { kind: "restoreData", step: "check" } as never);
  look();
  expect(kept).toEqual([true, false]);
});

test("a transaction may edit one page any number of times, but only so many pages", () => {
  const { run } = laggingLeader();
  const editPages = (pages: number) =>
    run((transaction) => {
      for (let i = 0; i < 70_000; i++) transaction.editPage(shardId(1), 1, i % pages, []);
    });
  expect(editPages(10)).toMatchObject({ kind: "value" });
  expect(editPages(70_000)).toMatchObject({ error: "TOO_LARGE" });
});

test("each expiry is reported once, also if a write replaces the key first", () => {
  const { run, apply, expire, clock, events } = laggingLeader();
  run((transaction) => {
    for (const name of NAMES) transaction.put(utf8(name), KEY, clock.nowMs + 5, "");
  });
  apply();
  run((transaction) => transaction.setDeadline(utf8("a"), 0, "persist"));
  clock.nowMs += 5;
  run((transaction) => transaction.put(utf8("b"), KEY, 0, "set"));
  expire();
  expire();
  apply();
  expect(events).toEqual(["persist", "expired", "set", "expired", "expired"]);
});

test("many keys with one deadline are deleted in several entries", () => {
  const leader = laggingLeader();
  const { run, apply, expire, clock, executor } = leader;
  run((transaction) => {
    for (let i = 0; i < 2500; i++) transaction.put(utf8(`k${i}`), KEY, clock.nowMs + 1, "set");
  });
  apply();
  clock.nowMs++;
  let entries = 0;
  for (; executor.nextDeadline <= clock.nowMs; entries++) expire();
  apply();
  expect([entries, storedKeys(leader), executor.nextDeadline]).toEqual([3, 0, Number.POSITIVE_INFINITY]);
});

test("a transaction that overwrites a key until it is compacted replaces the right index row", () => {
  const leader = laggingLeader();
  const { run, apply, clock } = leader;
  run((transaction) => transaction.put(KEY, KEY, clock.nowMs + 10, "set"));
  run((transaction) => {
    for (let i = 1; i <= 5; i++) transaction.put(KEY, new Uint8Array(4_000_000), clock.nowMs + 10 + i, "set");
    transaction.delete(KEY, "del");
  });
  apply();
  expect(storedKeys(leader)).toBe(0);
});

test("a value without a revision enters the expiry index with its first edit", () => {
  const leader = laggingLeader();
  const { run, apply, expire, clock, events, machine, buffer } = leader;
  buffer.put(machine.data.engineKey(shardId(1), undefined, KEY), KEY, clock.nowMs + 5);
  run((transaction) => transaction.splice(KEY, 1, 0, KEY, "append"));
  apply();
  clock.nowMs += 5;
  expire();
  apply();
  expect([events, storedKeys(leader)]).toEqual([["append", "expired"], 0]);
});

test("the node sends heartbeats during a long change of a collection", () => {
  let heartbeats = 0;
  const { run } = laggingLeader(workMeter({ nowMs: () => heartbeats }, () => heartbeats++));
  run((transaction) => {
    const list = createList(transaction, KEY);
    for (let i = 0; i < 10_000; i++) pushElement(list, "right", KEY);
  });
  expect(heartbeats).toBeGreaterThan(10);
});

test("removals from many pages are logged as edits, not as whole pages", () => {
  const { run, apply, log } = laggingLeader();
  const fields = Array.from({ length: 5000 }, (_, i) => utf8(`field ${i}`));
  const change = (edit: (hash: Hash) => void) =>
    run((transaction) => {
      const hash = openHash(transaction, KEY) ?? createHash(transaction, KEY);
      edit(hash);
      hash.save("hset");
    });
  change((hash) => fields.map((field) => hash.set(field, KEY)));
  apply();
  change((hash) => fields.slice(0, 1000).map((field) => hash.delete(field)));
  expect(log[0]!.length).toBeLessThan(12 * 1000);
});
