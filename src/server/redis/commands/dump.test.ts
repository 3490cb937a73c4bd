import { afterAll, describe, expect, test } from "bun:test";
import { VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import { FOREIGN_PAYLOADS } from "../../../../test/support/server/foreign-payloads.ts";
import { compressedRun, countPart, payloadOf } from "../../../../test/support/server/rdb-payloads.ts";
import { REDIS_7, type RedisServer, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { RespClient, type Word } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { BUILT_ELEMENTS_MAX } from "../../../redis/rdb/build-limit.ts";
import { encodePayload, resultOf } from "../../../redis/rdb/dump-payload.ts";
import { RDB_TYPE } from "../../../redis/rdb/value.ts";

const start = serverPerTest();

const REDIS_OPTIONS = ["--enable-debug-command", "local", "--sanitize-dump-payload", "yes"];

const words = (text: string): string[] => text.split(" ");
const INTEGERS = words(
  "0 12 127 128 -1 -4096 4096 -32769 8388608 2147483648 -9223372036854775808 9223372036854775807",
);
const LONG = [0, 63, 64, 300, 4095, 4096, 16_378, 70_000].map((length) => "x".repeat(length));
const MANY = Array.from({ length: 1200 }, (_, i) => `m${i}`);

/** The commands that create the key `k`, for each encoding of Redis. */
const VALUES: Readonly<Record<string, readonly (readonly Word[])[]>> = {
  string: [["SET", "k", "ab".repeat(5000)]],
  HyperLogLog: [["PFADD", "k", ...MANY]],
  "small list": [["RPUSH", "k", "007", ...INTEGERS]],
  "large list": [["RPUSH", "k", ...LONG, ...MANY, ...MANY]],
  "set of integers": [["SADD", "k", ...INTEGERS]],
  "small set": [["SADD", "k", "a", ...INTEGERS]],
  "large set": [["SADD", "k", ...LONG, ...MANY]],
  "small hash": [["HSET", "k", "", "a", ...INTEGERS]],
  "small sorted set": [words("ZADD k -inf a 5e-324 b 0.1 12 1 c 1 d 9007199254740993 e 1e300 f inf g")],
  "large sorted set": [
    ["ZADD", "k", ...[...LONG, ...MANY].flatMap((member, i) => [`${(i % 50) / 7}`, member])],
  ],
  "empty stream": [words("XGROUP CREATE k g $ MKSTREAM")],
  stream: [
    ...MANY.map((value, i) => [
      "XADD",
      "k",
      `${1 + (i >> 2)}-${(i % 4) * 5}`,
      i % 5 ? "f" : "g",
      value,
      ...(i % 7 ? [] : INTEGERS),
    ]),
    ...LONG.map((value) => ["XADD", "k", "5000-*", "f", value]),
    ...["XADD k 18446744073709551615-18446744073709551614 a b", "XDEL k 1-5 3-0"].map(words),
  ],
  "large hash": [["HSET", "k", ...LONG, ...MANY]],
};

async function dumpOf(client: RespClient, key: string): Promise<Uint8Array> {
  const reply = await client.call("DUMP", key);
  return Buffer.from(reply.slice(reply.indexOf("\n") + 1), "latin1");
}

describe.skipIf(REDIS_7 === null)("beside redis-server", () => {
  let redis: RedisServer | undefined;
  afterAll(() => redis?.stop());

  test.each(Object.entries(VALUES))("DUMP and RESTORE keep the content: %s", async (_name, commands) => {
    redis ??= await startRedisServer(REDIS_7!, ...REDIS_OPTIONS);
    using theirs = await RespClient.connect(redis.port);
    using ours = await RespClient.connect((await start()).port);
    for (const client of [theirs, ours]) {
      expect((await client.pipeline([["DEL", "k"], ...commands])).join("\n")).not.toMatch(/^-ERR/m);
    }
    expect(await ours.call("RESTORE", "restored", "0", await dumpOf(theirs, "k"), "REPLACE")).toBe("+OK");
    const payloads = [await dumpOf(ours, "k"), await dumpOf(ours, "restored")];
    for (const payload of payloads) {
      expect(await theirs.call("RESTORE", "back", "0", payload, "REPLACE")).toBe("+OK");
      expect(await theirs.call("DEBUG", "DIGEST-VALUE", "back")).toBe(
        await theirs.call("DEBUG", "DIGEST-VALUE", "k"),
      );
    }
  });

  test("a stream keeps its counters, groups, consumers and pending entries", async () => {
    redis ??= await startRedisServer(REDIS_7!, ...REDIS_OPTIONS);
    using theirs = await RespClient.connect(redis.port);
    using ours = await RespClient.connect((await start()).port);
    const groups = [
      "XGROUP CREATE k g 0",
      "XGROUP CREATE k 7 2-0",
      "XGROUP CREATECONSUMER k g idle",
      "XREADGROUP GROUP g z COUNT 300 STREAMS k >",
      "XREADGROUP GROUP g 12 COUNT 5 STREAMS k >",
      "XCLAIM k g 12 0 2-5 TIME 1000 RETRYCOUNT 5000000000",
      "XDEL k 1-0",
    ];
    await theirs.pipeline([["DEL", "k"], ...VALUES.stream!, ...groups.map(words)]);
    const fullInfo = async (client: RespClient, key: string, ignored: string): Promise<string> =>
      (await client.call(...words(`XINFO STREAM ${key} FULL COUNT 0`))).replaceAll(
        new RegExp(`(${ignored})\\r\\n:\\S+`, "g"),
        "",
      );
    expect(await ours.call("RESTORE", "k", "0", await dumpOf(theirs, "k"))).toBe("+OK");
    expect(await theirs.call("RESTORE", "back", "0", await dumpOf(ours, "k"), "REPLACE")).toBe("+OK");
    const lost = "radix-tree-\\w+|active-time";
    expect(await fullInfo(theirs, "back", lost)).toBe(await fullInfo(theirs, "k", lost));
  });
});

test("RESTORE takes the payloads of earlier and later servers", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const [server, value, payload] of FOREIGN_PAYLOADS) {
    const reply = await client.call("RESTORE", "k", "0", Buffer.from(payload, "base64"), "REPLACE");
    expect([reply, await client.call("TYPE", "k")], server).toEqual(["+OK", `+${words(value)[0]}`]);
  }
});

