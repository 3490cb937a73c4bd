import { afterAll, beforeEach, expect, test } from "bun:test";
import { keyPerShard, split } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const MIB = 1024 * 1024;
const KEYS = keyPerShard(64);
const entry = (await startMemoryNodes(1, { shards: 64, groups: 1 }))[0]!;
const client = await RespClient.connect(entry.port);
afterAll(() => {
  client[Symbol.dispose]();
  return entry.node.stop();
});

/** The number of data requests that the connection has sent. One request is atomic. */
let requests = 0;
const release = entry.handler.release.bind(entry.handler);
entry.handler.release = (held) => {
  if (held.request.kind !== "topology") requests++;
  release(held);
};
beforeEach(() => client.call("FLUSHDB"));

async function inOneRequest(...command: string[]): Promise<string> {
  requests = 0;
  const reply = await client.call(...command);
  expect(requests).toBe(1);
  return reply;
}

const pairs = (keys: readonly string[], value: string) => keys.flatMap((key) => [key, value]);

test.each([
  [10_000, 1],
  [5, MIB],
])("MSET, MGET and DEL are atomic for %d values of %d bytes", async (count, bytes) => {
  const keys = Array.from({ length: count }, (_, n) => `key${n}`);
  expect(await inOneRequest("MSET", ...pairs(keys, "v".repeat(bytes)))).toBe("+OK");
  expect((await inOneRequest("MGET", ...keys)).split(`$${bytes}\r\n`).length).toBe(count + 1);
  expect(await client.call("DBSIZE")).toBe(`:${count}`);
  expect(await inOneRequest("DEL", ...keys)).toBe(`:${count}`);
});

test("the largest MSET is one request, and MGET still works beyond the size of a request", async () => {
  const keys = KEYS.slice(0, 13);
  expect(await inOneRequest("MSET", ...pairs(keys, "v".repeat(MIB)))).toBe("+OK");
  expect((await client.call("MGET", ...keys)).length).toBeGreaterThan(13 * MIB);
});

test("KEYS, DBSIZE and a SCAN that fits into one reply read all shards in one request", async () => {
  await client.call("MSET", ...pairs([...KEYS, "a1", "a2"], "v"));
  const found = "*2\r\n$2\r\na1\r\n$2\r\na2";
  expect(await inOneRequest("DBSIZE")).toBe(":66");
  expect(await inOneRequest("KEYS", "a*")).toBe(found);
  expect(await inOneRequest("SCAN", "0", "MATCH", "a*")).toBe(`*2\r\n$1\r\n0\r\n${found}`);
});

test("a longer SCAN returns each key once, also across a split", async () => {
  await client.call("MSET", ...pairs(KEYS, "v"));
  const found: string[] = [];
  let cursor = "0";
  do {
    const lines = (await client.call("SCAN", cursor)).split("\r\n");
    cursor = lines[2]!;
    found.push(...lines.filter((line) => line.startsWith("k")));
    await split(entry, 32);
  } while (cursor !== "0");
  expect(found.sort()).toEqual(KEYS.toSorted());
});
