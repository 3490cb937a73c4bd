import { expect, test } from "bun:test";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";

const start = serverPerTest();

test("a union of too many small sets is refused before it copies them", async () => {
  using redis = await RespClient.connect((await start()).port);
  await redis.call("SADD", "s", ...Array.from({ length: 200 }, (_, i) => String(i).padEnd(1000)));
  const keys = Array.from({ length: 200 }, (_, i) => `{s}${i}`);
  await redis.pipeline(keys.map((key) => ["COPY", "s", key]));
  // A repeated set counts once.
  expect(await redis.call("SUNION", ...keys.map(() => "s"))).toStartWith("*200");
  expect(await redis.call("SUNION", ...keys)).toStartWith("-ERR the small sets of one command");
  expect(await redis.call("ZUNIONSTORE", "z", "200", ...keys)).toStartWith(
    "-ERR the small sets of one command",
  );
  expect(await redis.call("SUNIONSTORE", "t", ...keys.slice(0, 30))).toStartWith(":200");
});

test("a sorted set that is named many times is read once, and its scores are added in order", async () => {
  using redis = await RespClient.connect((await start()).port);
  await redis.call("ZADD", "{z}long", "1", "m".repeat(1024 * 1024));
  // One copy of the member for each key would exceed the memory of a command.
  const keys = Array(300).fill("{z}long");
  expect(await redis.call("ZUNIONSTORE", "{z}sum", "300", ...keys)).toStartWith(":1");
  expect(await redis.call("ZCOUNT", "{z}sum", "300", "300")).toStartWith(":1");
  expect(await redis.call("ZDIFF", "300", ...keys)).toStartWith("*0");

  await redis.pipeline(["{z}a", "{z}b"].map((key) => ["ZADD", key, "1", "m"]));
  // 1e20 + 1 - 1e20 is 0, but 1e20 - 1e20 + 1 is 1.
  await redis.call("ZUNIONSTORE", "{z}sum", "3", "{z}a", "{z}b", "{z}a", "WEIGHTS", "1e20", "1", "-1e20");
  expect(await redis.call("ZCOUNT", "{z}sum", "0", "0")).toStartWith(":1");
});
