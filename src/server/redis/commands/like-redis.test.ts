/**
 * Random commands, sent in pipelines to a real redis-server and to ours: the replies must be the same, byte
 * for byte. `SEED` repeats a run, `RUNS` sets the number of pipelines.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { rounds } from "../../../../test/support/rounds.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { compareWithRedis, sendBoth, sendCommands } from "../../../../test/support/server/random/compare.ts";
import { LIBRARY_SCRIPTS } from "../../../../test/support/server/random/library-scripts.ts";
import { randomUntaggedPipeline } from "../../../../test/support/server/random/pipeline.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { REDIS_7, type RedisServer, startRedisServer } from "../../../../test/support/server/redis-server.ts";
import { answerInAnyOrder } from "../../../../test/support/server/slow-store.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { seededRandom } from "../../../lib/prng.ts";

const start = serverPerTest();

describe.skipIf(REDIS_7 === null)("random commands have Redis' replies", () => {
  let redis: RedisServer | undefined;
  afterAll(() => redis?.stop());

  test.each([
    ["RESP2", "a store that answers at once"],
    ["RESP3", "a store that answers reads in any order"],
  ])("in %s, with %s", async (version, store) => {
    const seed = testSeed("random commands");
    redis ??= await startRedisServer(REDIS_7!);
    const { port, handler } = await start();
    if (store.includes("any order")) answerInAnyOrder(handler, seededRandom(seed));
    await compareWithRedis(seededRandom(seed), version.slice(-1), redis.port, [port, port], rounds(130, 400));
  });

  test("without hash tags, on 64 shards in one group", async () => {
    const random = seededRandom(testSeed("untagged commands"));
    redis ??= await startRedisServer(REDIS_7!);
    const { port } = await start({}, { shards: 64, groups: 1 });
    const runs = rounds(70, 200);
    await compareWithRedis(random, "3", redis.port, [port, port], runs, "0", randomUntaggedPipeline);
  });

  test("also for everything that scripts find in Lua", async () => {
    redis ??= await startRedisServer(REDIS_7!);
    const { port } = await start();
    for (const version of ["2", "3"]) {
      const pair = { theirs: await RawClient.connect(redis.port), ours: await RawClient.connect(port) };
      const scripts = LIBRARY_SCRIPTS.map((script) => ["EVAL", script, "1", "k", "v", "12"]);
      const [theirs, ours] = await sendBoth(pair, [["HELLO", version], ["FLUSHALL"], ...scripts]);
      for (const [i, script] of LIBRARY_SCRIPTS.entries()) {
        expect([script, ours[i + 2]!]).toEqual([script, theirs[i + 2]!]);
      }
      pair.theirs.close();
      pair.ours.close();
    }
  });

  test("and each takes the dumps of the other", async () => {
    redis ??= await startRedisServer(REDIS_7!);
    const clients = [await RawClient.connect(redis.port), await RawClient.connect((await start()).port)];
    const random = seededRandom(1);
    const noise = Array.from({ length: 20_000 }, () => String.fromCharCode(random.below(256))).join("");
    // Redis compresses what repeats itself: near, far, and after parts that do not.
    const values = [
      "",
      "7",
      "-129",
      "70000",
      "3000000000",
      "007",
      "ab".repeat(40),
      noise,
      noise.slice(0, 7000).repeat(3),
    ];
    for (const [i, value] of values.entries()) {
      for (const [from, to] of [clients, clients.toReversed()] as [RawClient, RawClient][]) {
        const [, dump] = await sendCommands(from, [
          ["SET", "k", value],
          ["DUMP", "k"],
        ]);
        const bytes = dump!.slice(dump!.indexOf("\n") + 1, -2);
        const replies = await sendCommands(to, [
          ["RESTORE", "copy", "0", bytes, "REPLACE"],
          ["GET", "copy"],
        ]);
        expect([i, ...replies]).toEqual([i, "+OK\r\n", `$${value.length}\r\n${value}\r\n`]);
      }
    }
    for (const client of clients) client.close();
  });
});
