/** The import names the commands and options of its source that Flotilla lacks. */
import { afterEach, describe, expect, test } from "bun:test";
import { tmpdir } from "node:os";
import type { Client } from "../../src/client/cluster-client.ts";
import { Applier } from "../../src/migration/import/follow/applier.ts";
import { warnOfMissingCommands } from "../../src/migration/import/follow/missing-commands.ts";
import type { Source } from "../../src/migration/import/follow/source.ts";
import type { Target } from "../../src/migration/import/follow/target.ts";
import { unitOfValue, type Words, wordsOf } from "../../src/migration/import/follow/units.ts";
import { connectorOf } from "../../src/migration/import/redis/connector.ts";
import type { RedisLink } from "../../src/migration/import/redis/redis-link.ts";
import { parseRedisUrl } from "../../src/migration/import/redis/redis-url.ts";
import { cli } from "../support/cli.ts";
import { FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import {
  furtherPeers,
  type Peer,
  peerNamed,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { hasRedis72 } from "../support/server/redis-server.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { testJob } from "../support/test-job.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4 });
const redis8 = peerNamed("Redis 8.8");
afterEach(() => empty(cluster()));

test.each(furtherPeers().map((program) => [program.name, program] as const))(
  "a dry run names the missing write commands that %s has run, and still succeeds",
  async (_, program) => {
    await using redis = await startPeer(program);
    await run(redis.client, [
      ["RPUSH", "list", "a"],
      ["XGROUP", "CREATE", "stream", "g", "0", "MKSTREAM"],
      ["SWAPDB", "1", "2"],
      ["DEBUG", "SLEEP", "0"],
    ]);
    const dryRun = () => cli(cluster().addresses(), "import", redis.url, "--dry-run");
    const { code, errors } = await dryRun();
    expect(code).toBe(0);
    expect(errors.match(/Flotilla lacks.*/g)).toEqual([
      "Flotilla lacks SWAPDB, which the source has run; your programs must stop using it",
    ]);
    await run(redis.client, [["ACL", "SETUSER", "default", "-command"]]);
    expect(await dryRun()).toMatchObject({ code: 0, errors: expect.stringMatching(/cannot check.*NOPERM/) });
  },
);

describe.skipIf(redis8 === undefined)("with Redis 8.8", () => {
  test("a command of a missing type is named by the error and by the dry run", async () => {
    await using redis = await startPeer(redis8!, ...SOURCE_OPTIONS);
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.caughtUp();
    await run(redis.client, [["ARSET", "slots", "0", "a"]]);
    expect(await follow.exitCode()).toBe(1);
    expect(follow.err).toMatch(
      /ARSET on the key "slots" .* does not have this command. Before the next import, change the programs/,
    );
    expect((await cli(cluster().addresses(), "import", redis.url, "--dry-run")).errors).toContain(
      "Flotilla lacks ARSET",
    );
  });

  // Flotilla keeps gaining options, so Redis 7.2 takes the place of the cluster.
  test.skipIf(!hasRedis72)("an option is named by the error and by the dry run", async () => {
    await using redis = await startPeer(redis8!);
    await using older = await startPeer(usualPeer!);
    const job = testJob();
    const options = { password: undefined, tls: undefined, temporaryDirectory: tmpdir(), hasKeyspace: false };
    const connect = ({ url }: Peer): Promise<RedisLink> =>
      connectorOf(parseRedisUrl(url), job, options)(parseRedisUrl(url).address);
    using link = await connect(older);
    const ask = <Reply>(command: readonly unknown[]) => link.call(...(command as Words)) as Promise<Reply>;
    const command = ["BITOP", "diff", "d", "a", "b"];
    await run(redis.client, [command]);
    await warnOfMissingCommands(job, { commandBytes: ask } as Client, redis.url, options);
    expect(job.warnings).toEqual([
      expect.stringMatching(/has run BITOP; .* lacks: DIFF, DIFF1, ANDOR, ONE$/),
    ]);

    const target = {
      database: async () => ({ shardOf: () => 0 }),
      apply: async () => ({ kind: "refused", error: "ERR syntax error", at: 0 }),
      run: ask,
    };
    const source = { connect: () => connect(redis), filterDefaults: new Map() };
    const applier = new Applier(job, target as unknown as Target, source as unknown as Source, []);
    await expect(applier.apply([unitOfValue(0, wordsOf(...command))])).rejects.toThrow(
      /BITOP .* does not have the option DIFF. Change the programs/,
    );
  });
});
