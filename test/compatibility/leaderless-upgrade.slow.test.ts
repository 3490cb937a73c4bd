/** Leaderless keyspaces work while old and new nodes coordinate writes of the same keys. */
import { expect, test } from "bun:test";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { rounds } from "../support/rounds.ts";
import { RELEASES } from "./earlier-release.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";

/** The client spreads concurrent requests over the replicas. */
const KEYS = Array.from({ length: 12 }, (_, number) => `mixed:${number}`);
const ROUNDS = rounds(2, 5);

test.each(await releasedNodes(RELEASES.filter(({ featureLevel }) => featureLevel >= 2)))(
  "registers, siblings and counters stay correct during an upgrade from $version",
  async ({ commit, main }) => {
    using data = await unpackReleased(commit, "killed");
    await using nodes = new ReleasedCluster(data.path, {
      basePort: 17431,
      hasSecret: true,
    });
    await nodes.start(main);
    let writes = 0;
    for (const node of [0, 1, 2]) {
      await nodes.upgrade(node);
      const client = await nodes.connect();
      const lww = await client.keyspace("lww");
      const siblings = await client.keyspace("siblings");
      const counter = await client.keyspace("counter");
      const update = async (key: string, value: string): Promise<void> => {
        await lww.put(key, value);
        expect(await lww.getText(key, { consistency: "all" })).toBe(value);
        const { context } = await siblings.getSiblings(key, { consistency: "all" });
        await siblings.put(key, value, { context });
        expect((await siblings.getSiblings(key)).values.map(fromUtf8)).toEqual([value]);
        await counter.increment(key);
        expect(await counter.getText(key)).toBe(value);
      };
      for (let round = 0; round < ROUNDS; round++) {
        const value = String(++writes);
        await Promise.all(KEYS.map((key) => update(key, value)));
      }
    }
  },
);
