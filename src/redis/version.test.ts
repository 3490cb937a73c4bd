import { expect, test } from "bun:test";
import { LEVEL_3 } from "../../test/support/server/groups.ts";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../test/support/server/test-server.ts";

const start = serverPerTest();

test.each([
  ["7.2.0", { program: LEVEL_3 }],
  ["7.4.0", {}],
])("a node announces the Redis version %s that its whole cluster supports", async (version, options) => {
  using client = await RespClient.connect((await start({}, options)).port);
  for (const reply of await client.pipeline([["INFO", "server"], ["HELLO"], ["LOLWUT"]]))
    expect(reply).toContain(version);
});
