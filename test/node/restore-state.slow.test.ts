/** The server's side of a restore, driven step by step. */

import { afterAll, afterEach, expect, spyOn, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { keyspaceId, shardId } from "../../protocol/ids.ts";
import { encodeMutation, type Mutation } from "../../protocol/log/mutations.ts";
import type { RestoreCatalog } from "../../protocol/messages.ts";
import { MutationSender } from "../../src/backup/restore/mutation-sender.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { testJob } from "../support/test-job.ts";

const nodes = await startMemoryNodes(3, { shards: 4, groups: 2 });
const address = `127.0.0.1:${nodes[0]!.port}`;
const store = await connect(address);
const [KEY, , OTHER_KEY] = keyPerShard(4) as [string, string, string];
const FIRST = shardId(0);
const CATALOG: RestoreCatalog = {
  shards: 4,
  isPinned: false,
  nextKeyspace: keyspaceId(1),
  keyspaces: [],
  users: [],
  libraries: [],
};
const IN_SHARD = { shard: FIRST, keyspace: undefined };
const ON_KEY = { ...IN_SHARD, key: utf8(KEY), event: "", indexedDeadline: 0 };
const PAGE = { ...IN_SHARD, id: 5, page: 0 };

afterEach(async () => {
  await newTarget().abandonAny();
  await store.deleteMany([KEY, OTHER_KEY]);
});
afterAll(async () => {
  await store.close();
  for (const { node } of nodes) await node.stop();
});

function newTarget(): RestoreTarget {
  return new RestoreTarget(Client.runnerOf(store), testJob());
}

async function begun(catalog = CATALOG, revisionMax = 10): Promise<RestoreTarget> {
  const target = newTarget();
  await target.begin(catalog, revisionMax);
  await target.addKeyspaces(catalog);
  return target;
}

function encoded(...mutations: Mutation[]): Uint8Array {
  const writer = new ByteWriter();
  for (const mutation of mutations) encodeMutation(writer, mutation);
  return writer.copy();
}

function put(value: string, deadline = 0): Extract<Mutation, { kind: "put" }> {
  return { kind: "put", ...ON_KEY, value: utf8(value), deadline, isCollection: false };
}

function prepend(value: string): Extract<Mutation, { kind: "splice" }> {
  return { kind: "splice", ...ON_KEY, offset: 0, length: 0, value: utf8(value) };
}

test("a restoring cluster refuses clients, says why, and is not ready", async () => {
  await begun();
  const refused = { code: "RESTORING", message: expect.stringContaining("flotilla restore --abandon") };
  await expect(store.put(KEY, "x")).rejects.toMatchObject(refused);
  await expect(store.get(OTHER_KEY)).rejects.toMatchObject(refused);
  await expect(store.createKeyspace("new")).rejects.toMatchObject(refused);
  await expect(store.splitGroup(1)).rejects.toMatchObject(refused);
  for (const { port } of nodes) {
    using redis = await RespClient.connect(port);
    for (const reply of await redis.pipeline([
      ["GET", KEY],
      ["HSET", KEY, "a", "b"],
      ["DBSIZE"],
      ["FLUSHALL"],
    ]))
      expect(reply).toStartWith("-LOADING ");
  }
  for (const { status } of (await store.status()).nodes)
    expect(status).toMatchObject({
      isRestoring: true,
      readiness: { isReady: false, reason: expect.stringContaining("a restore") },
    });
  const [status, doctor] = await Promise.all([cli([address], "status"), cli([address], "doctor")]);
  expect(status.output).toContain("a restore is running");
  expect(doctor).toMatchObject({ code: 2, output: expect.stringContaining("--abandon") });
});

test("a client that was blocked before the restore is refused too", async () => {
  using redis = await RespClient.connect(nodes[0]!.port);
  const popped = redis.call("BLPOP", KEY, "0");
  await eventually("the client is blocked", async () => /flags=b/.test(await other()));
  await begun();
  expect(await popped).toStartWith("-LOADING ");

  async function other(): Promise<string> {
    using observer = await RespClient.connect(nodes[0]!.port);
    return await observer.call("CLIENT", "LIST");
  }
});

test("a restore cannot begin in a cluster with a key, and leaves the key", async () => {
  await store.put(OTHER_KEY, "mine");
  await expect(newTarget().check(CATALOG)).rejects.toThrow("the cluster has keys");
  await expect(newTarget().begin(CATALOG, 0)).rejects.toThrow("the cluster has keys");
  await eventually("the first group is open", () => store.put(KEY, "x").catch(() => false));
  expect(await store.getText(OTHER_KEY)).toBe("mine");
});

test("another number of shards is refused with the remedy", async () => {
  await expect(newTarget().check({ ...CATALOG, shards: 64 })).rejects.toThrow("--shards 64");
});

test("mutations apply once and in order, whatever the order of requests", async () => {
  const target = await begun();
  const [first, second] = [encoded(put("c"), prepend("b")), encoded(prepend("a"))];
  expect(await target.write(FIRST, "replay", 2, second)).toBe(0);
  expect(await target.write(FIRST, "replay", 0, first)).toBe(2);
  expect(await target.write(FIRST, "replay", 2, second)).toBe(3);
  expect(await target.write(FIRST, "replay", 0, first)).toBe(3);
  await target.finish(CATALOG);
  expect(await store.getText(KEY)).toBe("abc");
});

test("the leader takes only a part of an expensive request, and the sender repeats the rest", async () => {
  const target = newTarget();
  const sender = new MutationSender(target, await target.begin(CATALOG, 10));
  await target.addKeyspaces(CATALOG);
  sender.beginReplay();
  // The leader counts each flush as a sixteenth of what it does at once.
  for (let n = 0; n < 40; n++) sender.add({ kind: "clear", ...IN_SHARD });
  sender.add(put("b"));
  sender.add(prepend("a"));
  using writes = spyOn(target, "write");
  await sender.drain();
  expect(writes).toHaveBeenCalledTimes(3);
  await target.finish(CATALOG);
  expect(await store.getText(KEY)).toBe("ab");
});

test("a second restore deletes what the first wrote, and the first can do nothing more", async () => {
  const first = await begun();
  await first.write(FIRST, "add", 0, encoded(put("first")));
  const second = await begun();
  await expect(first.write(FIRST, "add", 0, encoded(put("first")))).rejects.toThrow("replaced");
  await expect(first.finish(CATALOG)).rejects.toThrow("replaced");
  await second.finish(CATALOG);
  expect(await store.get(KEY)).toBeUndefined();
});

test("abandoning deletes keys and keyspaces, and another restore can follow", async () => {
  const keyspaces = [{ id: keyspaceId(2), name: "orders", mode: "raft" } as const];
  const catalog = { ...CATALOG, nextKeyspace: keyspaceId(3), keyspaces };
  const target = await begun(catalog);
  await target.write(FIRST, "add", 0, encoded(put("a"), { ...put("b"), keyspace: keyspaceId(2) }));
  expect(await cli([address], "restore", "--abandon")).toMatchObject({
    code: 0,
    output: expect.stringContaining("abandoned"),
  });
  expect(await store.get(KEY)).toBeUndefined();
  expect(await store.listKeyspaces()).toEqual([]);
  await newTarget().check(catalog);
});

test("an expired key stays until the end, because a later mutation may extend its deadline", async () => {
  const target = await begun();
  await target.write(FIRST, "add", 0, encoded(put("old", 1000)));
  // Each round trip takes a turn of the leader, and together they take many ticks.
  for (const endMs = Date.now() + 100; Date.now() < endMs; ) await store.status();
  await target.write(
    FIRST,
    "replay",
    1,
    encoded({ kind: "setDeadline", ...ON_KEY, deadline: Date.now() + 60_000 }),
  );
  await target.finish(CATALOG);
  expect(await store.getText(KEY)).toBe("old");
});

test("invalid mutations are refused, and stop no replica", async () => {
  const target = await begun();
  const splices = [{ offset: 0, length: 0, value: utf8("x") }];
  const invalid: readonly [string, Uint8Array][] = [
    ["edits a missing key", encoded(prepend("x"))],
    ["edits a missing key", encoded(put("x"), { kind: "clear", ...IN_SHARD }, prepend("x"))],
    ["edits a missing key", encoded({ kind: "setDeadline", ...ON_KEY, deadline: 1 })],
    ["too long", encoded(put("x"), { ...prepend("x"), offset: 2 ** 40 })],
    ["edits a missing page", encoded({ kind: "editPage", ...PAGE, splices })],
    ["another group", encoded({ ...put("x"), shard: shardId(3) })],
    ["does not have", encoded({ kind: "copyPages", ...PAGE, fromShard: shardId(3), fromId: 4 })],
    ["invalid page", encoded({ kind: "deletePages", ...PAGE, id: Number.MAX_SAFE_INTEGER, end: 1000 })],
    ["invalid collection", encoded({ ...put("x"), isCollection: true })],
    ["unknown kind", Uint8Array.of(23, 0, 0)],
  ];
  for (const [message, data] of invalid)
    await expect(target.write(FIRST, "replay", 0, data)).rejects.toThrow(message);
  const editOfDeleted = encoded(
    { kind: "putPage", ...PAGE, value: utf8("page") },
    { kind: "deletePage", ...PAGE },
    { kind: "editPage", ...PAGE, splices },
  );
  expect(await target.write(FIRST, "replay", 0, editOfDeleted)).toBe(3);
});

test("revisions continue above the time in microseconds, and above those of the backup", async () => {
  const revisionOfKey = async (): Promise<number> => {
    const request = { kind: "getWithRevision", key: utf8(KEY), consistency: "linearizable" } as const;
    return (await nodes[0]!.handler.send(request, "value")).revision!;
  };
  for (const revisionMax of [10, 2 ** 51]) {
    const floor = Math.max(revisionMax, (Date.now() - 1000) * 1000);
    await (await begun(CATALOG, revisionMax)).finish(CATALOG);
    await store.put(KEY, "x");
    expect(await revisionOfKey()).toBeGreaterThan(floor);
    await store.delete(KEY);
  }
});
