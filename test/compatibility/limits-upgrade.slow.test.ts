/** A cluster of version 0.5.0 evicts keys and continues scans while it is upgraded. */
import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import type { Client } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { checkLimitedData, LIMITS_PORT } from "./released-limits.ts";
import { releasedNodes } from "./released-nodes.ts";

const KEYS = Array.from({ length: 600 }, (_, n) => `scanned:${n}`);

interface Scan {
  readonly cursor: string;
  readonly seen: readonly string[];
}

async function advance(client: Client, { cursor, seen }: Scan, count: number): Promise<Scan> {
  const [next, keys] = await client.command<[string, string[]]>(["SCAN", cursor, "COUNT", count]);
  return { cursor: next, seen: [...seen, ...keys] };
}

test.each(await releasedNodes([RELEASES[4]]))(
  "$version: limits hold under old and new leaders, and no scan misses a key",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "limits");
    await using nodes = new ReleasedCluster(data.path, { basePort: LIMITS_PORT });
    await nodes.start(main);
    const client = await nodes.connect();
    await client.batch(KEYS.map((key) => [key, "v"]));
    // Each scan stops at another place. The last key of every other one is deleted.
    const scans = await Promise.all(
      Array.from({ length: 60 }, (_, n) => advance(client, { cursor: "0", seen: [] }, 1 + 7 * n)),
    );
    const deleted = scans.filter((_, n) => n % 2 === 0).map(({ seen }) => seen.at(-1)!);
    await client.command(["DEL", ...deleted]);

    await nodes.upgrade(0);
    for (const leader of ["n1", "n2"]) {
      await eventually(`${leader} leads`, () => client.transferLeader(leader, { shard: 0 }).then(() => true));
      await checkLimitedData(client);
    }
    await nodes.upgrade(1);
    await nodes.upgrade(2);
    await eventually(
      "the feature level rises",
      async () => (await client.status()).featureLevel === THIS_PROGRAM.featureLevel,
    );
    await checkLimitedData(client);

    for (let scan of scans) {
      while (scan.cursor !== "0") scan = await advance(client, scan, 200);
      expect([...new Set(KEYS).difference(new Set([...scan.seen, ...deleted]))]).toEqual([]);
    }
  },
);
