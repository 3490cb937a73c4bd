/** Edits of a large string stay in memory. Every other feature must still see them. */
import { afterAll, beforeEach, expect, spyOn, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { ApplyBuffer } from "../../src/replica/state/apply-buffer.ts";
import { ResidentValue } from "../../src/replica/state/resident-values.ts";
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

test("repeated edits neither store nor copy the string again", async () => {
  using put = spyOn(ApplyBuffer.prototype, "put");
  using draft = spyOn(ResidentValue.prototype, "draft");
  const script = "for i = 0, 6 do redis.call('SETBIT', KEYS[1], 8 * ARGV[1] + i, 1) end";
  for (let at = 0; at < 20; at++) {
    await redis.call("EVAL", script, "1", "a", String(at));
    for (const line of [`BITFIELD a INCRBY u8 #${at} 1`, "SETRANGE a 100 x", "APPEND a y", "EXPIRE a 1000"])
      await run(line);
  }
  expect(put.mock.calls.filter(([, value]) => value.length >= BYTES)).toHaveLength(0);
  expect(new Set(draft.mock.results.map(({ value }) => value)).size).toBe(1);
  expect([await run("BITCOUNT a 0 19"), await run("STRLEN a")]).toEqual([":160", `:${BYTES + 23}`]);
});

test.each([{}, { snapshot: true }])("a scan with %j sees the edits", async (options) => {
  const entries = await Array.fromAsync(client.scan(options));
  expect(entries.map(({ value }) => value.length)).toEqual([BYTES + 3]);
});

test("a seal writes the edits to the engine, because a restart skips the entries before it", async () => {
  const { engine } = node.components!;
  await engine.flush();
  const lengths = [];
  for (const rows = engine.iterate({}); rows.next(); ) lengths.push(rows.value.length);
  expect(lengths).toContain(BYTES + 3);
});

test("a copy to another group has the edits, and later edits stay apart", async () => {
  await run("COPY a b");
  await run("APPEND a more");
  expect([await run("GETRANGE b -3 -1"), await run("GETRANGE a -3 -1")]).toEqual(["$3\r\nend", "$3\r\nore"]);
});

test.each(["DEL a", "FLUSHDB", "PEXPIRE a 1", "RENAME a {a}b"])(
  "after %s, the string does not return",
  async (line) => {
    await run(line);
    await eventually("the key is gone", async () => (await run("EXISTS a")) === ":0");
    await run("APPEND a new");
    await node.components!.engine.flush();
    expect([await run("GET a"), await run("TTL a")]).toEqual(["$3\r\nnew", ":-1"]);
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
