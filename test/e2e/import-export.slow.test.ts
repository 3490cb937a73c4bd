import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { Client, KeyspaceOptions } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { testSeed } from "../support/seed.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { storedData } from "../support/stored-data.ts";

const seed = testSeed("import-export");
const cluster = sharedCluster({ nodes: 1, shards: 4, flags: ["--step-mib", "17"] });
const directory = mkdtempSync(join(tmpdir(), "flotilla-import-"));
afterAll(() => rmSync(directory, { recursive: true }));

const pathOf = (name: string): string => join(directory, name);
const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

function file(name: string, records: readonly unknown[]): string {
  writeFileSync(pathOf(name), records.map((record) => `${JSON.stringify(record)}\n`).join(""));
  return pathOf(name);
}

async function run(...args: string[]) {
  const { code, output, errors } = await cli(cluster().addresses(), "--json", ...args);
  return { code, errors, ...JSON.parse(output || "{}") };
}

async function newKeyspace(name: string, options?: KeyspaceOptions): Promise<Client> {
  const client = await cluster().connect();
  await client.createKeyspace(name, options);
  return client.keyspace(name);
}

test("random keys of all types come back unchanged", async () => {
  const bytes = fc.oneof(
    fc.uint8Array(),
    fc.string({ unit: "binary" }),
    fc.constantFrom("\ufeffa", "007", "\r\n", '{"base64":"AA=="}'),
  );
  const several = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { minLength: 1 });
  const score = fc.double({ noNaN: true }).map((value) => String(value).replace("Infinity", "inf"));
  const command = fc.oneof(
    fc.tuple(fc.constant("SET"), fc.tuple(bytes)),
    fc.tuple(fc.constantFrom("RPUSH", "SADD"), several(bytes)),
    fc.tuple(
      fc.constant("HSET"),
      several(fc.tuple(bytes, bytes)).map((pairs) => pairs.flat()),
    ),
    fc.tuple(
      fc.constant("ZADD"),
      several(fc.tuple(fc.oneof(score, fc.constantFrom("inf", "-inf")), bytes)).map((pairs) => pairs.flat()),
    ),
    fc.tuple(
      fc.constant("XADD"),
      several(fc.tuple(bytes, bytes)).map((pairs) => ["*", ...pairs.flat()]),
    ),
  );
  const deadline = fc.option(fc.integer({ min: 4e12, max: 5e12 }));
  const [from, to] = [await newKeyspace("random"), await newKeyspace("random-copy")];
  for (const [key, [name, args], expiresAtMs] of fc.sample(fc.tuple(bytes, command, deadline), {
    seed,
    numRuns: 300,
  })) {
    await from.delete(key);
    await from.commandBytes([name, key, ...args]);
    if (expiresAtMs !== null) await from.expire(key, { expiresAtMs });
  }
  const expected = await storedData(from);
  const path = pathOf("random.JSONL");
  expect(await run("export", path, "--keyspace", "random")).toMatchObject({ code: 0, keys: expected.size });
  expect(await run("import", path, "--keyspace", "random-copy")).toMatchObject({
    code: 0,
    written: expected.size,
    errors: "",
  });
  expect(await storedData(to)).toEqual(expected);
});

test("keyspaces of each kind are created again, with siblings, counters and functions", async () => {
  const client = await cluster().connect();
  const kinds: Record<string, KeyspaceOptions> = {
    3: { colocated: true },
    lww: { mode: "quorum", read: "one" },
    carts: { mode: "quorum", conflicts: "siblings" },
    hits: { mode: "quorum", conflicts: "counter" },
  };
  for (const [name, options] of Object.entries(kinds)) {
    const keyspace = await newKeyspace(name, options);
    if (name === "hits") await keyspace.increment("k:1", 5);
    else for (const value of ["old", "new"]) await keyspace.put("k:1", value, { expiresAtMs: 4e12 });
  }
  const describe = async () => {
    const keyspaces = (await client.listKeyspaces()).filter(({ name }) => name in kinds);
    const { values } = await (await client.keyspace("carts")).getSiblings("k:1");
    const data = keyspaces.map(async (one) => ({
      ...one,
      id: 0,
      keys: await storedData(await client.keyspace(one.name)),
    }));
    return [
      await Promise.all(data),
      values.map(fromUtf8).sort(),
      await client.command(["FUNCTION", "LIST", "WITHCODE"]),
    ];
  };
  await client.command([
    "FUNCTION",
    "LOAD",
    "#!lua name=lib\nredis.register_function('one', function() return 1 end)",
  ]);
  for (const { name } of await client.listKeyspaces()) if (!(name in kinds)) await client.dropKeyspace(name);
  const expected = await describe();
  const path = pathOf("all.jsonl");
  expect(await run("export", path)).toMatchObject({ code: 0, keys: 4, libraries: 1 });
  for (const name of Object.keys(kinds)) await client.dropKeyspace(name);
  await client.command(["FUNCTION", "FLUSH"]);

  expect(await run("import", path, "--dry-run")).toMatchObject({ code: 0, dryRun: true, written: 4 });
  expect(await client.listKeyspaces()).toEqual([]);
  expect(await run("import", path)).toMatchObject({ code: 0, written: 4, libraries: { written: 1 } });
  expect(await run("import", path)).toMatchObject({ code: 0, existing: 4, libraries: { existing: 1 } });
  expect(await run("import", path, "--replace")).toMatchObject({ code: 0, written: 4 });
  expect(await describe()).toEqual(expected);
});

