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
