import { afterAll, expect, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import type { KeyValue, Scan } from "../../protocol/messages.ts";
import { connect } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const nodes = await startMemoryNodes(3, { shards: 16, groups: 1 });
const address = `127.0.0.1:${nodes[0]!.port}`;
const store = await connect(address);
afterAll(async () => {
  store.close();
  for (const { node } of nodes) await node.stop();
});

const named = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, n) => prefix + String(n).padStart(4, "0"));
const keysOf = (entries: AsyncIterable<KeyValue> | Iterable<KeyValue>): Promise<string[]> =>
  Array.fromAsync(entries, ({ key }) => fromUtf8(key));

const KEYS = named("k", 2500);
const FIRST = KEYS.slice(0, 50);
const SCAN: Scan = {
  kind: "scan",
  start: utf8("k"),
  end: undefined,
  limit: 50,
  keysOnly: false,
  consistency: "linearizable",
  shard: undefined,
};
await store.putMany(KEYS.map((key) => [key, key]));

async function countRequests(scan: AsyncIterable<KeyValue>, expected: string[]): Promise<number> {
  const before = store.counts.requests;
  expect(await keysOf(scan)).toEqual(expected);
  return store.counts.requests - before;
}

test("a short scan of one group takes one request", async () => {
  expect(await countRequests(store.scan({ prefix: "k", limit: 50 }), FIRST)).toBe(1);
  expect(await countRequests(store.scan({ after: KEYS[3]!, end: KEYS[9]! }), KEYS.slice(4, 9))).toBe(1);
  await eventually("a stale scan has all keys", async () =>
    Bun.deepEquals(await keysOf(store.scan({ prefix: "k", consistency: "stale" })), KEYS),
  );
});

test.each([
  ["plain", {}, 1],
  ["colocated", { colocated: true }, 1],
  ["leaderless", { mode: "quorum" }, 16],
] as const)("the library and the nodes scan a %s keyspace", async (name, options, requests) => {
  const { id } = await store.createKeyspace(name, options);
  const keyspace = await store.keyspace(name);
  const keys = named(`k-${name}`, 40);
  await keyspace.putMany(keys.map((key) => [key, key]));
  expect(await countRequests(keyspace.scan(), keys)).toBe(requests);
  for (const { handler } of nodes) {
    expect(await keysOf((await handler.send({ ...SCAN, keyspace: id }, "entries")).entries)).toEqual(keys);
  }
});

test("a scan of large values continues shard by shard", async () => {
  const keys = named("large", 5);
  await store.putMany(keys.map((key) => [key, new Uint8Array(140_000)]));
  expect(await countRequests(store.scan({ prefix: "large" }), keys)).toBe(1 + 16);
});

test("a range must lie within the cluster, and cannot name a snapshot", async () => {
  const { handler } = nodes[0]!;
  for (const fields of [{ shardEnd: shardId(17) }, { shardEnd: shardId(2), snapshot: 1 }]) {
    expect((await handler.send({ ...SCAN, shard: shardId(0), ...fields }, "error")).error).toBe(
      "BAD_REQUEST",
    );
  }
});

test("scans return each key once while groups split", async () => {
  const running = store.scan({ prefix: "k", limit: 2400 });
  await running.next();
  let isDone = false;
  const gathers = nodes.map(async ({ handler }) => {
    while (!isDone) expect(await keysOf((await handler.send(SCAN, "entries")).entries)).toEqual(FIRST);
  });
  try {
    for (const at of [8, 3, 15]) await store.splitGroup(at);
  } finally {
    isDone = true;
    await Promise.all(gathers);
  }
  expect(await keysOf(running)).toEqual(KEYS.slice(1, 2400));
  await eventually(
    "the library sends one request per group",
    async () => (await countRequests(store.scan({ start: "k", end: KEYS[50]! }), FIRST)) === 4,
  );
});

test("a limited user scans only its own prefix", async () => {
  // Several nodes would need a cluster secret to have users.
  await using cleanup = new AsyncDisposableStack();
  const { node, port } = (await startMemoryNodes(1, { shards: 16, groups: 1 }))[0]!;
  cleanup.defer(() => node.stop());
  using admin = await connect(`127.0.0.1:${port}`);
  await admin.putMany(KEYS.slice(0, 200).map((key) => [key, key]));
  await admin.setUser("reader", ["on", ">secret", "~k00*", "+@read"]);
  using reader = await connect(`127.0.0.1:${port}`, { user: "reader", password: "secret" });
  expect(await keysOf(reader.scan({ prefix: "k00" }))).toEqual(KEYS.slice(0, 100));
  await expect(keysOf(reader.scan({ prefix: "k" }))).rejects.toMatchObject({ code: "DENIED" });
});
