import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import { createHash, type Hash, openHash } from "../../data/hash.ts";
import { copyKey, renameKey } from "../../data/keys.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { ReadTransaction } from "../read/read-transaction.ts";

type Leader = ReturnType<typeof laggingLeader>;
type Fields = Map<string, readonly [value: string, deadline: number]>;
type Model = Map<string, { fields: Fields; deadline: number }>;

const NAMES = [..."abc"];
const KEY = utf8("k");
const ALL_KEYS = {
  start: new Uint8Array(0),
  end: undefined,
  limit: 100,
  keysOnly: true,
  withTypes: true,
} as const;

function expireModel(model: Model, nowMs: number): void {
  for (const [name, { fields, deadline }] of model) {
    for (const [field, [, at]] of fields) if (at !== 0 && at <= nowMs) fields.delete(field);
    if (fields.size === 0 || (deadline !== 0 && deadline <= nowMs)) model.delete(name);
  }
}

function mutate(random: Random, transaction: Transaction, model: Model): void {
  const [name, other] = [NAMES[random.below(3)]!, NAMES[random.below(3)]!];
  const key = utf8(name);
  const old = model.get(name);
  const deadline = () => (random.below(8) === 0 ? 0 : transaction.nowMs + 1 + random.below(60));
  const choice = random.below(40);
  if (choice < 34) {
    const hash = openHash(transaction, key) ?? createHash(transaction, key);
    const fields: Fields = new Map(old?.fields);
    const range = name === "a" ? 4 : 900;
    for (let count = 1 + random.below(random.below(8) === 0 ? range : 3); count > 0; count--) {
      const number = random.below(range);
      const field = String(number).padEnd(number % 50 === 3 ? 300 : 1);
      const before = fields.get(field);
      if (choice < 6) {
        expect(hash.delete(utf8(field))).toBe(fields.delete(field));
        continue;
      }
      const value = String(random.below(1000)).padEnd(random.below(20) === 0 ? 600 : 1);
      const keeps = random.below(2) === 0;
      expect(hash.set(utf8(field), utf8(value), keeps)).toBe(before === undefined);
      const at = choice < 8 ? (keeps ? (before?.[1] ?? 0) : 0) : deadline();
      if (choice >= 8) hash.setDeadline(utf8(field), at);
      fields.set(field, [value, at]);
    }
    hash.save("hset");
    if (fields.size === 0) model.delete(name);
    else model.set(name, { fields, deadline: old?.deadline ?? 0 });
  } else if (old === undefined) expect(transaction.get(key)).toBeUndefined();
  else if (choice < 37) {
    old.deadline = deadline();
    transaction.setDeadline(key, old.deadline, "expire");
  } else if (name !== other) {
    (choice === 37 ? copyKey : renameKey)(transaction, key, utf8(other));
    model.set(other, { fields: new Map(old.fields), deadline: old.deadline });
    if (choice !== 37) model.delete(name);
  }
}

/** The names of the fields, once for each way to list them. */
function listings(hash: Hash): string[][] {
  const [filtered, scanned]: [string[], string[]] = [[], []];
  const isLive = hash.liveFilter();
  for (const item = hash.range(); item.next(); )
    if (isLive(item)) filtered.push(fromUtf8(hash.fieldOf(item)));
  let cursor = 0;
  do {
    const step = hash.scan(cursor, 70);
    for (const { from, to } of step.ranges)
      for (const item = hash.range(from, to); item.next(); ) scanned.push(fromUtf8(hash.fieldOf(item)));
    cursor = step.cursor;
  } while (cursor !== 0);
  const steps = hash.liveRanks();
  let step = steps.next();
  while (!step.done) step = steps.next();
  const rankOf = step.value;
  const ranked = Array.from({ length: hash.size }, (_, index) => fromUtf8(hash.fieldAt(rankOf(index))));
  return [filtered, scanned, ranked].map((names) => names.sort());
}

function contents(transaction: Transaction) {
  const keys = transaction.scan(shardId(1), ALL_KEYS).entries.map(({ key }) => fromUtf8(key));
  const hashes = NAMES.map((name) => {
    const hash = openHash(transaction, utf8(name));
    if (hash === undefined) return undefined;
    const entries = [...hash.entries()].map(([field, value, at]) => [fromUtf8(field), fromUtf8(value), at]);
    const probes = ["0", "1", "2"]
      .map((field) => hash.get(utf8(field)))
      .map((value) => value && fromUtf8(value));
    return { entries: entries.sort(), listings: listings(hash), probes };
  });
  return JSON.stringify({ keys, hashes });
}

function expected(model: Model) {
  const hashes = NAMES.map((name) => {
    const fields = model.get(name)?.fields;
    if (fields === undefined) return undefined;
    const entries = [...fields].map(([field, [value, at]]) => [field, value, at]);
    const probes = ["0", "1", "2"].map((field) => fields.get(field)?.[0]);
    return { entries: entries.sort(), listings: Array(3).fill([...fields.keys()].sort()), probes };
  });
  return JSON.stringify({ keys: [...model.keys()].sort(), hashes });
}

function reader({ machine }: Leader, logMs: number, clockMs = logMs): ReadTransaction {
  const transaction = new ReadTransaction(machine.data, workMeter());
  const time = { index: 0, logMs, clockMs, wallMs: clockMs, checksClockExpiry: true };
  transaction.begin(shardId(1), undefined, time, undefined, Number.POSITIVE_INFINITY);
  return transaction;
}

function storedKeys({ buffer }: Leader): number {
  buffer.commit();
  let count = 0;
  for (const rows = buffer.reader().iterate({}); rows.next(); ) count++;
  return count;
}

