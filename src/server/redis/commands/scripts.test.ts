import { expect, spyOn, test } from "bun:test";
import { sendCommands } from "../../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { systemClock } from "../../../env/system-clock.ts";
import { Replica } from "../../../shard/replica.ts";

const start = serverPerTest();

test("the node that receives a script sends heartbeats while it compiles the script", async () => {
  const clock = systemClock();
  const client = await RawClient.connect((await start({}, { clock })).port);
  // Each reading advances the clock, so the compilation outlasts several ticks on any machine.
  let nowMs = clock.nowMs();
  spyOn(clock, "nowMs").mockImplementation(() => ++nowMs);
  using heartbeats = spyOn(Replica.prototype, "keepAlive");
  const [reply] = await sendCommands(client, [["SCRIPT", "LOAD", `return ${"a or ".repeat(1500)}a`]]);
  client.close();
  expect(reply).toStartWith("$40");
  expect(heartbeats).toHaveBeenCalled();
});

test("as in Redis 7.2, WAIT returns at once in scripts and transactions", async () => {
  using client = await RespClient.connect((await start()).port);
  const wait = (timeout: string) =>
    client.call("EVAL", "return redis.pcall('wait', 1, ARGV[1])", "0", timeout);
  expect([await wait("0"), await wait("-1")]).toEqual([":0", "-ERR timeout is negative"]);
  expect((await client.pipeline([["MULTI"], ["WAIT", "1", "0"], ["EXEC"]]))[2]).toBe("*1\r\n:0");
});

test("as in Redis 7.4, WAITAOF and XREAD with BLOCK return at once in scripts", async () => {
  using client = await RespClient.connect((await start()).port);
  const call = (...args: string[]) => client.call("EVAL", "return redis.pcall(unpack(ARGV))", "0", ...args);
  expect(await call("WAITAOF", "1", "1", "0")).toBe("*2\r\n:0\r\n:0");
  expect(await call("XREAD", "BLOCK", "0", "STREAMS", "s", "$")).toBe("$-1");
});

test("in a transaction, WAITAOF runs on the client's node after the commit", async () => {
  using client = await RespClient.connect((await start()).port);
  const replies = await client.pipeline([["MULTI"], ["WAITAOF", "1", "0", "0"], ["INCR", "n"], ["EXEC"]]);
  expect(replies[3]).toBe("*2\r\n*2\r\n:1\r\n:0\r\n:1");
});
