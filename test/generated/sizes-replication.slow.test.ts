/**
 * Keys and values that are empty, binary or at the size limit survive snapshots, repair and restarts in every
 * kind of keyspace.
 */
import { expect, test } from "bun:test";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { Client } from "../../src/client/client.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { COLLECTION_TYPES, createKey, readKey } from "./key-types.ts";

const KINDS = {
  raft: {},
  colocated: { colocated: true },
  lww: { mode: "quorum", conflicts: "lww" },
  siblings: { mode: "quorum", conflicts: "siblings" },
  counter: { mode: "quorum", conflicts: "counter" },
} as const;
const WAIT_MS_MAX = 60_000;
const PATIENT = { requestTimeoutMs: WAIT_MS_MAX, quietMs: WAIT_MS_MAX, silenceMs: WAIT_MS_MAX };

const EMPTY = new Uint8Array(0);
const ALL_BYTES = Uint8Array.from({ length: 256 }, (_, byte) => byte);
const LARGEST = Buffer.alloc(VALUE_BYTES_MAX, ALL_BYTES);
/** In key order. The large value ends a page of a scan at a key that has no room for a successor. */
const ENTRIES = [
  [EMPTY, ALL_BYTES],
  [ALL_BYTES, EMPTY],
  [Buffer.alloc(KEY_BYTES_MAX, "k"), LARGEST],
  [Buffer.alloc(KEY_BYTES_MAX, 0xff), EMPTY],
] as const;

const digest = (bytes: Uint8Array | undefined) => bytes && `${bytes.length} bytes, ${Bun.hash.crc32(bytes)}`;

async function write(store: Client, kind: string): Promise<void> {
  const set = (key: Uint8Array, value: Uint8Array) =>
    kind === "counter" ? store.increment(key) : store.put(key, value);
  for (const [key, value] of ENTRIES) await set(key, value);
  const refused = { code: "TOO_LARGE", outcome: "notDone" };
  await expect(set(Buffer.alloc(KEY_BYTES_MAX + 1), EMPTY)).rejects.toMatchObject(refused);
  await expect(store.put("k", Buffer.alloc(VALUE_BYTES_MAX + 1))).rejects.toMatchObject(refused);
}

/** Too long for a page, so that it is stored under a key of its own. */
const ELEMENT = Buffer.alloc(100_000, ALL_BYTES);
const collectionKey = (type: string) => Buffer.alloc(KEY_BYTES_MAX, type);

async function checkCollections(port: number): Promise<void> {
  using redis = await RespClient.connect(port);
  for (const type of COLLECTION_TYPES) {
    const reply = await redis.call(...readKey(type, collectionKey(type))[0]!);
    expect(reply.includes(ELEMENT.toString("latin1")), `${type}: ${reply.slice(0, 100)}`).toBe(true);
  }
}

async function check(cluster: TestCluster): Promise<void> {
  await cluster.untilServing();
  await checkCollections(cluster.nodes.find(({ isRunning }) => isRunning)!.port);
  const client = await cluster.connect(PATIENT);
  for (const kind of Object.keys(KINDS)) {
    const store = await client.keyspace(kind);
    const expected = ENTRIES.map(([key, value]) =>
      [key, kind === "counter" ? Buffer.from("1") : value].map(digest),
    );
    const read = await Array.fromAsync(ENTRIES, async ([key]) => [key, await store.get(key)].map(digest));
    expect(read, kind).toEqual(expected);
    expect(await Array.fromAsync(store.scan(), ({ key, value }) => [key, value].map(digest)), kind).toEqual(
      expected,
    );
  }
}

test("boundary keys and values reach new replicas and survive restarts", () =>
  withCluster({ nodes: 1, shards: 1, flags: ["--step-mib", "17"] }, async (cluster) => {
    const first = cluster.node("n1");
    const client = await cluster.connect(PATIENT);
    for (const [kind, options] of Object.entries(KINDS)) {
      await client.createKeyspace(kind, options);
      await write(await client.keyspace(kind), kind);
    }
    using redis = await RespClient.connect(first.port);
    await redis.pipeline(COLLECTION_TYPES.flatMap((type) => createKey(type, collectionKey(type), ELEMENT)));
    await first.kill();
    await first.start();
    await check(cluster);

    await eventually("the log is compacted, so that new replicas need a snapshot", async () => {
      await client.put("filler", LARGEST);
      return (await client.groupLog({ shard: 0, limit: 1 })).firstIndex > 2;
    });
    const joiners = [cluster.joiner("n2"), cluster.joiner("n3")];
    for (const node of joiners) await node.start();
    await eventually("the shard has three voters", async () => {
      const { voters, outgoing } = await client.groupLog({ shard: 0, limit: 1 });
      return voters.length === 3 && outgoing.length === 0;
    });
    for (const node of joiners) {
      await cluster.untilCaughtUp(node);
      expect(node.lines.join("\n")).toContain("installed a snapshot");
    }
    await first.kill();
    await check(cluster);

    for (const node of joiners) await node.kill();
    for (const node of joiners) await node.start();
    await check(cluster);
  }));

test("concurrent values at the limit do not make their key unusable", () =>
  withCluster({ shards: 1 }, async (cluster) => {
    await (await cluster.connect()).createKeyspace("carts", KINDS.siblings);
    const open = async (nodes = cluster.nodes) =>
      (await cluster.connect({ ...PATIENT, addresses: cluster.addresses(nodes) })).keyspace("carts");
    await (await open()).put("ready", "", { consistency: "all" });
    for (const node of cluster.nodes) await node.kill("SIGTERM");
    // Each replica accepts a value while it is alone, so no coordinator sees their total size.
    for (const node of cluster.nodes) {
      await node.start();
      await (await open([node])).put("k", Buffer.alloc(VALUE_BYTES_MAX, node.id), { consistency: "one" });
      await node.kill();
    }
    for (const node of cluster.nodes) await node.start();
    await cluster.untilServing();
    const carts = await open();
    const all = { consistency: "all" } as const;
    expect((await carts.get("k", all))?.length).toBe(VALUE_BYTES_MAX);
    await carts.repair();
    expect(await carts.delete("k", all)).toBe(true);
    await carts.put("k", "small", all);
    expect((await carts.getSiblings("k", all)).values).toHaveLength(1);
    expect(cluster.nodes.every(({ isRunning }) => isRunning)).toBe(true);
  }));
