/** Commands on many keys are atomic up to the limits of a step. Beyond them, most are refused. */
import { describe, expect, test } from "bun:test";
import { keyPerShard } from "../support/server/groups.ts";
import type { MemoryNodeOptions } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { waitFor } from "../support/server/wait-for.ts";

const start = serverPerTest();
const SHARDS = 4;
const [A, , , Z] = keyPerShard(SHARDS, "t:") as [string, string, string, string];
const named = (count: number): string[] => Array.from({ length: count }, (_, i) => `key:${i}`);
const mset = (keys: readonly string[], value: string): string[] => [
  "MSET",
  ...keys.flatMap((key) => [key, value]),
];

/** Returns the replies that `read` has got while `write` ran. */
async function observe(
  port: number,
  read: (client: RespClient) => Promise<string>,
  write: (client: RespClient) => Promise<void>,
): Promise<Set<string>> {
  using reader = await RespClient.connect(port);
  using writer = await RespClient.connect(port);
  const seen = new Set<string>();
  let isOver = false;
  const writing = write(writer).finally(() => {
    isOver = true;
  });
  while (!isOver) seen.add(await read(reader));
  await writing;
  return seen;
}

async function run(client: RespClient, command: readonly string[]): Promise<string> {
  return (await client.pipeline([command]))[0]!;
}

describe.each<[string, MemoryNodeOptions]>([
  ["one group", { shards: SHARDS, groups: 1 }],
  ["several groups", { shards: SHARDS }],
])("with %s", (_name, options) => {
  test("MSET, DEL and FLUSHALL of many keys are atomic", async () => {
    const { port } = await start({}, options);
    const keys = named(12_000);
    const sample = keys.filter((_, i) => i % 500 === 0);
    const seen = await observe(
      port,
      (client) => client.call("EXISTS", ...sample),
      async (client) => {
        expect(await run(client, mset(keys, "v"))).toBe("+OK");
        expect(await run(client, ["DEL", ...keys])).toBe(`:${keys.length}`);
        for (let i = 0; i < 20; i++) {
          await run(client, mset(sample, "v"));
          expect(await client.call("FLUSHALL")).toBe("+OK");
        }
      },
    );
    expect(seen).toEqual(new Set([":0", `:${sample.length}`]));
  });

  test("KEYS lists a key once while it is renamed", async () => {
    const { port } = await start({}, options);
    using client = await RespClient.connect(port);
    await run(client, mset([A, ...named(3000)], "v"));
    let reads = 0;
    const seen = await observe(
      port,
      async (reader) => {
        reads++;
        return (await reader.call("KEYS", "?:*")).split("\r\n")[0]!;
      },
      async (writer) => {
        while (reads < 20)
          for (const names of [
            [A, Z],
            [Z, A],
          ])
            await writer.call("RENAME", ...names);
      },
    );
    expect(seen).toEqual(new Set(["*1"]));
  });

  test("MGET is atomic after READONLY", async () => {
    const { port, handler } = await start({}, options);
    using client = await RespClient.connect(port);
    await client.pipeline([["MSET", A, "1", Z, "2"], ["READONLY"]]);
    const before = handler.executed;
    handler.held = [];
    const { held } = handler;
    const reply = client.call("MGET", A, Z);
    await waitFor(() => handler.executed > before && held.length > 0);
    expect(held.map(({ request }) => request.kind)).toEqual(["query"]);
    handler.held = undefined;
    handler.release(held[0]!);
    expect(await reply).toBe("*2\r\n$1\r\n1\r\n$1\r\n2");
  });
});

test("beyond the limit of a step across groups, MSET is refused, and MGET, EXISTS and DEL run in parts", async () => {
  const { port } = await start({}, { shards: SHARDS });
  using client = await RespClient.connect(port);
  const value = "v".repeat(7 * 1024 * 1024);
  expect(await client.call("MSET", A, value, Z, value, "third", value)).toMatch(/^-ERR .*--step-mib/);
  expect(await client.call("EXISTS", A, Z)).toBe(":0");
  expect(await client.call("MSET", A, value, Z, value)).toBe("+OK");
  expect((await client.call("MGET", A, Z, A)).length).toBeGreaterThan(3 * value.length);
  const long = named(220).map((key) => key.padEnd(60_000, "x"));
  await client.pipeline(long.map((key) => ["SET", key, "v"]));
  expect(await client.call("EXISTS", ...long)).toBe(":220");
  expect(await client.call("KEYS", "key:*")).toStartWith("*220\r\n");
  expect(await client.call("DEL", ...long)).toBe(":220");
});

test("in one group, an MSET that reaches a limit changes nothing, and a DEL runs in parts", async () => {
  const timings = { tickMs: 5, commandCpuMs: 1 };
  const { port, handler } = await start({}, { shards: SHARDS, groups: 1, timings });
  using client = await RespClient.connect(port);
  const keys = named(20_000);
  expect(await run(client, mset(keys, "v"))).toContain("nothing was changed");
  expect(await handler.keys()).toEqual([]);
  await client.pipeline(keys.slice(0, 10).map((key) => ["SET", key, "v"]));
  expect(await run(client, ["DEL", ...keys])).toBe(":10");
});

test("FLUSHALL needs no permission for FLUSHDB, and empties the other databases too", async () => {
  using client = await RespClient.connect((await start({}, { shards: SHARDS })).port);
  const replies = await client.pipeline(
    "SET a 1,SELECT 1,SET b 1,ACL SETUSER u on >pw +flushall +select +dbsize,AUTH u pw,FLUSHALL,DBSIZE,SELECT 0,DBSIZE"
      .split(",")
      .map((line) => line.split(" ")),
  );
  expect(replies.slice(-4)).toEqual(["+OK", ":0", "+OK", ":0"]);
});
