/** Data of every type and encoding goes from each installed version of Redis and Valkey to a cluster, and back to each version. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { empty, fingerprintOf, loadExport, succeeds } from "../support/redis-round-trip.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  furtherPeers,
  LIBRARY,
  run,
  startPeer,
} from "../support/server/redis-peers.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ shards: 4 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-versions-"));
afterAll(() => rmSync(directory, { recursive: true }));

const seed = testSeed(import.meta.file);
const programs = furtherPeers();
const loaders = programs.filter(({ version }) => version >= 7);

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

for (const program of loaders.length > 0 ? programs : []) {
  test(`from ${program.name}, by file and by URL`, async () => {
    await using redis = await startPeer(program, "--list-compress-depth", "1");
    await run(redis.client, [...everyEncoding(seed, 6000), ...EXTREMES]);
    if (program.version >= 7) await run(redis.client, [["FUNCTION", "LOAD", LIBRARY]]);
    const expected = await fingerprintOf(redis);
    const path = join(directory, "back.rdb");

    for (const source of [await redis.save(), redis.url]) {
      await empty(cluster());
      await succeeds(cluster(), "import", source);
      await succeeds(cluster(), "export", path, "--replace");
      for (const loader of source === redis.url
        ? [loaders.includes(program) ? program : loaders[0]!]
        : loaders) {
        await using back = await loadExport(loader, path);
        expect(await fingerprintOf(back), `loaded by ${loader.name}`).toEqual(expected);
        // Redis 6.2 tells only the time that remains.
        const deadline = Number((await back.client.call("PEXPIRETIME", "list:large")).slice(1));
        expect(Math.abs(deadline - DEADLINE_MS)).toBeLessThanOrEqual(
          program.version < 7 && source === redis.url ? 5000 : 0,
        );
        if (program.version >= 7) expect(await back.client.call("FCALL", "greet", "0")).toBe("$5\r\nhello");
      }
    }
  }, 120_000);
}
