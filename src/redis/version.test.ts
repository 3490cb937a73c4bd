import { expect, test } from "bun:test";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../test/support/server/test-server.ts";

const start = serverPerTest();

test("a node announces the Redis version 7.4.0", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const reply of await client.pipeline([["INFO", "server"], ["HELLO"], ["LOLWUT"]]))
    expect(reply).toContain("7.4.0");
});
