/**
 * Every write command tells watchers the real type of the keys that it edits. The log stores a small edit of
 * a large collection as a splice, whose type comes from the table in `src/data/events.ts`.
 */
import { afterAll, expect, test } from "bun:test";
import { KEY_TYPE_ROWS } from "../../protocol/key-types.ts";
import { connect } from "../../src/client/client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { COMMAND_SAMPLES } from "./command-samples.ts";
import { EXPIRES_AT_MS, VALUE } from "./key-states.ts";
import { createKey, type KeyType } from "./key-types.ts";
import { byModuleType } from "./module-samples.ts";

const { node, port } = (await startMemoryNodes(1))[0]!;
const client = await connect(`127.0.0.1:${port}`);
const connection = await RespClient.connect(port);
afterAll(async () => {
  connection[Symbol.dispose]();
  client.close();
  await node.stop();
});

/** Adds elements until the collection is too large to be logged whole. */
function grow(type: KeyType, key: string): string[][] {
  return Array.from({ length: 12 }, (_, i) => {
    const element = `${key} has the long element ${i}`;
    const commands: Record<KeyType, string[][]> = {
      string: [],
      hyperloglog: [],
      hash: [["HSET", key, element, VALUE]],
      list: [["RPUSH", key, element]],
      set: [["SADD", key, element]],
      zset: [["ZADD", key, `${1000 + i}`, element]],
      stream: [["XADD", key, `8-${i + 1}`, element, VALUE]],
      json: [["JSON.SET", key, `$.member${i}`, JSON.stringify(element)]],
      ...byModuleType(({ add }) => add(key, [element])),
    };
    return commands[type];
  }).flat();
}

/** Runs the commands, and compares the type of each update with the reply of TYPE. Returns the events. */
async function expectRealTypes(prefix: string, run: () => Promise<unknown>): Promise<string[]> {
  using watcher = client.watch({ prefix });
  await watcher.ready;
  await run();
  await connection.call("SET", `${prefix}end`, VALUE);
  const events: string[] = [];
  for await (const { kind, keyText, type, operation } of watcher) {
    if (keyText === `${prefix}end`) break;
    if (kind !== "update") continue;
    const redisName = type && KEY_TYPE_ROWS[type].redisName;
    expect(`${operation}: +${redisName}`).toBe(`${operation}: ${await connection.call("TYPE", keyText!)}`);
    events.push(operation!);
  }
  return events;
}

const WRITES = COMMAND_SAMPLES.filter(({ command, keyUses }) => command.isWrite && keyUses.length > 0);

test.each(WRITES.map((sample, index) => [sample.text, sample, `${index}:`] as const))(
  "%s",
  async (_text, { type, args }, prefix) => {
    const keys = [`${prefix}a`, `${prefix}b`] as const;
    await connection.pipeline(keys.flatMap((key) => [...createKey(type, key, VALUE), ...grow(type, key)]));
    await expectRealTypes(prefix, () => connection.pipeline([args({ keys, prefix, channel: "" })]));
  },
);

test.each([
  ["zset", "zremrangebyrank", ["ZREMRANGEBYRANK", "0", "0"]],
  ["zset", "zremrangebyscore", ["ZREMRANGEBYSCORE", VALUE, VALUE]],
  ["zset", "zremrangebylex", ["ZREMRANGEBYLEX", "-", `[${VALUE}`]],
  ["list", "ltrim", ["LTRIM", "1", "-1"]],
  ["stream", "xtrim", ["XTRIM", "MAXLEN", "13"]],
  ["hash", "hexpire", ["HPEXPIREAT", `${EXPIRES_AT_MS + 1}`, "FIELDS", "1", VALUE]],
  ["hash", "hpersist", ["HPERSIST", "FIELDS", "1", VALUE]],
] as const)("a small edit of a %s with the event %s", async (type, event, [name, ...args]) => {
  const key = `x${event}:`;
  await connection.pipeline([...createKey(type, key, VALUE), ...grow(type, key)]);
  // A change of a hash's earliest deadline is never a splice, so another field must expire first.
  if (type === "hash") {
    await connection.call("HSETEX", key, "PXAT", `${EXPIRES_AT_MS - 1}`, "FIELDS", "1", "first", VALUE);
    await connection.call("HPEXPIREAT", key, `${EXPIRES_AT_MS}`, "FIELDS", "1", VALUE);
  }
  expect(await expectRealTypes(key, () => connection.call(name, key, ...args))).toEqual([event]);
});
