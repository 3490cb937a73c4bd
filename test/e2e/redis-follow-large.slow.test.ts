/** `import --follow` with keys that are too large for one RENAME, COPY or MOVE of the cluster. */
import { afterEach, describe, expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { expectCopyOf, FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { DEADLINE_MS, furtherPeers, run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const WAIT_MS = 60_000;
const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2, flags: ["--step-mib", "17"] });
/** Redis 8 also has deadlines for fields. */
const program = furtherPeers().find(({ name }) => name.startsWith("Redis 8")) ?? usualPeer;
/** In different groups. */
const [here, , , there] = keyPerShard(4) as [string, string, string, string];

async function ask(...words: Word[]): Promise<string> {
  using client = await RespClient.connect(cluster().nodes[0]!.port);
  return await client.call(...words);
}

/** Runs `call` for each `i` and its `text`, which have 18 MiB together. The limit is 17 MiB. */
function filling(call: string): Word[] {
  const script = `for i = 1, 4700 do local text = i .. string.rep('x', 4000); redis.call(${call}) end`;
  return ["EVAL", script, "1", here];
}

describe.skipIf(program === undefined)("a large key of a followed server", () => {
  afterEach(() => empty(cluster()));

  test.each([
    ["list", "'RPUSH', KEYS[1], text", [["RENAME", here, there]]],
    [
      "set",
      "'SADD', KEYS[1], text",
      [
        ["SET", there, "old"],
        ["COPY", here, there, "REPLACE"],
      ],
    ],
    [
      "sorted set",
      "'ZADD', KEYS[1], i / 3, text",
      [["MULTI"], ["INCR", "n"], ["RENAMENX", here, there], ["ZADD", there, "1", "m"], ["EXEC"]],
    ],
    [
      "hash",
      "'HSET', KEYS[1], i, text",
      [
        ["COPY", here, there, "DB", "2"],
        ["MOVE", here, "1"],
      ],
    ],
    [
      "stream",
      "'XADD', KEYS[1], i, 'f', text",
      [
        ["XGROUP", "CREATE", here, "g", "0"],
        ["XREADGROUP", "GROUP", "g", "c", "COUNT", "3", "STREAMS", here, ">"],
        ["XDEL", here, "2"],
        ["RENAME", here, there],
      ],
    ],
  ])("a %s reaches another group or database with its deadlines", async (_, call, commands) => {
    await using redis = await startPeer(program!, ...SOURCE_OPTIONS);
    await run(redis.client, [filling(call), ["PEXPIREAT", here, `${DEADLINE_MS}`]]);
    await redis.client.call("HPEXPIREAT", here, `${DEADLINE_MS}`, "FIELDS", "2", "7", "3000");
    await using follow = new FollowProcess(cluster(), redis.url);
    await eventually("the snapshot", () => follow.out.includes("caught up"));
    expect(await ask("RENAME", here, there)).toContain("another Raft group may have at most");
    await run(redis.client, commands);
    expect(await redis.client.call("WAIT", "1", `${WAIT_MS}`), follow.err).toBe(":1");
    await follow.complete();
    await expectCopyOf(program!, [redis], cluster());
  });

  test("is renamed although its large elements are neighbors, it has expired in the copy, and the import is killed", async () => {
    await using redis = await startPeer(program!, ...SOURCE_OPTIONS);
    const fill = `
      for i = 1, 19 do redis.call('RPUSH', KEYS[1], i .. string.rep('x', 1000000)) end
      for i = 1, 5000 do redis.call('RPUSH', KEYS[1], i) end`;
    await run(redis.client, [["EVAL", fill, "1", here]]);
    await using first = new FollowProcess(cluster(), redis.url);
    await eventually("the snapshot", () => first.out.includes("caught up"));
    const transaction = [
      ["PEXPIRE", here, "100"],
      ["RENAMENX", here, there],
      ["PERSIST", there],
    ];
    await run(redis.client, [["MULTI"], ...transaction, ["EXEC"]]);
    await eventually("the first piece", async () => (await ask("EXISTS", there)) === ":1");
    await first.kill();
    await using second = new FollowProcess(cluster(), redis.url);
    await second.complete();
    await expectCopyOf(program!, [redis], cluster());
  });

  test("may be the input of a store in another group, but a result beyond the limit ends the import with advice", async () => {
    await using redis = await startPeer(program!, ...SOURCE_OPTIONS);
    await run(redis.client, [filling("'ZADD', KEYS[1], i, text")]);
    await using follow = new FollowProcess(cluster(), redis.url);
    await eventually("the snapshot", () => follow.out.includes("caught up"));
    await run(redis.client, [["ZRANGESTORE", there, here, "0", "99"]]);
    await eventually("the result", async () => (await ask("ZCARD", there)) === ":100");
    await run(redis.client, [["ZRANGESTORE", there, here, "0", "-1"]]);
    expect(await follow.exitCode()).toBe(1);
    expect(follow.err).toMatch(/cannot apply ZRANGESTORE .* change the programs that send it/);
  });
});
