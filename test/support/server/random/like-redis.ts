import { describe, test } from "bun:test";
import { type Random, seededRandom } from "../../../../src/lib/prng.ts";
import { rounds } from "../../rounds.ts";
import { testSeed } from "../../seed.ts";
import { peerNamed } from "../redis-peers.ts";
import { hasRedis72, startRedisServer } from "../redis-server.ts";
import { serverPerTest } from "../test-server.ts";
import { compareWithRedis } from "./compare.ts";
import { EventPair } from "./events.ts";
import type { Command } from "./pipeline.ts";

if (!hasRedis72) console.log("redis-server 7.2 is not on PATH: collections are not compared with it");

type Pipelines = (random: Random) => readonly Command[];

/**
 * Compares the replies to random pipelines with those of Redis 7.2, on 64 shards in one group and in eight.
 * `RUNS` sets their number.
 */
export function describeLikeRedis(subject: string, next: Pipelines): void {
  describe.skipIf(!hasRedis72)(`random commands on ${subject} have Redis' replies`, () =>
    testAgainst("redis-server", subject, next, false),
  );
}

/** The same for a newer server, such as `Redis 8.8`. It also compares keyspace notifications. */
export function describeLikePeer(name: string, subject: string, next: Pipelines): void {
  const peer = peerNamed(name);
  describe.skipIf(peer === undefined)(
    `random commands on ${subject} have the replies and events of ${name}`,
    () => testAgainst(peer?.path ?? "", subject, next, true),
  );
}

function testAgainst(program: string, subject: string, next: Pipelines, comparesEvents: boolean): void {
  const start = serverPerTest();
  const cases = [
    ["2", 1],
    ["3", 1],
    ["3", 8],
  ] as const;
  test.each(cases)("in RESP%s, with %d groups", async (version, groups) => {
    const random = seededRandom(testSeed(`${subject} in RESP${version}`) + Number(version) + groups);
    const redis = await startRedisServer(program, "--hz", "500");
    try {
      const { port } = await start({}, { shards: 64, groups });
      using events = comparesEvents ? await EventPair.subscribe(redis.port, port) : undefined;
      const runs = rounds(80, 250);
      await compareWithRedis(random, version, redis.port, [port, port], runs, "0", next, events);
    } finally {
      await redis.stop();
    }
  });
}
