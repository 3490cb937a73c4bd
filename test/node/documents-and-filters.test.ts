/** JSON documents and Bloom filters through node-redis, and with the features that concern all keys. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createClient, RESP_TYPES } from "redis";
import { connect } from "../../src/client/client.ts";
import { COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

// The long tick prevents elections on a busy machine, which would abort WATCH and invalidate all keys.
const nodes = await startMemoryNodes(3, { shards: 4, groups: 2, timings: { tickMs: 100 } });
const [first, second] = nodes.map(({ port }) => port) as [number, number];
const client = await connect(`127.0.0.1:${first}`);
const writer = await RespClient.connect(second);
afterAll(async () => {
  client.close();
  writer.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

const run = (connection: RespClient, ...lines: string[]): Promise<string[]> =>
  connection.pipeline(lines.map((line) => line.split(" ")));

describe.each([2, 3] as const)("node-redis in RESP%i", (RESP) => {
  const redis = createClient({ url: `redis://127.0.0.1:${first}`, RESP });
  beforeAll(() => redis.connect());
  afterAll(() => redis.destroy());

  test("runs its JSON commands", async () => {
    const { json } = redis;
    const [a, b] = [`a${RESP}`, `b${RESP}`];
    const user = { name: 'A "d"\u{1f600}', tags: ["x"], age: 36, isNew: true, "a.b": { c: null } };
    expect(await json.set(a, "$", user)).toBe("OK");
    expect(await json.set(a, "$", 1, { condition: "NX" })).toBeNull();
    expect(await json.get(a)).toEqual(user);
    expect(await json.get(a, { path: ["$.age", '$["a.b"].c'] })).toEqual({
      "$.age": [36],
      '$["a.b"].c': [null],
    });
    expect(await json.type(a, { path: "$.*" })).toEqual(["string", "array", "integer", "boolean", "object"]);
    expect(await json.objKeys(a, { path: "$" })).toEqual([Object.keys(user)]);
    expect(await json.objLen(a)).toBe(5);
    expect(await json.numIncrBy(a, "$.age", 1)).toEqual([37]);
    expect(await json.numMultBy(a, "$.age", 0.5)).toEqual([18.5]);
    expect<unknown>(await json.toggle(a, "$.isNew")).toEqual([0]);
    expect(await json.strAppend(a, "yz", { path: "$.tags[0]" })).toEqual([3]);
    expect(await json.strLen(a, { path: "$.tags[0]" })).toEqual([3]);
    expect(await json.arrAppend(a, "$.tags", 1, { b: 2 })).toEqual([3]);
    expect(await json.arrInsert(a, "$.tags", 0, "w")).toEqual([4]);
    expect(await json.arrIndex(a, "$.tags", "xyz")).toEqual([1]);
    expect(await json.arrPop(a, { path: "$.tags" })).toEqual([{ b: 2 }]);
    expect(await json.arrTrim(a, "$.tags", 1, 2)).toEqual([2]);
    expect(await json.arrLen(a, { path: "$.tags" })).toEqual([2]);
    expect(await json.debugMemory(a)).toBeGreaterThan(0);
    expect(await json.merge(a, "$", { name: null, city: "London" })).toBe("OK");
    expect(await json.clear(a, { path: "$.age" })).toBe(1);
    expect(await json.del(a, { path: '$["a.b"]' })).toBe(1);
    expect(await json.get(a)).toEqual({ tags: ["xyz", 1], age: 0, isNew: false, city: "London" });
    const items = [
      { key: a, path: "$.age", value: 1 },
      { key: b, path: "$", value: { age: 2 } },
    ];
    expect(await json.mSet(items)).toBe("OK");
    expect(await json.mGet([a, "missing", b], "$.age")).toEqual([[1], null, [2]]);
    expect(await json.forget(b)).toBe(1);
    expect(await json.get(b)).toBeNull();
    const block = redis.multi().json.set(b, "$", [1]).json.arrAppend(b, "$", 2).json.get(b);
    expect<unknown>(await block.exec()).toEqual(["OK", [2], [1, 2]]);
  });

  test("runs its Bloom commands", async () => {
    const { bf } = redis;
    const [key, copy] = [`filter${RESP}`, `copy${RESP}`];
    expect(await bf.reserve(key, 0.0001, 100, { EXPANSION: 4 })).toBe("OK");
    expect([await bf.add(key, "a"), await bf.add(key, "a")]).toEqual([true, false]);
    expect(await bf.mAdd(key, ["a", "b"])).toEqual([false, true]);
    expect(await bf.insert(key, ["b", "c"], { NOCREATE: true })).toEqual([false, true]);
    expect([await bf.exists(key, "a"), await bf.exists(key, "z")]).toEqual([true, false]);
    expect(await bf.card(key)).toBe(3);
    const info = await bf.info(key);
    expect(info).toMatchObject({ Capacity: 100, "Number of items inserted": 3, "Expansion rate": 4 });
    const binary = redis.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
    for (let dump = await binary.bf.scanDump(key, 0); dump.iterator !== 0; ) {
      expect(await bf.loadChunk(copy, dump.iterator, dump.chunk)).toBe("OK");
      dump = await binary.bf.scanDump(key, dump.iterator);
    }
    expect(await bf.mExists(copy, ["a", "z", "c"])).toEqual([true, false, true]);
    expect(await bf.info(copy)).toEqual(info);
  });
});

/** The log has an edit of a long value as a splice, and a short value whole. */
const documentOf = (padding: number): string =>
  `{"n":1,"s":"a","b":true,"l":[1,2,3],"p":"${"x".repeat(padding)}"}`;

