/** Search on several groups, and with the features that concern all keys. */
import { afterAll, describe, expect, test } from "bun:test";
import { CURSORS_MAX } from "../../src/server/redis/search/cursors.ts";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const COUNT = 600;
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);
const colorOf = (number: number) => `c${number % 3}`;

describe.each([
  ["fits into memory", 64 * 1024 * 1024],
  ["does not fit into memory", 16 * 1024],
])("an index that %s", async (_, bytesMax) => {
  const indexMemory = { ownBytes: bytesMax, bytesMax };
  const nodes = await startMemoryNodes(3, {
    shards: 8,
    groups: 4,
    indexMemory,
    secrets: () => ["s".repeat(32)],
    timings: { tickMs: 100 },
  });
  const [writer, reader] = (await Promise.all(
    nodes.slice(1).map(({ port }) => SearchClient.connect(port)),
  )) as [SearchClient, SearchClient];
  afterAll(async () => {
    for (const client of [writer, reader]) client[Symbol.dispose]();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  });

  /** Half of the documents are older than the index. */
  async function load(name: string): Promise<void> {
    const write = (number: number) => [
      "HSET",
      `${name}:${number}`,
      "n",
      String(number),
      "color",
      colorOf(number),
    ];
    await writer.runAll(numbers(0, COUNT / 2).map(write));
    await writer.run(`FT.CREATE ${name} PREFIX 1 ${name}: SCHEMA n NUMERIC color TAG`);
    await writer.runAll(numbers(COUNT / 2, COUNT).map(write));
  }
  const total = async (name: string, query = "*") =>
    Number((await reader.search(name, query, "LIMIT 0 0"))[0]);

  test("gives pages that fit together, with and without an order", async () => {
    await load("pages");
    const page = (from: number, order: string) =>
      reader.search("pages", "*", `${order} LIMIT ${from} 100 RETURN 1 n`);
    for (const order of ["SORTBY n", "SORTBY color DESC", ""]) {
      const found: number[] = [];
      for (let from = 0; from < COUNT; from += 100)
        for (const item of await page(from, order)) if (Array.isArray(item)) found.push(Number(item[1]));
      expect(order === "SORTBY n" ? found : found.toSorted((a, b) => a - b)).toEqual(numbers(0, COUNT));
    }
    const info = await reader.info("pages");
    expect(info.num_docs).toBe(String(COUNT));
    expect(Number(info.missing_index_memory_sz_mb) > 0).toBe(bytesMax < 1024 * 1024);
  });

  test("follows every kind of write at once", async () => {
    await load("writes");
    for (const [line, change] of [
      ["HSET writes:1 color c0", 1],
      ["HDEL writes:0 color", -1],
      ["UNLINK writes:3 writes:6", -2],
      ["RENAME writes:9 elsewhere", -1],
      ["COPY elsewhere writes:copy", 1],
      ["SET writes:12 text", -1],
      ["HSET writes:15 n invalid", -1],
      ["HSET writes:15 n 15", 1],
      ["EXPIRE writes:21 1000", 0],
      ["EVAL redis.call('hset',KEYS[1],'color','c0') 1 writes:2", 1],
    ] as const) {
      const before = await total("writes", "@color:{c0}");
      await writer.run(line);
      expect(await total("writes", "@color:{c0}"), line).toBe(before + change);
    }
  });

  test("has a large document whole, in its last version, and frees its memory", async () => {
    await writer.run("FT.CREATE large PREFIX 1 large: SCHEMA words TEXT tags TAG");
    const terms = (letter: string) =>
      numbers(0, 40_000)
        .map((number) => letter + number)
        .join(",");
    const memoryMib = async () => Number((await reader.info("large")).total_index_memory_sz_mb);
    await writer.runAll([
      ["HSET", "large:a", "words", terms("a"), "tags", terms("a")],
      ["HSET", "large:a", "words", terms("b"), "tags", terms("b")],
      ["HSET", "large:b", "words", "small"],
    ]);
    expect(await reader.found("large", '"b2047 b2048" b39999 @tags:{b2048} @tags:{b39999} -a0')).toBe("a");
    await writer.run("DEL large:a");
    await eventually("the memory is freed", async () => (await memoryMib()) < 0.1);
  });

  test("hides expired keys and fields as soon as reads do", async () => {
    await load("expiry");
    await writer.runAll([
      ["PEXPIRE", "expiry:0", "30"],
      ["HPEXPIRE", "expiry:3", "30", "FIELDS", "1", "color"],
    ]);
    await eventually("the field expires", async () => (await writer.run("HEXISTS expiry:3 color")) === "0");
    await eventually("the key expires", async () => (await writer.run("EXISTS expiry:0")) === "0");
    expect([await total("expiry"), await total("expiry", "@color:{c0}")]).toEqual([COUNT - 1, COUNT / 3 - 2]);
  });

  test("is dropped with its documents by DD, and with its database by FLUSHDB", async () => {
    await load("dropped");
    await writer.run("SET dropped:string kept");
    await reader.run("FT.DROPINDEX dropped DD");
    expect(await writer.run("KEYS dropped:*")).toEqual(["dropped:string"]);
    await expect(writer.info("dropped")).rejects.toThrow("Unknown index name");

    const others = await reader.run("FT._LIST");
    using other = await SearchClient.connect(nodes[0]!.port);
    await other.run("SELECT 2");
    await other.run("FT.CREATE own SCHEMA n NUMERIC");
    expect(await other.run("FT._LIST")).toEqual(["own"]);
    await other.run("FLUSHDB");
    expect(await other.run("FT._LIST")).toEqual([]);
    expect(await reader.run("FT._LIST")).toEqual(others);
  });

  test("is hidden from a user who may not read all its keys", async () => {
    await load("secret");
    await writer.run("FT.CREATE public PREFIX 1 secret:1 SCHEMA n NUMERIC");
    await writer.run("ACL SETUSER guest on >a-long-password +@all %R~secret:1*");
    using guest = await SearchClient.connect(nodes[1]!.port);
    await guest.run("AUTH guest a-long-password");
    expect(await guest.run("FT._LIST")).toEqual(["public"]);
    expect(await guest.found("public", "@n:[0 10]")).toBe("1 10");
    for (const line of [
      "FT.SEARCH secret *",
      "FT.INFO secret",
      "FT.DROPINDEX secret",
      "FT.DROPINDEX public DD",
    ])
      await expect(guest.run(line), line).rejects.toThrow("NOPERM");
    await expect(guest.run("FT.CREATE all SCHEMA n NUMERIC")).rejects.toThrow("NOPERM");
  });
});

test("a user with too many cursors does not keep other users from opening one", async () => {
  const [first] = await startMemoryNodes(1, { secrets: () => ["s".repeat(32)] });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => first!.node.stop());
  using owner = await SearchClient.connect(first!.port);
  await owner.run("FT.CREATE pair SCHEMA n NUMERIC");
  await owner.runAll(["a", "b"].map((key) => ["HSET", key, "n", "1"]));
  await owner.run("ACL SETUSER guest on >a-long-password +@read ~*");
  using guest = await SearchClient.connect(first!.port);
  await guest.run("AUTH guest a-long-password");
  const open = "FT.AGGREGATE pair * WITHCURSOR COUNT 1";
  const [, id] = (await guest.run(open)) as [unknown, string];
  await guest.runAll(Array(CURSORS_MAX - 1).fill(open.split(" ")));
  await expect(guest.run(open)).rejects.toThrow("Too many cursors");
  await owner.run(open);
  await guest.run(`FT.CURSOR READ pair ${id}`);
  await guest.run(open);
});
