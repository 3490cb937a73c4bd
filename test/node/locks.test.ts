import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { connect, type Lock, type LockOptions } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { VirtualClock } from "../support/virtual-clock.ts";

/** Longer than any test, so that a wait for an expiry fails it. */
const LONG = { ttlMs: 600_000 };
const SHORT = { ttlMs: 600 };
const LOST = { code: "LOCK_LOST" };

let node: MemoryNode;
let store: Client;
const open = (): Promise<Client> => connect(`127.0.0.1:${node.port}`);
beforeAll(async () => {
  // Each shard has its own group, so keys of different slots would be refused.
  node = (await startMemoryNodes(1, { shards: 8 }))[0]!;
  store = await open();
});
afterAll(async () => {
  store.close();
  await node.node.stop();
});

async function keysOf(name: string): Promise<number> {
  return (await Array.fromAsync(store.scan({ prefix: `${name}:lock` }))).length;
}

/** Resolves once the request is in the queue. */
async function enqueue(
  name: string,
  options: LockOptions = LONG,
  client = store,
): Promise<{ granted: Promise<Lock> }> {
  const last = (): Promise<string | undefined> => store.getText(`${name}:lock{${name}}:last`);
  const before = await last();
  const granted = client.lock(name, options);
  granted.catch(() => undefined);
  await eventually("the waiter is queued", async () => (await last()) !== before);
  return { granted };
}

const aborted = ({ signal }: Lock): Promise<unknown> =>
  eventually("the signal aborts", () => signal.aborted && signal.reason);

test("holders exclude each other, tokens rise, and no key remains", async () => {
  const tokens: number[] = [];
  const work = async (): Promise<void> => {
    for (let round = 0; round < 5; round++) {
      await using lock = await store.lock("counter", LONG);
      tokens.push(lock.fencingToken);
      await store.put("counter", String(Number((await store.getText("counter")) ?? 0) + 1));
    }
  };
  await Promise.all(Array.from({ length: 10 }, work));
  expect(await store.getText("counter")).toBe("50");
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  await eventually("all keys are deleted", async () => (await keysOf("counter")) === 0);
});

test.each([0, 2, 4])("waiters keep their order when number %d gives up", async (quitter) => {
  const name = `order ${quitter}`;
  const first = await store.lock(name, LONG);
  const giveUp = new AbortController();
  const order: number[] = [];
  const turns: Promise<void>[] = [];
  for (let n = 0; n < 6; n++) {
    const { granted } = await enqueue(name, { ...LONG, signal: n === quitter ? giveUp.signal : undefined });
    turns.push(
      granted.then((lock) => {
        order.push(n);
        return lock.release();
      }),
    );
    if (n !== 4) continue;
    giveUp.abort();
    await expect(turns[quitter]).rejects.toMatchObject({ code: "TIMEOUT", outcome: "notDone" });
  }
  using requests = spyOn(store, "compareAndRun");
  await first.release();
  await Promise.allSettled(turns);
  // The order could be luck if two waiters competed.
  expect(requests.mock.calls.filter(([{ compare }]) => "exists" in compare![0]!)).toHaveLength(5);
  expect(order).toEqual([0, 1, 2, 3, 4, 5].filter((n) => n !== quitter));
});

test("a release makes only the first waiter try", async () => {
  using client = await open();
  const first = await store.lock("herd", LONG);
  const waiters = [];
  for (let n = 0; n < 10; n++) waiters.push(await enqueue("herd", LONG, client));
  const attempts = spyOn(client, "compareAndRun");
  await first.release();
  await waiters[0]!.granted;
  // It takes the lock, and checks whether it was the last one.
  expect(attempts).toHaveBeenCalledTimes(2);
});

test("a lock and a place in the queue outlast their time to live", async () => {
  const holder = await store.lock("renewed", SHORT);
  const [first, second] = [await enqueue("renewed", SHORT), await enqueue("renewed", SHORT)];
  await store.put("clock", "", { ttlMs: 2 * SHORT.ttlMs });
  await eventually("twice the time has passed", async () => !(await store.exists("clock")));
  expect([holder.signal.aborted, await keysOf("renewed")]).toEqual([false, 4]);
  await holder.release();
  expect(holder.signal.reason).toMatchObject(LOST);
  await (await first.granted).release();
  await (await second.granted).release();
});

