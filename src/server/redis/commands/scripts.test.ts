import { expect, spyOn, test } from "bun:test";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { systemClock } from "../../../env/system-clock.ts";
import { OutgoingPeer } from "../../../peers/outgoing-peer.ts";
import { LuaHost } from "../../../redis/lua/lua-host.ts";

const start = serverPerTest();
const CALL = "return redis.pcall(unpack(ARGV))";

test("the node that receives a script sends heartbeats while it compiles the script", async () => {
  const clock = systemClock();
  const nodes = await startMemoryNodes(3, { clock, server: { stopMsMax: 200 } });
  await using _ = {
    [Symbol.asyncDispose]: async () => void (await Promise.all(nodes.map(({ node }) => node.stop()))),
  };
  using client = await RespClient.connect(nodes[0]!.port);
  expect(await client.call("SET", "ready", "1")).toBe("+OK");
  // During the compilation, each reading advances the clock, so that the compilation lasts 40 ticks of 5 ms
  // even on a fast machine.
  let isCompiling = false;
  let skewMs = 0;
  spyOn(clock, "nowMs").mockImplementation(() => {
    if (isCompiling && skewMs < 200) skewMs++;
    return performance.now() + skewMs;
  });
  const { check } = LuaHost.prototype;
  using _check = spyOn(LuaHost.prototype, "check").mockImplementation(function (this: LuaHost, script) {
    isCompiling = true;
    const error = check.call(this, script);
    isCompiling = false;
    return error;
  });
  // The event loop is blocked, so a heartbeat counts only if the node also flushes it to the socket.
  const queued = new Set<OutgoingPeer>();
  let flushed = 0;
  const { send, flush } = OutgoingPeer.prototype;
  using _send = spyOn(OutgoingPeer.prototype, "send").mockImplementation(function (
    this: OutgoingPeer,
    group,
    message,
  ) {
    if (isCompiling && message.kind.startsWith("heartbeat")) queued.add(this);
    send.call(this, group, message);
  });
  using _flush = spyOn(OutgoingPeer.prototype, "flush").mockImplementation(function (this: OutgoingPeer) {
    if (isCompiling && queued.delete(this)) flushed++;
    flush.call(this);
  });
  expect(await client.call("SCRIPT", "LOAD", `return ${"a or ".repeat(1500)}a`)).toStartWith("$40");
  // One round of heartbeats reaches at most two peers, so the node has sent several rounds.
  expect(flushed).toBeGreaterThan(2);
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

test("PUBSUB has the same replies in a script as outside", async () => {
  const { port } = await start();
  using client = await RespClient.connect(port);
  using subscriber = await RespClient.connect(port);
  await subscriber.pipeline([
    ["SUBSCRIBE", "c*"],
    ["PSUBSCRIBE", "p*"],
    ["SSUBSCRIBE", "s"],
  ]);
  for (const [words, reply] of [
    ["NUMSUB c* c", "*4\r\n$2\r\nc*\r\n:1\r\n$1\r\nc\r\n:0"],
    ["NUMSUB", "*0"],
    ["CHANNELS", "*1\r\n$2\r\nc*"],
    ["CHANNELS x*", "*0"],
    ["NUMPAT", ":1"],
    ["SHARDCHANNELS", "*1\r\n$1\r\ns"],
    ["SHARDNUMSUB s", "*2\r\n$1\r\ns\r\n:1"],
    ["CHANNELS a b", "-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'. Try PUBSUB HELP."],
  ] as const) {
    const args = ["PUBSUB", ...words.split(" ")];
    expect(await client.call(...args)).toBe(reply);
    expect(await client.call("EVAL", CALL, "0", ...args)).toBe(reply);
    expect(await client.call("EVAL_RO", CALL, "0", ...args)).toBe(reply);
  }
});

test("scripts may call the commands that only describe the node", async () => {
  using client = await RespClient.connect((await start({}, { shards: 4, groups: 2 })).port);
  const call = (words: string) => client.call("EVAL", CALL, "2", "a", "b", ...words.split(" "));
  await client.call("CONFIG", "SET", "slowlog-log-slower-than", "-1");
  for (const words of [
    "COMMAND COUNT",
    "COMMAND LIST FILTERBY PATTERN pub*",
    "COMMAND LIST FILTERBY",
    "COMMAND GETKEYS mset a 1 b 2",
    "COMMAND GETKEYS ping",
    "SLOWLOG LEN",
    "SLOWLOG GET",
    "LOLWUT",
    "LASTSAVE",
  ])
    expect(await call(words), words).toBe(await client.call(...words.split(" ")));
  expect(await call("MEMORY STATS")).toContain("keys.count");
});

test("a script needs the permission for PUBSUB", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("ACL", "SETUSER", "app", "on", ">a long password", "+@all", "-pubsub");
  expect(await client.call("AUTH", "app", "a long password")).toBe("+OK");
  expect(await client.call("EVAL", CALL, "0", "PUBSUB", "NUMPAT")).toContain("'pubsub|numpat'");
});
