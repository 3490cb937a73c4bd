import { expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { keyspaceId, shardId } from "../../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { EntryEncoder } from "../state/entry-codec.ts";

const SEED = testSeed("executor.test.ts");
const MIB = 1024 * 1024;
const KEY = utf8("k");
const EMPTY = utf8("");
const PUT = { kind: "put", stamp: NO_SESSION, key: KEY, value: KEY, condition: "always" } as const;

type Model = Map<string, { value: string; deadline: number }>;

function mutate(random: Random, transaction: Transaction, model: Model): void {
  const name = "abcde"[random.below(5)]!;
  const key = utf8(name);
  const text = String(random.below(10_000)).slice(random.below(4));
  const deadline = random.below(2) * (transaction.nowMs + 1 + random.below(20));
  const old = model.get(name);
  const choice = random.below(21);
  if (choice < 5) {
    transaction.put(key, utf8(text), deadline, "set");
    model.set(name, { value: text, deadline });
  } else if (choice < 14) {
    const [offset, length] = [random.below(16), random.below(4)];
    transaction.splice(key, offset, length, utf8(text), "setrange");
    const padded = (old?.value ?? "").padEnd(offset, "\0");
    model.set(name, {
      value: padded.slice(0, offset) + text + padded.slice(offset + length),
      deadline: old?.deadline ?? 0,
    });
  } else if (choice < 17) {
    transaction.setDeadline(key, deadline, "expire");
    if (old !== undefined) model.set(name, { ...old, deadline });
  } else if (choice < 20) {
    transaction.delete(key, "del");
    model.delete(name);
  } else {
    transaction.clear(shardId(1));
    model.clear();
  }
}

function contentOf(transaction: Transaction, limit: number): [string, unknown][] {
  const found: [string, unknown][] = [];
  for (let start = EMPTY; ; ) {
    const { entries, more } = transaction.scan(shardId(1), { start, end: undefined, limit, keysOnly: false });
    for (const { key, value } of entries)
      found.push([fromUtf8(key), { value: fromUtf8(value), deadline: transaction.get(key)?.expiresAt }]);
    if (!more) return found;
    start = utf8(`${found.at(-1)![0]}\0`);
  }
}

test.each([
  ["whole", undefined],
  ["chunked", 1],
])("with %s values, transactions match a model while apply lags and some roll back", (_, chunkBytes) => {
  const random = seededRandom(SEED);
  const { run, apply, clock } = laggingLeader(workMeter(), undefined, chunkBytes);
  const models: Model[] = [new Map(), new Map()];
  for (let step = 0; step < 4000; step++) {
    clock.nowMs += random.below(2);
    const at = random.below(2);
    const keyspace = at === 0 ? undefined : keyspaceId(300);
    models[at] = new Map(
      [...models[at]!].filter(([, { deadline }]) => deadline === 0 || deadline > clock.nowMs),
    );
    const throws = random.below(10) === 0;
    const response = run(
      (transaction) => {
        let saved = models[at]!;
        for (let commands = random.below(3); commands > 0; commands--) {
          const model = new Map(saved);
          transaction.savepoint();
          for (let writes = random.below(4); writes > 0; writes--) mutate(random, transaction, model);
          if (random.below(5) === 0) transaction.rollBack();
          else saved = model;
        }
        if (throws) throw new TypeError("a bug in a command");
        models[at] = saved;
      },
      { keyspace },
    );
    expect(response?.kind === "error").toBe(throws);
    if (random.below(3) === 0) apply(random.below(10));
    if (random.below(3) > 0) continue;
    let content: unknown;
    run(
      (transaction) => {
        content = contentOf(transaction, 1 + random.below(4));
      },
      { keyspace },
    );
    expect(content).toEqual([...models[at]!].sort());
  }
});

test("a change of one byte in a long value takes a short record", () => {
  const { run, apply, log, machine } = laggingLeader();
  run((transaction) => transaction.put(KEY, new Uint8Array(MIB), 0, "set"));
  run((transaction) => transaction.splice(KEY, MIB - 1, 1, utf8("x"), "setbit"));
  expect(log[1]!.length).toBeLessThan(100);
  run((transaction) => {
    for (let n = 0; n < 100; n++) transaction.splice(KEY, n, 1, utf8("y"), "setbit");
  });
  apply();
  expect(fromUtf8(machine.data.get(shardId(1), undefined, KEY)!.value)).toBe(
    `${"y".repeat(100).padEnd(MIB - 1, "\0")}x`,
  );
});

test("a key that is overwritten many times counts once against the limit, and keeps all events", () => {
  const { run, apply, events, machine } = laggingLeader();
  run((transaction) => {
    for (let n = 1; n <= 40; n++) transaction.put(KEY, new Uint8Array(MIB).fill(n), 0, "set");
  });
  expect(events).toEqual([]);
  apply();
  expect(events).toHaveLength(40);
  expect(machine.data.get(shardId(1), undefined, KEY)!.value[0]).toBe(40);
});

test.each<[string, (transaction: Transaction, key: Uint8Array) => void]>([
  ["values", (transaction, key) => transaction.put(key, new Uint8Array(MIB), 0, "set")],
  ["padding", (transaction, key) => transaction.splice(key, MIB, 0, KEY, "setrange")],
  ["one value", (transaction, key) => transaction.splice(key, VALUE_BYTES_MAX, 0, KEY, "setrange")],
])("a transaction that exceeds the limit by %s changes nothing", (_, write) => {
  const { run, apply, machine } = laggingLeader();
  const response = run((transaction) => {
    transaction.put(KEY, KEY, 0, "set");
    for (let n = 0; n < 18; n++) write(transaction, utf8(`key${n}`));
  });
  expect(response).toMatchObject({ error: "TOO_LARGE" });
  expect(run((transaction) => transaction.get(KEY)?.value)).toMatchObject({ value: EMPTY });
  apply();
  expect(machine.data.get(shardId(1), undefined, KEY)).toBeUndefined();
});

test("the error for small edits of large values names their length", () => {
  const { run, apply } = laggingLeader();
  const keys = [utf8("a"), utf8("b"), utf8("c")];
  for (const key of keys) {
    run((transaction) => transaction.put(key, new Uint8Array(7 * MIB), 0, "set"));
    apply();
  }
  const response = run((transaction) => {
    for (const key of keys) transaction.setDeadline(key, transaction.nowMs + 1000, "expire");
  });
  expect(response).toMatchObject({ error: "TOO_LARGE", message: expect.stringContaining("full length") });
});

test("a retry gets a long reply while it is pending, after apply and after a restart, until it is acknowledged", () => {
  const { run, apply, machine, buffer } = laggingLeader();
  const stamp = { session: machine.sessions.open(shardId(1), 0), sequence: 1, acknowledgedBelow: 1 };
  const value = new Uint8Array(100_000).fill(7);
  const retry = () => run(() => utf8("executed again"), { stamp });
  run(() => value, { stamp });
  expect(retry()).toMatchObject({ value });
  apply();
  expect(retry()).toMatchObject({ value });
  const dump = decodeObject(encodeObject(machine.dump()));
  machine.checkDump(dump);
  machine.restore(dump);
  expect(retry()).toMatchObject({ value });
  run(() => {}, { stamp: { ...stamp, sequence: 2, acknowledgedBelow: 2 } });
  expect(retry()).toMatchObject({ error: "SESSION_EXPIRED" });
  apply();
  using stored = buffer.reader().iterate({});
  expect(stored.next()).toBe(false);
});

test("a write takes effect although its session is evicted before apply", () => {
  const { run, apply, machine } = laggingLeader();
  const stamp = { session: machine.sessions.open(shardId(1), 0), sequence: 1, acknowledgedBelow: 1 };
  run((transaction) => transaction.put(KEY, KEY, 0, "set"), { stamp });
  machine.sessions.open(shardId(1), 1e12);
  apply();
  expect(machine.data.get(shardId(1), undefined, KEY)).toMatchObject({ value: KEY, revision: 2 });
  expect(run(() => {}, { stamp })).toMatchObject({ error: "SESSION_EXPIRED" });
});

test("a pending write invalidates a watch token", () => {
  const { run, machine } = laggingLeader();
  const token = machine.data
    .watched(shardId(1))
    .watch(machine.data.engineKey(shardId(1), undefined, KEY), false);
  const check = () => run((transaction) => utf8(String(transaction.isUnchanged(KEY, token))));
  expect(check()).toMatchObject({ value: utf8("true") });
  run((transaction) => transaction.put(KEY, KEY, 0, "set"));
  expect(check()).toMatchObject({ value: utf8("false") });
});

test("an applied splice invalidates a watch token", () => {
  const { run, apply, machine } = laggingLeader();
  run((transaction) => transaction.put(KEY, KEY, 0, "set"));
  apply();
  const token = machine.data
    .watched(shardId(1))
    .watch(machine.data.engineKey(shardId(1), undefined, KEY), true);
  const check = () => run((transaction) => utf8(String(transaction.isUnchanged(KEY, token))));
  expect(check()).toMatchObject({ value: utf8("true") });
  run((transaction) => transaction.splice(KEY, 1, 0, KEY, "append"));
  apply();
  expect(check()).toMatchObject({ value: utf8("false") });
});

test("the retry of a put logs nothing", () => {
  const { executor, machine } = laggingLeader();
  const stamp = { session: machine.sessions.open(shardId(1), 0), sequence: 1, acknowledgedBelow: 1 };
  const batch = new EntryEncoder(new EntryBuffers(1024));
  executor.beginEntry(1, 1);
  executor.execute(shardId(1), PUT, stamp, batch);
  const { byteLength } = batch;
  expect(executor.execute(shardId(1), PUT, stamp, batch)).toMatchObject({ value: true });
  expect(batch.byteLength).toBe(byteLength);
});

test("the first write gets the revision 2", () => {
  const { run, apply, machine } = laggingLeader();
  run((transaction) => transaction.put(KEY, KEY, 0, "set"));
  apply();
  expect(machine.data.revision).toBe(2);
});