test("the lock passes on when its holder and the first waiter have died", async () => {
  const dying = await open();
  const dead = await dying.lock("orphan", SHORT);
  const doomed = await enqueue("orphan", SHORT, dying);
  const { granted } = await enqueue("orphan");
  dying.close();
  expect(dead.signal.reason).toMatchObject(LOST);
  await expect(doomed.granted).rejects.toThrow("closed");
  await using lock = await granted;
  expect(lock.fencingToken).toBeGreaterThan(dead.fencingToken);
});

test("a former holder is fenced off, and cannot release the lock of the next one", async () => {
  const former = await store.lock("fenced", SHORT);
  const write = (value: string, { fence }: Lock): Promise<void> =>
    store.transaction((tx) => tx.put("fenced", value), { fence });
  await write("former", former);
  await store.delete(former.fence.key);
  await using next = await store.lock("fenced", LONG);
  await expect(write("late", former)).rejects.toMatchObject({ ...LOST, outcome: "notDone" });
  expect(await store.getText("fenced")).toBe("former");
  expect(await aborted(former)).toMatchObject({ ...LOST, message: "the lock has expired or was deleted" });
  await former.release();
  await write("next", next);
});

test("without replies, the signal aborts before the key expires", async () => {
  const clock = new VirtualClock();
  const env = { clock, transport: bunTransport(), random: systemRandom() };
  using client = await Client.open({ addresses: [`127.0.0.1:${node.port}`] }, env);
  const { signal } = await client.lock("silent", LONG);
  node.handler.held = [];
  while (!signal.aborted && clock.nowMs() < LONG.ttlMs) await clock.step();
  for (const request of node.handler.held.splice(0)) node.handler.release(request);
  node.handler.held = undefined;
  expect(clock.nowMs()).toBeLessThan(LONG.ttlMs);
});

test("the signal ends a wait whose watch cannot start", async () => {
  using client = await open();
  await using _held = await store.lock("stuck", LONG);
  const giveUp = new AbortController();
  const watch = client.watch.bind(client);
  spyOn(client, "watch").mockImplementation((options) => {
    queueMicrotask(() => giveUp.abort());
    return Object.defineProperty(watch(options), "ready", { value: new Promise(() => undefined) });
  });
  await expect(client.lock("stuck", { ...LONG, signal: giveUp.signal })).rejects.toMatchObject({
    code: "TIMEOUT",
  });
  expect(await keysOf("stuck")).toBe(1);
});

/** A client whose process seems to be paused: its clock jumps before any timer can run. */
async function pausable(): Promise<{ client: Client; pause(ms: number): void }> {
  let pausedMs = 0;
  const clock = Object.assign(systemClock(), { nowMs: () => performance.now() + pausedMs });
  const env = { clock, transport: bunTransport(), random: systemRandom() };
  const client = await Client.open({ addresses: [`127.0.0.1:${node.port}`] }, env);
  const pause = (ms: number): void => {
    pausedMs += ms;
  };
  return { client, pause };
}

test("after a pause, the signal has aborted before any timer runs", async () => {
  const { client, pause } = await pausable();
  using _ = client;
  await using lock = await client.lock("paused", LONG);
  pause(LONG.ttlMs);
  expect(lock.signal.reason).toMatchObject(LOST);
});

test("a grant that arrives after the time to live is not used", async () => {
  const { client, pause } = await pausable();
  using _ = client;
  const granted = client.lock("late", { ttlMs: 2000 });
  pause(2000);
  await using lock = await granted;
  expect(lock.signal.aborted).toBe(false);
});

test("the signal aborts when the lock's key is deleted, long before the next renewal", async () => {
  const lock = await store.lock("deleted", LONG);
  await store.delete(lock.fence.key);
  expect(await aborted(lock)).toMatchObject(LOST);
});

test("a fence in the wrong place is an error, and not an unfenced write", async () => {
  await using lock = await store.lock("misplaced", LONG);
  const { fence } = lock;
  for (const call of [
    () => store.put("misplaced", "1", { fence } as object),
    () => store.increment("misplaced", 1, { fence } as object),
    () => store.transaction((tx) => tx.put("misplaced", "1"), fence as object),
  ])
    await expect(call()).rejects.toMatchObject({ code: "BAD_REQUEST" });
  expect(await store.exists("misplaced")).toBe(false);
});