/** Every write, with `k` for its key, and its keyspace event. Redis has no events for Bloom filters. */
const EDITS: readonly (readonly [command: string, event?: string])[] = [
  ["JSON.SET k $.n 2", "json.set"],
  ["JSON.SET k $ [1]", "json.set"],
  ["JSON.MSET k $.n 2", "json.mset"],
  ['JSON.MERGE k $ {"n":2}', "json.merge"],
  ["JSON.DEL k $.n", "json.del"],
  ["JSON.FORGET k $.n", "json.del"],
  ["JSON.CLEAR k $.l", "json.clear"],
  ["JSON.TOGGLE k $.b", "json.toggle"],
  ["JSON.NUMINCRBY k $.n 2", "json.numincrby"],
  ["JSON.NUMMULTBY k $.n 2", "json.nummultby"],
  ['JSON.STRAPPEND k $.s "b"', "json.strappend"],
  ["JSON.ARRAPPEND k $.l 4", "json.arrappend"],
  ["JSON.ARRINSERT k $.l 0 4", "json.arrinsert"],
  ["JSON.ARRPOP k $.l", "json.arrpop"],
  ["JSON.ARRTRIM k $.l 0 0", "json.arrtrim"],
  ["BF.ADD k new"],
  ["BF.MADD k new newer"],
  ["BF.INSERT k ITEMS new"],
];

describe.each([
  ["short", 1],
  ["long", 5000],
])("an edit of a %s value", (size, padding) => {
  test.each(EDITS)("%s keeps the TTL, and reaches all who observe the key", async (command, ...[event]) => {
    const key = `${size}:${command.replaceAll(/\W/g, "")}`;
    const isDocument = command.startsWith("JSON");
    const items = Array.from({ length: Math.ceil(padding / 50) }, (_, i) => i).join(" ");
    const create = isDocument
      ? `JSON.SET ${key} $ ${documentOf(padding)}`
      : `BF.INSERT ${key} CAPACITY ${100 * padding} ITEMS ${items}`;
    using subscriber = await RespClient.connect(first);
    await subscriber.call("SUBSCRIBE", `__keyspace@0__:${key}`);
    const nextEvent = async () => (await subscriber.next()).split("\r\n").at(-1);
    using watcher = client.watch({ prefix: key });
    await watcher.ready;
    await run(writer, create, `PEXPIREAT ${key} 8000000000000`);
    while ((await nextEvent()) !== "expire");
    using cache = await RespClient.connect(first);
    await run(cache, "HELLO 3", "CLIENT TRACKING ON", `${isDocument ? "JSON.GET" : "BF.CARD"} ${key}`);
    using guarded = await RespClient.connect(first);
    await guarded.call("WATCH", key);

    expect(await writer.call(...command.split(" ").with(1, key))).not.toStartWith("-");
    expect(await cache.next()).toBe(`>2\r\n$10\r\ninvalidate\r\n*1\r\n$${key.length}\r\n${key}`);
    expect((await run(guarded, "MULTI", `DEL ${key}`, "EXEC")).at(-1)).toBe("*-1");
    expect(await run(writer, `PEXPIRETIME ${key}`, `DEL ${key}`)).toEqual([":8000000000000", ":1"]);
    if (event !== undefined) expect(await nextEvent()).toBe(event);
    expect(await nextEvent()).toBe("del");
    const updates: unknown[] = [];
    for await (const change of watcher) {
      if (change.kind === "delete") break;
      if (change.kind === "update" && change.operation !== "expire") updates.push(change.type);
    }
    expect(updates).toEqual(Array(2).fill(isDocument ? "json" : "bloom"));
  });
});

