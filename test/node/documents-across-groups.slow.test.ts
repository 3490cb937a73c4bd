/** The coordinator fetches the text of a document only for a command that reads it. */

import { afterAll, beforeEach, expect, test } from "bun:test";
import { DEFAULT_BACKLOG } from "../../src/memory/memory-shares.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const TEXT = JSON.stringify({ n: 1, text: "x".repeat(90_000) });
const KEYS = Array.from(
  { length: Math.ceil(DEFAULT_BACKLOG.queuedBytesMax / TEXT.length) + 10 },
  (_, i) => `doc:${i}`,
);
const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 4 }))[0]!;
const client = await RespClient.connect(port);
const block = async (...lines: string[]) =>
  (await client.pipeline(["MULTI", ...lines, "EXEC"].map((line) => line.split(" ")))).at(-1);
afterAll(() => {
  client.raw.close();
  return node.stop();
});
beforeEach(() => client.call("FLUSHDB"));

test.each(["DEL", "UNLINK"])("%s deletes more documents than the coordinator may fetch", async (command) => {
  await client.pipeline(KEYS.map((key) => ["JSON.SET", key, "$", TEXT]));
  await client.call("EXPIRE", KEYS[0]!, "1000");
  expect(await client.call(command, ...KEYS)).toBe(`:${KEYS.length}`);
  expect(await client.call("DBSIZE")).toBe(":0");
});

test("a document that a transaction has locked without its text keeps its type and content", async () => {
  await client.pipeline(["a", "b", "c", "d"].map((key) => ["JSON.SET", key, "$", TEXT]));
  await client.call("WATCH", "a", "b", "c", "d");
  const script = "return{redis.call('TYPE','b').ok,redis.call('JSON.NUMINCRBY','c','$.n',1)}";
  const reply = await block("EXISTS a b c d", `EVAL ${script} 0`, "MSET a 1 e 2", "GET a", "MGET b d");
  expect(reply).toBe("*5\r\n:4\r\n*2\r\n$9\r\nReJSON-RL\r\n$3\r\n[2]\r\n+OK\r\n$1\r\n1\r\n*2\r\n$-1\r\n$-1");
  expect(await block("EXISTS a b", "GET b")).toStartWith("*2\r\n:2\r\n-WRONGTYPE");
});