/** Returns the number of log entries that it took. */
function expireAll({ executor, expire, apply, clock }: Leader): number {
  let entries = 0;
  for (apply(); executor.nextDeadline <= clock.nowMs; entries++) {
    expire();
    apply();
  }
  return entries;
}

/** `deadlines`: one for each field; 0: none. */
function fill({ run, apply }: Leader, key: Uint8Array, deadlines: readonly number[]): void {
  const response = run((transaction) => {
    const hash = openHash(transaction, key) ?? createHash(transaction, key);
    for (const [index, deadline] of deadlines.entries()) {
      hash.set(utf8(String(index)), KEY);
      hash.setDeadline(utf8(String(index)), deadline);
    }
    hash.save("hset");
  });
  expect(response).toMatchObject({ kind: "value" });
  apply();
}

test.each([1, 4096])(
  "with caches of %d pages, expiring fields match a model while apply and removal lag, and leave nothing behind",
  (pages) => {
    const random = seededRandom(testSeed(`field expiry ${pages}`));
    const leader = laggingLeader(workMeter(), pages * 2048);
    const { run, apply, expire, clock } = leader;
    const model: Model = new Map();
    // The executor would turn a failed expectation into an error response.
    const attempt = (work: (transaction: Transaction) => void) => {
      let failure: unknown;
      run((transaction) => {
        try {
          work(transaction);
        } catch (error) {
          failure = error;
        }
      });
      if (failure !== undefined) throw failure;
    };
    for (let step = 0; step < 500; step++) {
      clock.nowMs += random.below(random.below(20) === 0 ? 60 : 3);
      expireModel(model, clock.nowMs);
      attempt((transaction) => mutate(random, transaction, model));
      if (random.below(6) === 0) expire();
      if (random.below(3) === 0) apply(random.below(4));
      if (step % 5 === 0) attempt((transaction) => expect(contents(transaction)).toBe(expected(model)));
      if (step % 25 !== 0) continue;
      apply();
      expect(contents(reader(leader, clock.nowMs))).toBe(expected(model));
    }
    clock.nowMs += 100;
    expireModel(model, clock.nowMs);
    expireAll(leader);
    // At the time 0, a reader would see every field that was not removed.
    expect(contents(reader(leader, 0))).toBe(expected(model));
    run((transaction) => {
      for (const name of model.keys()) transaction.delete(utf8(name), "del");
    });
    apply();
    expect(storedKeys(leader)).toBe(0);
  },
);

test("many fields with one deadline are removed in several entries, and the hash gets its plain format back", () => {
  const leader = laggingLeader();
  fill(leader, KEY, [0, ...Array(2000).fill(1001)]);
  leader.clock.nowMs = 1001;
  expect(expireAll(leader)).toBeGreaterThan(4);
  const { collection } = openHash(reader(leader, 0), KEY)!;
  expect([collection.tree.size, [...collection.state], storedKeys(leader)]).toEqual([1, [1], 1]);
});

test("the limit on removals holds for all hashes together, and none is forgotten", () => {
  const leader = laggingLeader();
  const keys = Array.from({ length: 40 }, (_, index) => utf8(`k${index}`));
  for (const key of keys) fill(leader, key, [0, ...Array(50).fill(1001)]);
  leader.clock.nowMs = 1001;
  expect(expireAll(leader)).toBeGreaterThan(4);
  expect(keys.map((key) => openHash(reader(leader, 0), key)!.size)).toEqual(Array(40).fill(1));
});

test("a hash whose fields have all expired is deleted in one entry", () => {
  const leader = laggingLeader();
  fill(leader, KEY, Array(2000).fill(1001));
  leader.clock.nowMs = 1001;
  expect([expireAll(leader), leader.events, storedKeys(leader)]).toEqual([1, ["hset", "hexpired", "del"], 0]);
});

test("an expiry is reported also if a write replaces the field or the key first", () => {
  const leader = laggingLeader();
  fill(leader, KEY, [1001, 1002]);
  leader.clock.nowMs = 1001;
  fill(leader, KEY, [1002]);
  leader.clock.nowMs = 1002;
  leader.run((transaction) => transaction.put(KEY, KEY, 0, "set"));
  expireAll(leader);
  expect([leader.events, storedKeys(leader)]).toEqual([
    ["hset", "hexpired", "hset", "hexpired", "del", "set"],
    1,
  ]);
});

test("a read waits for the log if a field has expired only by the leader's clock", () => {
  const leader = laggingLeader();
  fill(leader, KEY, [0, 1010]);
  const isOverdue = (logMs: number, clockMs: number) => {
    const transaction = reader(leader, logMs, clockMs);
    // A read that will be repeated must not start its work.
    expect(openHash(transaction, KEY) === undefined).toBe(transaction.metOverdueKey);
    return transaction.metOverdueKey;
  };
  expect([isOverdue(1000, 1009), isOverdue(1000, 1010), isOverdue(1010, 1020)]).toEqual([false, true, false]);
});

test("the group knows its latest deadline also when the change of a field is logged as an edit", () => {
  const leader = laggingLeader();
  fill(leader, KEY, Array(400).fill(1010));
  fill(leader, KEY, [5000]);
  expect(leader.machine.data.latestDeadlineMs).toBe(5000);
});

test("WATCH sees the expiry of a field before its removal", () => {
  const leader = laggingLeader();
  fill(leader, KEY, [0, 1010]);
  const token = reader(leader, 1000).watch(KEY);
  const found = [1009, 1010].flatMap((nowMs) => {
    leader.clock.nowMs = nowMs;
    const results = [reader(leader, nowMs).isUnchanged(KEY, token)];
    leader.run((transaction) => results.push(transaction.isUnchanged(KEY, token)));
    return results;
  });
  expect(found).toEqual([true, true, false, false]);
});