test("a write that changes nothing does not abort a transaction", async () => {
  await run(writer, `JSON.SET {same}d $ ${documentOf(1)}`, "BF.ADD {same}f a");
  using guarded = await RespClient.connect(first);
  await guarded.call("WATCH", "{same}d", "{same}f");
  await run(
    writer,
    "JSON.SET {same}d $ 1 NX",
    "JSON.DEL {same}d $.none",
    "JSON.SET {same}d $ {",
    "BF.ADD {same}f a",
  );
  expect((await run(guarded, "MULTI", "BF.CARD {same}f", "EXEC")).at(-1)).toBe("*1\r\n:1");
});

test("both types expire, and a new key of the same name starts empty and without a TTL", async () => {
  using subscriber = await RespClient.connect(first);
  await subscriber.call("SUBSCRIBE", "__keyevent@0__:expired");
  const items = Array.from({ length: 100 }, (_, i) => i).join(" ");
  await run(writer, `JSON.SET d $ ${documentOf(5000)}`, `BF.INSERT f CAPACITY 100000 ITEMS ${items}`);
  await run(writer, "PEXPIRE d 1", "PEXPIRE f 1");
  const expired = [await subscriber.next(), await subscriber.next()].map((message) => message.at(-1));
  expect(expired.sort()).toEqual(["d", "f"]);
  expect(await run(writer, "JSON.GET d", "BF.EXISTS f 1")).toEqual(["$-1", ":0"]);
  expect(await run(writer, "JSON.SET d $ 1 NX", "BF.ADD f 1", "BF.EXISTS f 2", "TTL d", "TTL f")).toEqual([
    "+OK",
    ":1",
    ":0",
    ":-1",
    ":-1",
  ]);
});

test("a leaderless keyspace refuses every command of both types", async () => {
  await client.createKeyspace("lww", { mode: "quorum", conflicts: "lww" });
  using connection = await RespClient.connect(first);
  await eventually(
    "the node knows the keyspace",
    async () => (await connection.call("SELECT", "lww")) === "+OK",
  );
  const commands = COMMANDS.filter(
    ({ row }) => ["json", "bloom"].includes(row.group) && row.keys !== undefined,
  );
  expect(commands.length).toBeGreaterThan(30);
  for (const { name, arity } of commands.filter(({ name }) => name !== "json.debug"))
    expect(await connection.call(name, ...Array(Math.abs(arity) - 1).fill("1")), name).toContain(
      "leaderless",
    );
  expect(await connection.call("EXISTS", "1")).toBe(":0");
});

test.each([
  ["documents", "6", (key: string) => ["JSON.SET", key, "$", `["${"x".repeat(500)}"]`]],
  ["filters", "7", (key: string) => ["BF.MADD", key, "a", "b", "c", "d"]],
])("a cache evicts old %s", async (_, database, write) => {
  using connection = await RespClient.connect(first);
  await client.createKeyspace(database);
  await client.limitKeyspace(database, { bytes: 16_384, whenFull: "evict" });
  await eventually(
    "the node knows the keyspace",
    async () => (await connection.call("SELECT", database)) === "+OK",
  );
  const keys = Array.from({ length: 200 }, (_, i) => `key${i}`);
  const replies = await connection.pipeline(keys.map(write));
  expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  const count = async () => Number((await connection.call("EXISTS", ...keys)).slice(1));
  await eventually("half of the keys are evicted", async () => (await count()) < 100);
  expect(await count()).toBeGreaterThan(5);
});
