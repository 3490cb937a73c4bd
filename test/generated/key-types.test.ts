/**
 * Checks each row of `protocol/key-types.ts` against a node, for what the compiler cannot demand of a type.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { KEY_TYPE_ROWS, KEY_TYPES } from "../../protocol/key-types.ts";
import { connect } from "../../src/client/client.ts";
import { typeOfPayload } from "../../src/migration/values.ts";
import { bodyOf } from "../../src/redis/rdb/dump-payload.ts";
import { RdbInput } from "../../src/redis/rdb/primitives.ts";
import { skipValue } from "../../src/redis/rdb/value-skipper.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { COLLECTION_TYPES, contentsOf, createKey } from "./key-types.ts";

const { node, port } = (await startMemoryNodes(1))[0]!;
const client = await connect(`127.0.0.1:${port}`);
const connection = await RespClient.connect(port);
afterAll(async () => {
  connection[Symbol.dispose]();
  client.close();
  await node.stop();
});

await connection.pipeline(KEY_TYPES.flatMap((type) => createKey(type, `key:${type}`, "7")));

test("the numbers have no gaps, and those of released types stay", () => {
  expect(KEY_TYPES.map((type): number => KEY_TYPE_ROWS[type].number)).toEqual([...KEY_TYPES.keys()]);
  expect(KEY_TYPES.slice(0, 6)).toEqual(["string", "list", "set", "zset", "hash", "stream"]);
});

describe.each([...KEY_TYPES])("a %s", (type) => {
  const key = `key:${type}`;
  const { redisName } = KEY_TYPE_ROWS[type];
  const dump = (): Promise<Uint8Array> => client.commandBytes<Uint8Array>(["DUMP", key]);

  test("has its name in TYPE, and SCAN finds it by that name in any case", async () => {
    expect(await client.command<string>(["TYPE", key])).toBe(redisName);
    for (const name of [redisName, redisName.toUpperCase()]) {
      const scan = ["SCAN", 0, "MATCH", "key:*", "TYPE", name, "COUNT", 1000];
      expect(await client.command<unknown>(scan)).toEqual(["0", [key]]);
    }
  });

  test("is the same after DUMP and RESTORE", async () => {
    await client.command(["RESTORE", `copy:${type}`, 0, await dump()]);
    expect(await contentsOf(connection, [`copy:${type}`])).toEqual(await contentsOf(connection, [key]));
  });

  test("is recognized by an import, which can also skip it in an RDB file", async () => {
    const payload = await dump();
    expect(typeOfPayload({ type: "payload", payload })).toBe(type);
    const source = bodyOf(payload)!;
    skipValue(new RdbInput(source, Number.POSITIVE_INFINITY), source.byte(), false);
    expect(source.remaining).toBe(0);
  });
});

test.each(COLLECTION_TYPES)(
  "the length command of a %s counts its elements, and refuses a string",
  async (type) => {
    const { lengthCommand } = KEY_TYPE_ROWS[type];
    if (lengthCommand === undefined) return;
    expect(await client.command<number>([lengthCommand, `key:${type}`])).toBeGreaterThan(0);
    expect(await connection.call(lengthCommand, "key:string")).toStartWith("-WRONGTYPE");
  },
);