test("a transaction does not commit what it has concluded from a failed read", async () => {
  await store.command(["SADD", "{failed}set", "a"]);
  const committed = store.transaction(async (tx) => {
    tx.put("{failed}copy", (await tx.getText("{failed}set").catch(() => "a collection"))!);
  });
  await expect(committed).rejects.toMatchObject({ code: "WRONG_TYPE" });
  expect(await store.exists("{failed}copy")).toBe(false);
});

test.each(["", "a{b", "{}a", "a}"])("the name %j is refused", async (name) => {
  await expect(store.lock(name)).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("a lock works in a colocated keyspace, and is refused in a leaderless one", async () => {
  await store.createKeyspace("jobs", { colocated: true });
  const jobs = await store.keyspace("jobs");
  const first = await jobs.lock("job", LONG);
  const second = jobs.lock("job", LONG);
  await jobs.transaction((tx) => tx.put("any key", ""), { fence: first.fence });
  await eventually("the waiter is queued", () => jobs.exists("job:lock{job}:last"));
  await jobs.command(["FLUSHDB"]);
  await (await second).release();
  await store.createKeyspace("carts", { mode: "quorum" });
  await expect((await store.keyspace("carts")).lock("cart")).rejects.toThrow("leaderless");
});

test("a user needs only get, set and del on the prefix of the name, and every key of a transaction is checked", async () => {
  await store.setUser("default", ["on", "nopass", "allkeys", "+@all"]);
  await store.setUser("app", ["on", ">secret", "~app:*", "+get", "+set", "+del"]);
  using app = await connect(`127.0.0.1:${node.port}`, { user: "app", password: "secret" });
  const first = await app.lock("app:job", LONG);
  const { granted } = await enqueue("app:job", LONG, app);
  await first.release();
  await using lock = await granted;
  await expect(app.lock("other")).rejects.toMatchObject({ code: "DENIED" });
  const key = "{app:job}foreign";
  for (const more of [
    { compare: [lock.fence, { key, exists: true }] },
    { success: [{ get: key }] },
    { failure: [{ delete: key }] },
  ])
    await expect(app.compareAndRun({ compare: [lock.fence], ...more })).rejects.toMatchObject({
      code: "DENIED",
    });
});

test("tryLock takes a free lock, and a refusal writes nothing", async () => {
  const attempts = await Promise.all(Array.from({ length: 5 }, () => store.tryLock("try", LONG)));
  const granted = attempts.filter((lock) => lock !== undefined);
  expect([granted.length, await keysOf("try")]).toEqual([1, 1]);
  await granted[0]!.release();
  await using next = await store.tryLock("try", LONG);
  expect(next!.fencingToken).toBeGreaterThan(granted[0]!.fencingToken);
});

test("tryLock does not overtake a waiter", async () => {
  const holder = await store.lock("fair", LONG);
  const { granted } = await enqueue("fair");
  const [, attempt] = await Promise.all([holder.release(), store.tryLock("fair", LONG)]);
  expect(attempt).toBeUndefined();
  await (await granted).release();
});

test("tryLock takes a lock whose waiters have given up together", async () => {
  const holder = await store.lock("deserted", LONG);
  const controller = new AbortController();
  const waits: Promise<Lock>[] = [];
  for (let i = 0; i < 3; i++)
    waits.push((await enqueue("deserted", { ...LONG, signal: controller.signal })).granted);
  controller.abort();
  await Promise.allSettled(waits);
  expect(await store.tryLock("deserted", LONG)).toBeUndefined();
  await holder.release();
  await using lock = await store.tryLock("deserted", LONG);
  expect(lock).toBeDefined();
});

test("tryLock gives the lock back if its reply is lost", async () => {
  using client = await open();
  const send = client.compareAndRun.bind(client);
  spyOn(client, "compareAndRun").mockImplementationOnce(async (request) => {
    await send(request);
    throw new Error("no reply");
  });
  await expect(client.tryLock("lost", LONG)).rejects.toThrow("no reply");
  expect(await keysOf("lost")).toBe(0);
});

test("tryLock does not use a grant that arrives after the time to live", async () => {
  const { client, pause } = await pausable();
  using _ = client;
  const granted = client.tryLock("late try", LONG);
  pause(LONG.ttlMs);
  await using lock = await granted;
  expect(lock!.signal.aborted).toBe(false);
});
