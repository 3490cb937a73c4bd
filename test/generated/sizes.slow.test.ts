/**
 * Every command accepts keys that are empty, binary or at the size limit, and refuses longer ones, however it
 * is sent.
 */
import { describe, expect, test } from "bun:test";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { withoutRevision } from "./command-outcomes.ts";
import { commandPaths } from "./command-paths.ts";
import { COMMAND_SAMPLES, type CommandSample, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import { COLLECTION_TYPES, contentsOf, createKey, type KeyType, readKey, withoutClock } from "./key-types.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, flags: ["--step-mib", "17"] });
const SAMPLES = COMMAND_SAMPLES.filter(
  ({ keyUses, changesConnection }) => keyUses.length > 0 && !changesConnection,
);
const LEGAL_KEYS = [
  Buffer.alloc(0),
  Buffer.from("\x00\xff\r\n{}", "latin1"),
  Buffer.alloc(KEY_BYTES_MAX, 0xff),
];
const TOO_LONG = Buffer.alloc(KEY_BYTES_MAX + 1, "k");

async function open(): Promise<RespClient> {
  const redis = await RespClient.connect(cluster().nodes[0]!.port);
  await redis.pipeline([["SELECT", "1"], ["FLUSHDB"], ...LOAD_SAMPLE_CODE]);
  return redis;
}

/** The sample with `key` as its first or second key. */
function withKey(sample: CommandSample, position: number, key: Uint8Array): Uint8Array[] {
  return sample.args({ keys: position === 0 ? [key, "other"] : ["other", key], prefix: "", channel: "" });
}

test("bounds and patterns of a scan may be longer than any key", async () => {
  using redis = await open();
  await redis.call("MSET", TOO_LONG.subarray(1), "1", "l", "2");
  expect(await redis.call("SCANRANGE", TOO_LONG, "m")).toBe(await redis.call("SCANPREFIX", "l"));
  expect(await redis.call("SCANRANGE", "", TOO_LONG)).toBe(await redis.call("SCANPREFIX", "k"));
  expect(await redis.call("SCANPREFIX", Buffer.alloc(KEY_BYTES_MAX + 1, 0xff))).toBe("*0");
  expect(await redis.call("KEYS", TOO_LONG)).toBe("*0");
});

/** The limit of a stream entry includes its field and the lengths. */
const ELEMENT_BYTES_MAX: Partial<Record<KeyType, number>> = {
  stream: VALUE_BYTES_MAX - 7,
};

test.each([...COLLECTION_TYPES])("a %s takes elements up to the limit and no longer ones", async (type) => {
  using redis = await open();
  const largest = Buffer.alloc(ELEMENT_BYTES_MAX[type] ?? VALUE_BYTES_MAX, "e");
  for (const element of [...LEGAL_KEYS, largest]) {
    const replies = await redis.pipeline([...createKey(type, "k", element), readKey(type, "k")[0]!]);
    expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
    const isStored = replies.at(-1)!.includes(`$${element.length}\r\n${element.toString("latin1")}`);
    expect(isStored, `${element.length} bytes`).toBe(true);
  }
  using sender = await open();
  await redis.pipeline(createKey(type, "k", "7"));
  const before = await contentsOf(redis, ["k"]);
  const [, add] = createKey(type, "k", Buffer.alloc(largest.length + 1024));
  expect(await sender.call(...add!)).toMatch(/^-ERR .*\d+ bytes/);
  expect(await contentsOf(redis, ["k"])).toEqual(before);
});

const PATHS = Object.entries(commandPaths("other"));

describe.each(PATHS)("%s", (path, wrap) => {
  // To save time, each command on collections takes one of the paths.
  const samples = SAMPLES.filter(({ type }, i) => type === "string" || PATHS[i % PATHS.length]![0] === path);

  test("a boundary key behaves like an ordinary key", async () => {
    using redis = await open();
    for (const sample of samples.filter(({ command }) => command.name !== "memory|usage")) {
      for (const position of sample.keyUses.keys()) {
        const run = async (key: Buffer) => {
          const commands = [
            ...[key, "other"].flatMap((each) => createKey(sample.type, each, "7")),
            ...wrap(withKey(sample, position, key)),
          ];
          const replies = await redis.pipeline([
            ...commands,
            ...[key, "other"].flatMap((each) => readKey(sample.type, each)),
            ["DEL", key, "other"],
          ]);
          const name = `$${key.length}\r\n${key.toString("latin1")}`;
          // Of the contents, only the rules of a series name the key. A consumer may have an empty name.
          const mayName = (i: number) => i < commands.length || sample.type === "timeseries";
          return replies.map((reply, i) =>
            withoutRevision(withoutClock(mayName(i) ? reply.split(name).join("the key") : reply), sample),
          );
        };
        const expected = await run(Buffer.from("ordinary"));
        for (const key of LEGAL_KEYS)
          expect(await run(key), `${sample.text}, ${key.length} bytes`).toEqual(expected);
      }
    }
  });

  test("a key beyond the limit is refused and changes nothing", async () => {
    using redis = await open();
    await redis.call("SET", "other", "5");
    for (const sample of samples) {
      for (const position of sample.keyUses.keys()) {
        const replies = await redis.pipeline(wrap(withKey(sample, position, TOO_LONG)));
        expect(replies.join("\n"), sample.text).toMatch(/^-ERR .*(65535|not allowed from script)/m);
        expect(await redis.pipeline([["DBSIZE"], ["GET", "other"]]), sample.text).toEqual([":1", "$1\r\n5"]);
      }
    }
  });

  test("a value grows up to the limit and no further", async () => {
    using redis = await open();
    await redis.pipeline(wrap(["SETRANGE", "k", String(VALUE_BYTES_MAX - 1), "x"]));
    for (const command of [
      "APPEND k x",
      `SETRANGE k ${VALUE_BYTES_MAX} x`,
      `SETBIT k ${8 * VALUE_BYTES_MAX} 1`,
      `BITFIELD k SET u8 ${8 * VALUE_BYTES_MAX - 7} 1`,
    ]) {
      expect((await redis.pipeline(wrap(command.split(" ")))).at(-1), command).toContain("-ERR");
      expect(await redis.call("STRLEN", "k")).toBe(`:${VALUE_BYTES_MAX}`);
    }
  });
});
