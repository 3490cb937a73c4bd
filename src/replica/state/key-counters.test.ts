import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { createHash, openHash } from "../../data/hash.ts";
import { renameKey } from "../../data/keys.ts";
import type { Transaction } from "../../data/transaction.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { countKeys } from "../read/count-keys.ts";
import { prefixBytesOf } from "./engine-keys.ts";
import type { GroupData } from "./group-data.ts";
import { BRIEF_WRITES_MAX, UNUSED_MS_MAX } from "./key-counters.ts";

const SEED = testSeed("key-counters.test.ts");
const SHARD = shardId(1);
const KEY = utf8("k");

function count(data: GroupData, logMs: number, clockMs = logMs) {
  const time = { index: 0, logMs, clockMs, wallMs: clockMs, checksClockExpiry: clockMs > logMs };
  const range = { shard: SHARD, shardEnd: shardId(9) };
  return countKeys(data, { kind: "count", ...range, isExact: true, consistency: "linearizable" }, time);
}

function scan(data: GroupData, nowMs: number) {
  const sum = { keys: 0, expiring: 0, bytes: 0 };
  using entry = data.iterate(SHARD, undefined, new Uint8Array(0), undefined, nowMs, Number.POSITIVE_INFINITY);
  while (entry.next()) {
    if (!hasExpired(endOf(entry), nowMs)) sum.keys++;
    if (entry.expiresAt !== 0) sum.expiring++;
    sum.bytes += entry.key.length - prefixBytesOf(undefined) + storedBytesOf(entry);
  }
  return sum;
}

function mutate(random: Random, transaction: Transaction): void {
  const [key, other] = [utf8(`k${random.below(20)}`), utf8(`k${20 + random.below(3)}`)];
  const deadline = () => (random.below(3) === 0 ? 0 : transaction.nowMs + 1 + random.below(100));
  const old = transaction.get(key);
  const choice = random.below(200);
  if (choice === 0) transaction.clear(SHARD);
  else if (choice < 50) transaction.put(key, new Uint8Array(random.below(50)), deadline(), "set");
  else if (choice < 120 && old?.isCollection !== false) {
    const hash = openHash(transaction, key) ?? createHash(transaction, key);
    for (let left = 1 + random.below(random.below(8) === 0 ? 100 : 2); left > 0; left--) {
      const field = utf8(`f${random.below(100)}`);
      hash.set(field, new Uint8Array(random.below(200)), false);
      hash.setDeadline(field, deadline());
    }
    hash.save("hset");
  } else if (old === undefined) return;
  else if (choice < 120) transaction.splice(key, 0, 0, utf8("more"), "append");
  else if (choice < 160) transaction.setDeadline(key, deadline(), "expire");
  else if (choice < 175) renameKey(transaction, key, other);
  else transaction.delete(key, "del");
}

test("counters match a scan, while writes and expiry interleave with their steps", () => {
  const random = seededRandom(SEED);
  const { machine, run, apply, expire, clock } = laggingLeader();
  const { data } = machine;
  let compared = 0;
  for (let step = 0; step < 1500; step++) {
    clock.nowMs += random.below(6);
    run((transaction) => {
      for (let left = 1 + random.below(3); left > 0; left--) mutate(random, transaction);
    });
    if (random.below(30) === 0) expire();
    apply();
    if (random.below(100) === 0) data.counters.restore();
    const { nowMs } = clock;
    const budget = { entries: 1 + random.below(3) };
    if (data.counters.use(SHARD, undefined).advance(nowMs, nowMs + random.below(20), budget) !== "done")
      continue;
    expect(count(data, nowMs), `step ${step}`).toMatchObject({
      state: "done",
      next: 2,
      ...scan(data, nowMs),
    });
    compared++;
  }
  expect(compared).toBeGreaterThan(300);
});

test("a transaction counts what it would scan, whatever is pending or has expired", () => {
  const random = seededRandom(SEED);
  const { machine, run, apply, expire, clock } = laggingLeader();
  const all = {
    start: new Uint8Array(0),
    end: undefined,
    limit: 1000,
    keysOnly: true,
    withTypes: true,
  } as const;
  for (let step = 0; step < 600; step++) {
    clock.nowMs += random.below(6);
    let counts: (number | undefined)[] = [undefined, 0];
    run((transaction) => {
      for (let left = random.below(4); left > 0; left--) mutate(random, transaction);
      counts = [transaction.count(SHARD), transaction.scan(SHARD, all).entries.length];
    });
    expect(counts[0], `step ${step}`).toBe(counts[1]!);
    if (random.below(30) === 0) expire();
    if (random.below(3) === 0) apply();
    if (random.below(100) === 0) machine.data.counters.restore();
  }
});

test("a brief counter ends after many writes, unless DBSIZE has used it", () => {
  const { machine, run, apply } = laggingLeader();
  const { counters } = machine.data;
  const outlastsWrites = (): boolean => {
    counters.useBriefly(SHARD, undefined);
    for (const writes of [BRIEF_WRITES_MAX + 1, 1]) {
      run((transaction) => {
        for (let i = 0; i < writes; i++) transaction.put(KEY, KEY, 0, "set");
      });
      apply();
    }
    return !counters.isEmpty;
  };
  expect(outlastsWrites()).toBe(false);
  counters.useBriefly(SHARD, undefined);
  count(machine.data, 0);
  expect(outlastsWrites()).toBe(true);
});

test("a count waits for the log if a key has expired only by the clock", () => {
  const { machine, run, apply } = laggingLeader();
  run((transaction) => transaction.put(KEY, KEY, 1500, "set"));
  apply();
  expect(count(machine.data, 1000, 1499)?.keys).toBe(1);
  expect(count(machine.data, 1000, 1500)).toBeUndefined();
  expect(count(machine.data, 1500)?.keys).toBe(0);
});

test("a count does not search the expiry index once no key has a deadline", () => {
  const { machine, run, apply, engine } = laggingLeader();
  run((transaction) => transaction.put(KEY, KEY, 1500, "set"));
  apply();
  count(machine.data, 1000);
  run((transaction) => transaction.setDeadline(KEY, 0, "persist"));
  apply();
  using iterate = spyOn(engine, "iterate");
  expect(count(machine.data, 2000)?.keys).toBe(1);
  expect(iterate).not.toHaveBeenCalled();
});

test("a shard needs a scan while it has a key that expires without a mutation", () => {
  const { machine, buffer } = laggingLeader();
  const { data } = machine;
  buffer.put(data.engineKey(SHARD, undefined, utf8("a")), KEY);
  buffer.put(data.engineKey(SHARD, undefined, utf8("b")), KEY, 1500);
  expect(count(data, 1000)).toMatchObject({ state: "needsScan", next: SHARD, keys: 0 });
  expect(count(data, 1500)).toMatchObject({ state: "done", keys: 1 });
});

test("a counter ends when it is unused, and with a snapshot", () => {
  const { machine, run, apply, clock } = laggingLeader();
  const { data } = machine;
  const writeAfter = (delayMs: number): void => {
    clock.nowMs += delayMs;
    run((transaction) => transaction.put(KEY, KEY, 0, "set"));
    apply();
  };
  count(data, 0);
  writeAfter(2 * UNUSED_MS_MAX);
  writeAfter(UNUSED_MS_MAX);
  expect(data.counters.isEmpty).toBe(false);
  writeAfter(1);
  expect(data.counters.isEmpty).toBe(true);
  count(data, clock.nowMs);
  machine.restore(machine.dump());
  expect(data.counters.isEmpty).toBe(true);
});
