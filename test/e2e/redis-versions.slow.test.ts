/**
 * Data of every type and encoding goes from each installed version of Redis and Valkey to a cluster, and
 * back.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { cli } from "../support/cli.ts";
import { empty, fingerprintOf } from "../support/redis-round-trip.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  furtherPeers,
  LIBRARY,
  type Peer,
  type PeerProgram,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-versions-"));
afterAll(() => rmSync(directory, { recursive: true }));

const seed = testSeed(import.meta.file);

async function succeeds(...args: string[]): Promise<void> {
  const { code, errors } = await cli(cluster().addresses(), ...args);
  expect(code, errors).toBe(0);
}

/** Values whose size in RDB says little about their size in Flotilla, and values at the limit. */
const EXTREMES = [
  [
    "EVAL",
    "local t = {} for i = 1, 1000 do t[i] = 0 end for i = 1, 260 do redis.call('rpush', 'zeros', unpack(t)) end",
    "0",
  ],
  ["SETRANGE", "string:limit", `${8 * 1024 * 1024 - 1}`, "x"],
  ["RPUSH", "list:limit", "first", new Uint8Array(8 * 1024 * 1024), "last"],
];

/** Starts a server on a file. It checks the inner structure of each value while it loads. */
function load(program: PeerProgram, path: string): Promise<Peer> {
  return startPeer(
    program,
    "--dir",
    dirname(path),
    "--dbfilename",
    basename(path),
    "--sanitize-dump-payload",
    "yes",
  );
}

for (const program of usualPeer === undefined ? [] : furtherPeers()) {
  test(`${program.name}, by file and by URL`, async () => {
    const isRedis7 = program.version >= 7;
    const loader = isRedis7 ? program : usualPeer!;
    await using redis = await startPeer(program, "--list-compress-depth", "1");
    // The importer cuts a collection after 5,000 elements, which does not depend on the version.
    const isUsual = program.name === usualPeer!.name;
    await run(
      redis.client,
      isUsual ? [...everyEncoding(seed, 6000), ...EXTREMES] : everyEncoding(seed, 2000),
    );
    if (isRedis7) await run(redis.client, [["FUNCTION", "LOAD", LIBRARY]]);
    const saved = await redis.save();
    // Versions format scores differently for the digest.
    await using original = await load(loader, saved);
    const expected = await fingerprintOf(original);

    for (const source of [saved, redis.url]) {
      const path = join(directory, "back.rdb");
      await empty(cluster());
      await succeeds("import", source);
      await succeeds("export", path, "--replace");
      await using back = await load(loader, path);
      expect(await fingerprintOf(back)).toEqual(expected);
      const deadline = Number((await back.client.call("PEXPIRETIME", "list:large")).slice(1));
      // A running Redis 6.2 tells only the time that remains.
      expect(Math.abs(deadline - DEADLINE_MS)).toBeLessThanOrEqual(isRedis7 || source === saved ? 0 : 5000);
      if (isRedis7) expect(await back.client.call("FCALL", "greet", "0")).toBe("$5\r\nhello");
    }
  });
}
