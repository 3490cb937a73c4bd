/** Scripts that keep a leader busy for longer than an election timeout. */
import { describe, expect, test } from "bun:test";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

// On a busy machine, the CPU time that a script may use can outlast the default timeout of a request.
const cluster = sharedCluster({
  shards: 1,
  flags: ["--request-timeout-ms", "60000", "--script-cpu-ms", "2000"],
});
/** Takes 25 ms on any machine. */
const SCRIPT = `
local function now() local time = redis.call('time') return time[1] * 1000 + time[2] / 1000 end
local deadline = now() + 25
while now() < deadline do for i = 1, 1e4 do end end
return redis.call('incr', KEYS[1])`;
const SLOW = ["EVAL", SCRIPT, "1", "n"];
const counts = (length: number): string[] => Array.from({ length }, (_, i) => `:${i + 1}`);

describe.each(["the leader", "a follower"])("through %s", (role) => {
  async function connect(): Promise<RespClient> {
    const leader = await cluster().busiestLeader();
    const client = await RespClient.connect(
      (role === "the leader" ? leader : cluster().others(leader)[0]!).port,
    );
    await client.call("DEL", "n");
    return client;
  }

  test("a pipeline of slow scripts gets all results", async () => {
    using client = await connect();
    expect(await client.pipeline(Array(60).fill(SLOW))).toEqual(counts(60));
  });

  test("many clients with a slow script each get their results", async () => {
    const clients = await Promise.all(Array.from({ length: 40 }, connect));
    const replies = await Promise.all(clients.map((client) => client.call(...SLOW)));
    for (const client of clients) client.raw.close();
    expect(replies.sort()).toEqual(counts(40).sort());
  });

  test("a script that reaches the time limit fails alone", async () => {
    using client = await connect();
    const endless = ["EVAL", "redis.call('incr', KEYS[1]) while true do end", "1", "n"];
    const replies = await client.pipeline([SLOW, endless, SLOW]);
    expect(replies).toEqual([":1", expect.stringMatching(/^-ERR .*script/), ":2"]);
  });
});
