/**
 * Takes each row of `module-samples.ts` through the features that concern all keys. The tests of backups,
 * imports, exports and mirrors use the same rows, through `writeModuleKeys`.
 */
import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { type ChunkedType, KEY_TYPE_ROWS, LAST_TYPE_OF_LEVEL_9 } from "../../protocol/key-types.ts";
import { collectionReply } from "../../src/cli/redis/collection-reply.ts";
import { connect } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { TransactionWrites } from "../../src/replica/write/transaction-writes.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { MODULE_SAMPLES } from "./module-samples.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 2, groups: 2, allowAnonymous: true }))[0]!;
const client = await connect(`127.0.0.1:${port}`);
const connection = await RespClient.connect(port);
afterAll(async () => {
  connection[Symbol.dispose]();
  client.close();
  await node.stop();
});

/** Enough for a tree with several pages. */
const ELEMENTS = Array.from({ length: 400 }, (_, at) => `element ${at}`);
const RUN_IN_SCRIPT = "return redis.call(unpack(ARGV))";

async function run(commands: readonly (readonly Word[])[], on = connection): Promise<string[]> {
  const replies = await on.pipeline(commands);
  expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  return replies;
}

async function selecting(name: string): Promise<RespClient> {
  await client.createKeyspace(name);
  const own = await RespClient.connect(port);
  await eventually("the node knows the keyspace", async () => (await own.call("SELECT", name)) === "+OK");
  return own;
}

