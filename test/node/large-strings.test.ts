/** A long string is stored in chunks. Every other feature must still see the whole string. */

import { afterAll, beforeEach, expect, spyOn, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import { connect } from "../../src/client/client.ts";
import { checkStoredKeys } from "../sim/checks/stored-keys.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const BYTES = 200_000;
const { node, port } = (await startMemoryNodes(1, { shards: 2, groups: 2 }))[0]!;
const client = await connect(`127.0.0.1:${port}`);
const redis = await RespClient.connect(port);
const run = (line: string) => redis.call(...line.split(" "));
afterAll(() => {
  client.close();
  redis.raw.close();
  return node.stop();
});
beforeEach(async () => {
  await run("FLUSHALL");
  await run(`SETRANGE a ${BYTES - 1} .`);
  await run("DBSIZE");
  await run("APPEND a end");
});

test.each([
  "EXPIRE a 1000",
  "PERSIST a",
  "TTL a",
  "TYPE a",
  "EXISTS a",
  "STRLEN a",
  "OBJECT ENCODING a",
  "MEMORY USAGE a",
  "SET a b NX",
  "GETRANGE a -10 -1",
  "SETRANGE a 199990 x",
  "APPEND a x",
  "SETBIT a 1599990 1",
  "GETBIT a 1599990",
  "BITCOUNT a -2 -1",
  "BITPOS a 1 -2",
  "BITFIELD a INCRBY u8 #199990 1",
  "SCAN 0",
  "DEL a",
])("%s reads and writes only a small part of the string", async (line) => {
  const { engine } = node.components!;
  await run("EXPIRE a 100");
  const getEntry = engine.getEntry.bind(engine);
  const writtenBytes = engine.unloggedBytes;
  let readBytes = 0;
  using _ = spyOn(engine, "getEntry").mockImplementation((...args) => {
    const entry = getEntry(...args);
    readBytes += entry?.value.length ?? 0;
    return entry;
  });
  expect(await run(line)).not.toStartWith("-");
  expect(readBytes + engine.unloggedBytes - writtenBytes).toBeLessThan(BYTES / 4);
});

test("each GET of a pipeline returns the whole string", async () => {
  const value = `$${BYTES + 3}\r\n${".end".padStart(BYTES + 3, "\0")}`;
  const replies = await redis.pipeline(
    ["STRLEN a", "GET a", "GET a", "GET b"].map((line) => line.split(" ")),
  );
  expect(replies.map((reply) => (reply === value ? "value" : reply.slice(0, 20)))).toEqual([
    `:${BYTES + 3}`,
    "value",
    "value",
    "$-1",
  ]);
});

test("the commands of a script see each other's edits", async () => {
  const script = "for i = 0, 6 do redis.call('SETBIT', KEYS[1], 8 * ARGV[1] + i, 1) end";
  for (let at = 0; at < 20; at++) {
    await redis.call("EVAL", script, "1", "a", String(at));
    for (const line of [`BITFIELD a INCRBY u8 #${at} 1`, "SETRANGE a 100 x", "APPEND a y", "EXPIRE a 1000"])
      await run(line);
  }
  expect([await run("BITCOUNT a 0 19"), await run("STRLEN a")]).toEqual([":160", `:${BYTES + 23}`]);
});

test.each([{}, { snapshot: true }])("a scan with %j sees the edits", async (options) => {
  const entries = await Array.fromAsync(client.scan(options));
  expect(entries.map(({ value }) => value.length)).toEqual([BYTES + 3]);
});

test("a copy to another group has the edits, and later edits stay apart", async () => {
  await run("COPY a b");
  await run("APPEND a more");
  expect([await run("GETRANGE b -3 -1"), await run("GETRANGE a -3 -1")]).toEqual(["$3\r\nend", "$3\r\nore"]);
});

test.each(["DEL a", "FLUSHDB", "PEXPIRE a 1", "RENAME a {a}b"])(
  "after %s, the string does not return, and leaves no chunk behind",
  async (line) => {
    await run(line);
    await eventually("the key is gone", async () => (await run("EXISTS a")) === ":0");
    await run("APPEND a new");
    await node.components!.engine.flush();
    expect([await run("GET a"), await run("TTL a")]).toEqual(["$3\r\nnew", ":-1"]);
    for (const shard of [0, 1])
      expect(checkStoredKeys(node.components!, shardId(shard))!.problem).toBeUndefined();
  },
);

test("the size of a limited keyspace follows the edits", async () => {
  await client.limitKeyspace("default", { bytes: 100 * BYTES, whenFull: "refuse" });
  const untilSize = (bytes: number) =>
    eventually(`the size is ${bytes}`, async () => (await client.keyspaceUsage())[0]!.bytes === bytes);
  await untilSize(BYTES + 4);
  await run("APPEND a 1");
  await run("APPEND a 2");
  await untilSize(BYTES + 6);
  await run("DEL a");
  await untilSize(0);
});
