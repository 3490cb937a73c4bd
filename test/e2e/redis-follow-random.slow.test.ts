/**
 * Random writes go to a real Redis server while it is followed. The import is killed, and so is a node.
 * `PEERS` names another server, or `all`.
 */
import { describe, expect, test } from "bun:test";
import { dirname } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import {
  endExpiry,
  expectCopyOf,
  FollowProcess,
  randomWrites,
  SOURCE_OPTIONS,
} from "../support/followed-redis.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  furtherPeers,
  type Peer,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SEED = testSeed(import.meta.file);
const PIPELINES = rounds(40, 120);
const KILLS = 3;
const { PEERS } = process.env;
const chosen = furtherPeers().filter(({ name }) => PEERS === "all" || name === (PEERS ?? usualPeer?.name));

/** What the import has told the source that it has applied. It reports 1 until it has applied a write. */
async function acknowledged({ client }: Peer): Promise<number> {
  const offsets = [...(await client.call("INFO", "replication")).matchAll(/^slave\d.*offset=(\d+)/gm)];
  return Math.max(0, ...offsets.map(([, offset]) => Number(offset)));
}

describe.skipIf(usualPeer === undefined)("a followed server", () => {
  test.each(chosen.map((program) => [program.name, program] as const))(
    "%s equals its copy after kills of the import and of a node",
    async (_, program) => {
      const random = seededRandom(SEED);
      const diskless = ["--repl-diskless-sync", random.below(2) === 0 ? "yes" : "no"];
      await using redis = await startPeer(program, ...SOURCE_OPTIONS, ...diskless);
      using writer = await RespClient.connect(redis.port);
      const next = randomWrites(program);
      const write = async (count: number): Promise<void> => {
        for (let i = 0; i < count; i++) await writer.pipeline(next(random));
      };
      await run(redis.client, everyEncoding(SEED, 600));
      await redis.client.call("HINCRBYFLOAT", "hash:empty", "field", "inf");
      // Redis before 7.4 refuses these.
      const fields = Array.from({ length: 4000 }, (_, i) => `${i}`);
      await redis.client.pipeline([
        ["HSET", "hash:expiring", ...fields.flatMap((field) => [field, `${random.float()}`])],
        ...fields
          .slice(0, 100)
          .map((field) => [
            "HPEXPIREAT",
            "hash:expiring",
            `${DEADLINE_MS + Number(field)}`,
            "FIELDS",
            "1",
            field,
          ]),
      ]);
      await write(PIPELINES);
      await withCluster({ nodes: 3, shards: 8, groups: 4 }, async (cluster) => {
        for (let kill = 0; kill < KILLS; kill++) {
          await using follow = new FollowProcess(cluster, redis.url);
          await write(PIPELINES);
          // The kill comes while the import works on the last writes.
          await eventually(
            "an attached import",
            async () => follow.process.exitCode !== null || (await acknowledged(redis)) > 1,
          );
          const before = await acknowledged(redis);
          const node = kill === 1 ? await cluster.busiestLeader() : undefined;
          await Promise.all([write(PIPELINES), node?.kill()]);
          await eventually("progress", async () => {
            await write(1);
            return follow.process.exitCode !== null || (await acknowledged(redis)) > before;
          });
          await write(random.below(Math.ceil(PIPELINES / 2)));
          expect(follow.process.exitCode, follow.err).toBeNull();
          await follow.kill();
          expect(follow.err).not.toContain("dividing");
          await node?.start();
        }
        // The writes include BITFIELD with OVERFLOW FAIL.
        await using follow = new FollowProcess(cluster, redis.url, "--accept", "altered");
        await write(PIPELINES);
        await endExpiry(redis);
        await follow.complete();
        expect(await redis.client.call("INFO", "stats")).toContain("sync_full:1\r\n");
        if (program.version >= 7) return expectCopyOf(program, [redis], cluster);
        // Redis 6.2 cannot load an export, and its digest formats scores in another way.
        await using newer = await startPeer(usualPeer!, "--dir", dirname(await redis.save()));
        await expectCopyOf(usualPeer!, [newer], cluster, 120_000);
      });
    },
  );
});