test("existing keys stay, the first duplicate wins, and --replace reverses both", async () => {
  const keyspace = await newKeyspace("kept");
  await keyspace.command(["SADD", "7", "a set"]);
  const records = range(10_000).map((at) => ({ key: at % 9000, value: at }));
  const path = file("kept.jsonl", [{ key: 0, value: "first" }, ...records]);
  expect(await run("import", path, "--keyspace", "kept", "--accept", "existing")).toMatchObject({
    code: 0,
    written: 8999,
    existing: 1002,
  });
  expect(await keyspace.command(["MGET", 0, 7, 8])).toEqual(["first", null, "8"]);
  expect(await run("import", path, "--keyspace", "kept", "--replace")).toMatchObject({
    written: 10_001,
    existing: 0,
  });
  expect(await keyspace.command(["MGET", 0, 7, 8])).toEqual(["9000", "9007", "9008"]);
});

test("what cannot be imported is listed, and the rest arrives", async () => {
  const keyspace = await newKeyspace("limits");
  const largest = "x".repeat(VALUE_BYTES_MAX);
  const path = file("limits.jsonl", [
    { key: "largest", value: largest },
    { key: "too large", value: `${largest}x` },
    { key: "k".repeat(65_536), value: "" },
    { key: "element", type: "list", value: [largest, "a", `${largest}x`] },
    { key: "k".repeat(65_535), type: "list", value: [largest, largest] },
    { key: "\x1b[2J", value: "", keyspace: "missing" },
    { key: "expired", value: "", expiresAtMs: 1 },
    { key: "twice", type: "set", value: ["a", "a"] },
    {
      key: "descending",
      type: "stream",
      value: [
        ["2-0", { a: 1 }],
        ["1-0", { a: 1 }],
      ],
    },
  ]);
  const result = await run("import", path, "--keyspace", "limits");
  expect(result).toMatchObject({ code: 1, written: 3, expired: 1, skipped: 5 });
  expect(result.problems.map(({ line }: { line: number }) => line)).toEqual([2, 3, 4, 6, 9]);
  expect(result.errors).toContain('skipped line 6, keyspace missing, key "\\x1b[2J": there is no keyspace');
  expect([...(await storedData(keyspace)).keys()].map((key) => key.slice(0, 7))).toEqual([
    "kkkkkkk",
    "largest",
    "twice",
  ]);
});

test("a user with one key pattern and no dangerous commands imports and exports its keys", async () => {
  const keyspace = await newKeyspace("shop");
  await keyspace.setUser("app", [
    "on",
    ">secret",
    "~app:*",
    "+@read",
    "+@write",
    "+@keyspace",
    "+select",
    "-@dangerous",
    "-dump",
  ]);
  writeFileSync(pathOf("password"), "secret");
  const login = ["--user", "app", "--password-file", pathOf("password"), "--keyspace", "shop"];
  const pending = [{ id: "1-1", deliveredMs: 5, deliveries: 2 }];
  const groups = [
    {
      name: "g",
      lastId: "1-1",
      entriesRead: 1,
      consumers: [{ name: "c", seenMs: 5, activeMs: 5, pending }],
    },
  ];
  const records = [
    { key: "app:empty", type: "stream", value: [] },
    { key: "app:hash", type: "hash", value: [["a", "1"]] },
    {
      key: "app:stream",
      type: "stream",
      value: [["1-1", ["a", "1"]]],
      stream: { lastId: "3-0", maxDeletedId: "2-0", entriesAdded: 2, groups },
    },
    { key: "app:text", value: "1" },
  ];
  const path = file("shop.jsonl", [...records, { key: "other", value: "1" }]);
  expect(await run("import", path, ...login)).toMatchObject({
    code: 1,
    written: 4,
    problems: [{ key: "other" }],
  });
  const out = pathOf("shop-out.jsonl");
  await keyspace.put("other", "1");
  expect(await run("export", out, ...login)).toMatchObject({ code: 1, keys: 4, skipped: 1 });
  expect(await run("export", out, "--replace", "--prefix", "app:", ...login)).toMatchObject({
    code: 0,
    keys: 4,
  });
  // Without RESTORE, consumers get the time of the import.
  const text = readFileSync(out, "utf8").replace(/"(seen|active)Ms":\d+/g, '"$1Ms":5');
  expect(
    text
      .split("\n")
      .slice(1, -2)
      .sort()
      .map((line) => JSON.parse(line)),
  ).toMatchObject(records);
  expect(await run("export", out)).toMatchObject({ code: 1, error: { code: "EEXIST" } });
});
