/**
 * A cluster of each release is upgraded node by node while clients write and read. `SEED` selects the order
 * and the node that is killed; `ORDERS=all` tries every order.
 */
import { describe, expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../protocol/features.ts";
import type { Client } from "../../src/client/cluster-client.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { commandPaths } from "../generated/command-paths.ts";
import { COLLECTION_TYPES, createKey } from "../generated/key-types.ts";
import { eventually } from "../support/eventually.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { startWorkload } from "../support/workload.ts";
import { ReleasedCluster } from "./released-cluster.ts";
import { checkClusterData, unpackReleased } from "./released-data.ts";
import { checkDeadlines, writeDeadlines } from "./released-deadlines.ts";
import { releasedNodes } from "./released-nodes.ts";

const CLIENTS = 6;
/** Keeps the clients from using all processor time while a node restarts. */
const PAUSE_MS_MAX = 60;
/** Acknowledged writes between two steps. */
const WRITES = rounds(30, 100);

const ORDERS = [
  [0, 1, 2],
  [0, 2, 1],
  [1, 0, 2],
  [1, 2, 0],
  [2, 0, 1],
  [2, 1, 0],
] as const;
const random = seededRandom(testSeed("rolling upgrade"));
const chosen = process.env.ORDERS === "all" ? ORDERS : [ORDERS[random.below(ORDERS.length)]!];
const idOf = (index: number) => `n${index + 1}`;

/** Waits until the whole cluster has today's feature level. */
const untilRaised = (client: Client) =>
  eventually("the feature level rises", async () => {
    const { nodes, upgrade } = await client.status();
    const levels = nodes.map(({ status }) => status?.featureLevel);
    return upgrade === null && levels.every((level) => level === THIS_PROGRAM.featureLevel);
  });

/**
 * Tries to create a key of each type in each way, and expects that all attempts succeed or all are refused.
 */
async function checkCollections(port: number, areAvailable: boolean): Promise<void> {
  using redis = await RespClient.connect(port);
  for (const type of COLLECTION_TYPES) {
    for (const path of ["alone", "multi", "script"] as const) {
      const key = `${type} ${path}`;
      const [, add] = createKey(type, key, "7");
      const replies = (await redis.pipeline(commandPaths(key)[path](add!))).join("\n");
      // A script may run on an old leader, which does not know the command.
      if (!areAvailable)
        expect(replies, key).toMatch(
          path === "script" ? /^-.*(feature level|Unknown Redis command)/ : /^-ERR .*feature level 3/m,
        );
      expect(await redis.call("TYPE", key), `${key}: ${replies}`).toBe(areAvailable ? `+${type}` : "+none");
    }
  }
}

const RELEASED = await releasedNodes();

describe.each(RELEASED)("$version", ({ commit, main, version, featureLevel }) => {
  test.each(chosen.map((order) => ({ order, names: order.map(idOf).join(", ") })))(
    "is upgraded under load in the order $names, and a node is killed in between",
    async ({ order }) => {
      using data = await unpackReleased(commit, "three");
      await using nodes = new ReleasedCluster(data.path);
      await nodes.start(main);
      const clients = await Promise.all(Array.from({ length: CLIENTS }, () => nodes.connect()));
      const workload = startWorkload(clients, {
        seed: random.below(2 ** 31),
        prefix: "load",
        pauseMsMax: PAUSE_MS_MAX,
      });
      const progress = () => {
        const goal = workload.acknowledged + WRITES;
        return eventually("writes are acknowledged", () => workload.acknowledged >= goal);
      };
      await progress();
      // Early releases close a connection that sends nothing for ten seconds.
      using first = await RespClient.connect(nodes.portOf(0));
      const deadlinesFromMs = await writeDeadlines(first);
      const killedAfter = random.below(2);
      const killed = random.below(3);
      for (const [step, node] of order.entries()) {
        await progress();
        await nodes.upgrade(node);
        await progress();
        if (step < 2) {
          const late = order
            .slice(step + 1)
            .map(idOf)
            .sort()
            .join();
          await eventually(`${idOf(node)} says that the upgrade waits for ${late}`, async () => {
            const { upgrade } = await clients[0]!.status({ address: `127.0.0.1:${17411 + node}` });
            return upgrade?.waitsFor.toSorted().join() === late;
          });
          await checkCollections(nodes.portOf(node), featureLevel >= 3);
        }
        if (step === killedAfter) await nodes.crash(killed);
      }
      await untilRaised(clients[0]!);
      await progress();
      await workload.stop();
      await workload.readAll(clients[0]!);
      const { counts } = workload;
      console.log(`${idOf(killed)} was killed after step ${killedAfter + 1}; ${counts.done} requests done`);
      expect(counts).toMatchObject({ failed: 0, unknown: 0 });
      assertLinearizable(workload.history);
      await checkClusterData(clients[0]!);
      await checkCollections(nodes.portOf(killed), true);
      using upgraded = await RespClient.connect(nodes.portOf(0));
      await checkDeadlines(upgraded, deadlinesFromMs);
    },
  );

  test("a new node joins its cluster, and once all are upgraded, no old one can", async () => {
    using data = await unpackReleased(commit, "three");
    await using nodes = new ReleasedCluster(data.path);
    await nodes.start(main);
    await nodes.join();
    const client = await nodes.connect();
    for (const node of [0, 1, 2]) await nodes.upgrade(node);
    await untilRaised(client);
    await checkClusterData(client);
    await expect(nodes.join(main)).rejects.toThrow(
      `n5 runs Flotilla ${version} (feature level ${featureLevel}), but the cluster uses feature level 9: start n5 with Flotilla 0.9.0 or later`,
    );
  });
});
