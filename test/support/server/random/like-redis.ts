import { describe, test } from "bun:test";
import { type Random, seededRandom } from "../../../../src/lib/prng.ts";
import { testSeed } from "../../seed.ts";
import { hasRedis72, startRedisServer } from "../redis-server.ts";
import { serverPerTest } from "../test-server.ts";
import { compareWithRedis } from "./compare.ts";
import type { Command } from "./pipeline.ts";

if (!hasRedis72) console.log("redis-server 7.2 is not on PATH: collections are not compared with it");

/** Compares the replies to random pipelines with those of Redis 7.2, on 64 shards in one group and in eight. `RUNS` sets their number. */
export function describeLikeRedis(subject: string, next: (random: Random) => readonly Command[]): void {
  describe.skipIf(!hasRedis72)(`random commands on ${subject} have Redis' replies`, () => {
    const start = serverPerTest();
    const cases = [
      ["2", 1],
      ["3", 1],
      ["3", 8],
    ] as const;
    test.each(cases)("in RESP%s, with %d groups", async (version, groups) => {
      const random = seededRandom(testSeed(`${subject} in RESP${version}`) + Number(version) + groups);
      const redis = await startRedisServer("redis-server", "--hz", "500");
      try {
        const { port } = await start({}, { shards: 64, groups });
        await compareWithRedis(
          random,
          version,
          redis.port,
          [port, port],
          Number(process.env.RUNS ?? 250),
          "0",
          next,
        );
      } finally {
        await redis.stop();
      }
    });
  });
}
