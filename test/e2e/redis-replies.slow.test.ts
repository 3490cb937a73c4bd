/** A cluster of real processes replies like Redis, to fixed cases and to random commands. */
import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { withCluster } from "../support/cluster.ts";
import { RawConnection } from "../support/raw-connection.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { compareWithRedis } from "../support/server/random/compare.ts";
import { REDIS_CASES } from "../support/server/redis-cases.ts";
import { REDIS_7, startRedisServer } from "../support/server/redis-server.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ shards: 4 });

/** WAIT tells the number of replicas. */
const CLUSTER_CASES = REDIS_CASES.filter(([line]) => !line.startsWith("wait "));

test.each([1, 4])("every command replies like Redis, with %i shards", async (shards) => {
  await withCluster({ shards }, async (fresh) => {
    const connection = await RawConnection.open(fresh.nodes[1]!.port);
    let before = 0;
    for (const [line, reply] of CLUSTER_CASES) {
      connection.send(utf8(`${line}\r\n`));
      const received = await connection.untilReceived(before + reply.length);
      expect([line, fromUtf8(received.subarray(before))]).toEqual([line, reply]);
      before += reply.length;
    }
    connection.close();
  });
});

test.skipIf(REDIS_7 === null).each(["0", "1"] as const)(
  "random commands through two nodes have Redis' replies, in database %s",
  async (database) => {
    const seed = testSeed("random commands");
    const redis = await startRedisServer(REDIS_7!);
    const ports = cluster()
      .nodes.slice(1)
      .map(({ port }) => port);
    const runs = rounds(15, 30);
    try {
      await compareWithRedis(seededRandom(seed), "3", redis.port, ports, runs, database);
    } finally {
      await redis.stop();
    }
  },
);
