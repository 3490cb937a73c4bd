import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client, CommandArgument } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { storedData } from "../support/stored-data.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-import-"));
afterAll(() => rmSync(directory, { recursive: true }));

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

async function run(...args: string[]) {
  const { code, output } = await cli(cluster().addresses(), "--json", ...args);
  return { code, ...JSON.parse(output || "{}") };
}

/** Its groups have a pending entry that was deleted, an idle consumer, and an unknown position. */
async function fillStream(client: Client, key: string, length: number, text: string): Promise<void> {
  const add = (at: number) => client.command(["XADD", key, `${at + 1}-1`, "f", text, "f", at]);
  // The timeout of a command includes its wait for all earlier ones.
  for (const rest = range(length); rest.length > 0; ) await Promise.all(rest.splice(0, 500).map(add));
  await client.command(["XGROUP", "CREATE", key, "workers", 0]);
  await client.command(["XGROUP", "CREATE", key, Uint8Array.of(0xff), "2-1"]);
  await client.command(["XGROUP", "CREATECONSUMER", key, "workers", "idle"]);
  for (const [name, count] of [
    ["ada", 3],
    ["bob", 2000],
    ["cy", 2000],
    ["dee", 2000],
  ] as const)
    await client.command(["XREADGROUP", "GROUP", "workers", name, "COUNT", count, "STREAMS", key, ">"]);
  await client.command(["XCLAIM", key, "workers", "bob", 0, "1-1", "TIME", 12345, "RETRYCOUNT", 7]);
  await client.command(["XDEL", key, "2-1", `${length}-1`]);
}

test("large collections and streams with groups come back unchanged, and only whole", async () => {
  const client = await cluster().connect();
  for (const name of ["large", "large-copy"]) await client.createKeyspace(name);
  const [from, to] = [await client.keyspace("large"), await client.keyspace("large-copy")];
  const members = range(6000).map((at) => `${at}`.padEnd(750, "."));
  const commands: CommandArgument[][] = [
    ["RPUSH", "list", ...members],
    ["SADD", "{tag}set", ...members],
    ["HSET", "hash{", ...members.flatMap((member, at) => [at, member])],
    ["ZADD", "{}zset", ...members.flatMap((member, at) => [at / 7, member])],
    ["PEXPIREAT", "list", 4e12],
    ["XGROUP", "CREATE", "empty", "g", "$", "MKSTREAM"],
  ];
  for (const command of commands) await from.command(command);
  await fillStream(from, "small", 10, "x");
  await fillStream(from, "stream", 6100, members[0]!);
  const expected = await storedData(from);
  const path = join(directory, "large.jsonl");
  expect(await run("export", path, "--keyspace", "large")).toMatchObject({ code: 0, keys: 7 });

  const lines = readFileSync(path, "utf8").split("\n");
  writeFileSync(
    join(directory, "cut.jsonl"),
    lines.slice(0, lines.findIndex((line) => line.startsWith('{"key":"list"')) + 3).join("\n"),
  );
  const cut = await run("import", join(directory, "cut.jsonl"), "--keyspace", "large-copy");
  expect(cut).toMatchObject({ code: 1, error: { message: expect.stringContaining("is incomplete") } });
  const early = await to.command<string[]>(["KEYS", "*"]);
  expect(early.filter((key) => key.startsWith("list"))).toEqual([]);

  expect(await run("import", path, "--keyspace", "large-copy")).toMatchObject({
    code: 0,
    written: 7 - early.length,
    existing: early.length,
  });
  expect(await storedData(to)).toEqual(expected);
  await to.command(["RPUSH", "list", "more"]);
  expect(await run("import", path, "--keyspace", "large-copy", "--replace")).toMatchObject({
    code: 0,
    written: 7,
  });
  expect(await storedData(to)).toEqual(expected);
});

test("collections with one element of the largest size come back unchanged", async () => {
  const client = await cluster().connect();
  for (const name of ["largest", "largest-copy"]) await client.createKeyspace(name);
  const [from, to] = [await client.keyspace("largest"), await client.keyspace("largest-copy")];
  const element = "x".repeat(8 * 2 ** 20);
  for (const command of [
    ["RPUSH", "list"],
    ["SADD", "set"],
    ["HSET", "hash", "f"],
  ])
    await from.command([...command, element]);
  const path = join(directory, "largest.rdb");
  expect(await run("export", path, "--keyspace", "largest")).toMatchObject({ code: 0, keys: 3 });
  expect(await run("import", path, "--keyspace", "largest-copy")).toMatchObject({ code: 0, written: 3 });
  expect(Bun.deepEquals(await storedData(to), await storedData(from))).toBe(true);
});
