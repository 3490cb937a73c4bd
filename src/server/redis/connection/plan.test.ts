import { expect, test } from "bun:test";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";

const start = serverPerTest();

test.each(["DEL", "UNLINK"])("%s removes the keys of one shard together", async (name) => {
  const { port, handler } = await start();
  using writer = await RespClient.connect(port);
  using reader = await RespClient.connect(port);
  await writer.call("MSET", "{t}a", "1", "{t}b", "1");
  handler.held = [];
  const { held } = handler;
  const reply = writer.call(name, "{t}a", "{t}b", "{t}missing");
  await waitFor(() => held.length > 0);
  handler.held = undefined;
  handler.release(held[0]!);
  // This write commits after the released request.
  await reader.call("SET", "{t}c", "1");
  expect(await reader.call("EXISTS", "{t}a", "{t}b")).toBe(":0");
  expect(await reply).toBe(":2");
});