describe.each(Object.keys(MODULE_SAMPLES) as ChunkedType[])("%s", (type) => {
  const { create, add, read } = MODULE_SAMPLES[type];
  const { redisName, number, infoCommand } = KEY_TYPE_ROWS[type];
  const filling = (key: string) => [["DEL", key], ...create(key, "7"), ...add(key, ELEMENTS)];
  const contentOf = (key: string) => run(read(key));
  /** A payload may contain the name of its key. */
  const dump = async (key: string) => {
    await run([["COPY", key, "dumped", "REPLACE"]]);
    return client.commandBytes<Uint8Array>(["DUMP", "dumped"]);
  };
  const [near, far] = keyPerShard(2, type) as [string, string];

  test.each([
    ["its group", `{${near}}copy`],
    ["another group", far],
  ])("survives COPY and RENAME to %s, and the copy is independent", async (_, target) => {
    await run([...filling(near), ["DEL", target]]);
    const [content, payload] = [await contentOf(near), await dump(near)];
    await run([["COPY", near, target], ...add(target, ["further"]), ["DEL", target]]);
    expect(await dump(near)).toEqual(payload);
    await run([["RENAME", near, target]]);
    expect([await contentOf(target), await dump(target)]).toEqual([content, payload]);
  });

  test("is the same after DUMP and RESTORE, and after SCANDUMP and LOADCHUNK", async () => {
    await run([...filling(near), ["DEL", far]]);
    const [content, payload] = [await contentOf(near), await dump(near)];
    await run([["RESTORE", far, "0", payload]]);
    expect([await contentOf(far), await dump(far)]).toEqual([content, payload]);
    await run([["DEL", far]]);
    for (let position = 0; ; ) {
      const [iterator, data] = await client.commandBytes<[number, Uint8Array]>(["SCANDUMP", near, position]);
      if (iterator === 0) break;
      const load = ["LOADCHUNK", far, redisName, `${iterator}`, data];
      await run(position === 0 ? [load] : [load, load]);
      position = iterator;
    }
    expect([await contentOf(far), await dump(far)]).toEqual([content, payload]);
  });

  test("refuses a chunk or header that is cut off, and keeps its value", async () => {
    await run([...filling(near), ["DEL", far]]);
    const payload = await dump(near);
    const [, header] = await client.commandBytes<[number, Uint8Array]>(["SCANDUMP", near, 0]);
    expect(await connection.call("LOADCHUNK", far, redisName, "1", header.subarray(0, 5))).toStartWith(
      "-ERR",
    );
    expect(await connection.call("LOADCHUNK", near, redisName, "1", header)).toStartWith("-BUSYKEY");
    expect(await connection.call("LOADCHUNK", near, redisName, "2", "abc")).toStartWith("-ERR");
    expect([await connection.call("EXISTS", far), await dump(near)]).toEqual([":0", payload]);
  });

  test("gets the same value in a transaction and in scripts across groups", async () => {
    await run(filling(far));
    const content = await contentOf(far);
    await run([["MULTI"], ...filling(near), ["RENAME", near, far], ["EXEC"]]);
    expect(await contentOf(far)).toEqual(content);
    await run(filling(near).map((words) => ["EVAL", RUN_IN_SCRIPT, "2", near, far, ...words]));
    expect(await contentOf(near)).toEqual(content);
  });

  test("keeps its expiry time in a write, which WATCH and a tracking client notice", async () => {
    await run([...filling(near), ["PEXPIREAT", near, "8000000000000"]]);
    using cache = await RespClient.connect(port);
    await run([["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ...read(near)], cache);
    using guarded = await RespClient.connect(port);
    await guarded.call("WATCH", near);
    await run(add(near, ["further"]));
    expect(await cache.next()).toEndWith(near);
    expect((await guarded.pipeline([["MULTI"], ["DEL", near], ["EXEC"]])).at(-1)).toBe("*-1");
    expect(await connection.call("PEXPIRETIME", near)).toBe(":8000000000000");
  });

  test("expires with a notification, and a new key of that name starts empty", async () => {
    await run([["DEL", far], ...create(far, "7"), ...filling(near)]);
    using subscriber = await RespClient.connect(port);
    await subscriber.call("SUBSCRIBE", `__keyspace@0__:${near}`);
    await run([["PEXPIRE", near, "1"]]);
    while (!(await subscriber.next()).endsWith("expired"));
    await run(create(near, "7"));
    expect([await contentOf(near), await connection.call("TTL", near)]).toEqual([
      await contentOf(far),
      ":-1",
    ]);
  });

  test("is evicted from a cache, and refused by a full keyspace", async () => {
    using own = await selecting(`cache-${type}`);
    await client.limitKeyspace(`cache-${type}`, { bytes: 8192, whenFull: "evict" });
    const keys = Array.from({ length: 300 }, (_, at) => `key${at}`);
    for (const key of keys) await run(create(key, "7"), own);
    const count = async () => Number((await own.call("EXISTS", ...keys)).slice(1));
    await eventually("half of the keys are evicted", async () => (await count()) < 150);
    await client.limitKeyspace(`cache-${type}`, { bytes: 1, whenFull: "refuse" });
    const isRefused = async (key: string) => (await own.pipeline(create(key, "7")))[0]!.startsWith("-OOM");
    let serial = 0;
    await eventually("the keyspace refuses a new key", () => isRefused(`new${serial++}`));
  });

  test("is described by the command line", async () => {
    await run(filling(near));
    const reply = await collectionReply(client, utf8(near), 10);
    const info = await client.command<object>([infoCommand, near]);
    expect(reply.json!()).toMatchObject({ found: true, type });
    expect(Object.keys((reply.json!() as { value: object }).value)).toEqual(Object.keys(info));
  });

  if (number <= LAST_TYPE_OF_LEVEL_9) return;
  test("is not created while a node of the previous release is a member", async () => {
    await run([...filling(near), ["DEL", far]]);
    const restore = ["RESTORE", far, "0", await dump(near)];
    const { begin } = TransactionWrites.prototype;
    using begins = spyOn(TransactionWrites.prototype, "begin");
    begins.mockImplementation(function (this: TransactionWrites, revision, policy) {
      begin.call(this, revision, policy.hasLevel10 ? { ...policy, hasLevel10: () => false } : policy);
    });
    for (const words of [create(far, "7")[0]!, restore, ["EVAL", RUN_IN_SCRIPT, "2", near, far, ...restore]])
      expect(await connection.call(...words)).toContain("needs Flotilla 0.10.0 on all nodes");
    expect(await connection.call("EXISTS", far)).toBe(":0");
  });
});