test("a refused RESTORE leaves the key as it was, also in a transaction", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("RPUSH", "k", "old");
  const tooMany = BUILT_ELEMENTS_MAX + 1;
  const refusals: [Uint8Array, string][] = [
    [payloadOf(RDB_TYPE.set, countPart(MANY.length + 1), MANY, "m7"), "Bad data format"],
    [payloadOf(RDB_TYPE.set, 2, "1", "1"), "Bad data format"],
    [payloadOf(RDB_TYPE.zsetWithTextScores, 2, "a", 254, "a", 255), "Bad data format"],
    [payloadOf(RDB_TYPE.hash, 2, "a", "1", "a", "2"), "Bad data format"],
    [payloadOf(RDB_TYPE.list, countPart(MANY.length), MANY, 0), "Bad data format"],
    [payloadOf(RDB_TYPE.list, countPart(tooMany), new Array(tooMany).fill(0)), "more than 250000 elements"],
    [payloadOf(RDB_TYPE.string, compressedRun(VALUE_BYTES_MAX)), "maximum allowed size"],
    [payloadOf(RDB_TYPE.list, 1, compressedRun(VALUE_BYTES_MAX)), "maximum allowed size"],
  ];
  for (const [payload, error] of refusals) {
    const replies = await client.pipeline([["MULTI"], ["RESTORE", "k", "0", payload, "REPLACE"], ["EXEC"]]);
    expect(replies[2]).toContain(error);
    expect(await client.call("LRANGE", "k", "0", "-1")).toBe("*1\r\n$3\r\nold");
  }
});

test("RESTORE of a collection sets its expiry, and one in the past deletes the key", async () => {
  using client = await RespClient.connect((await start()).port);
  const payload = payloadOf(RDB_TYPE.set, countPart(MANY.length), MANY);
  const replies = await client.pipeline([
    ["RESTORE", "k", "4000000000000", payload, "ABSTTL"],
    ["PEXPIRETIME", "k"],
    ["RESTORE", "k", "1", payload, "ABSTTL", "REPLACE"],
    ["EXISTS", "k"],
  ]);
  expect(replies).toEqual(["+OK", ":4000000000000", "+OK", ":0"]);
});

const LATER_MS = 4_000_000_000_000;

function hashPayload(...fields: [name: string, deadlineMs?: number][]): Uint8Array {
  const elements = fields.map(([name, ...deadline]) => [utf8(name), utf8("v"), ...deadline] as const);
  return resultOf(encodePayload({ type: "hash", elements, hasDeadlines: true }));
}

test("RESTORE and DUMP keep the deadlines of fields, and drop expired fields", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("RESTORE", "k", "0", hashPayload(["past", 5], ["later", LATER_MS], ["never"]));
  await client.call("RESTORE", "k", "0", await dumpOf(client, "k"), "REPLACE");
  expect(await client.call(...words("HPEXPIRETIME k FIELDS 3 past later never"))).toBe(
    `*3\r\n:-2\r\n:${LATER_MS}\r\n:-1`,
  );
  const long = hashPayload(["x".repeat(65_536), LATER_MS]);
  expect(await client.call("RESTORE", "k", "0", long, "REPLACE")).toContain("at most 65535 bytes");
  await client.call(...words("HPERSIST k FIELDS 1 later"));
  expect((await dumpOf(client, "k"))[0]).toBe(RDB_TYPE.hash);
  expect(
    await client.pipeline([
      ["RESTORE", "k", "0", hashPayload(["past", 5]), "REPLACE"],
      ["EXISTS", "k"],
    ]),
  ).toEqual(["+OK", ":0"]);
});

test("DUMP refuses a collection beyond its limit", async () => {
  using client = await RespClient.connect((await start()).port);
  const element = new Uint8Array(7 * 1024 * 1024);
  for (let i = 0; i < 3; i++) await client.call("RPUSH", "k", element);
  expect(await client.call("DUMP", "k")).toMatch(/^-ERR the value has about \d+ bytes, at most 16777216/);
});
