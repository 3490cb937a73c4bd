/** How much the replicas send each other to repair a few differences in a lot of data. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { type TestCluster, withCluster } from "../../test/support/cluster.ts";

const VALUE_BYTES = 1000;
const BATCH = 100;
const LOADERS = 4;
const SHARDS = 64;

export interface RepairCost {
  readonly mib: number;
  readonly differingKeys: number;
  readonly sentMib: number;
  /** Of the data. */
  readonly sentPercent: number;
  readonly seconds: number;
}

/**
 * Writes `mib` of data, and gives one node an old copy of its disk, in which `share` of the values are older.
 * No other node has hints for it.
 */
export async function measureRepair(mib: number, share: number): Promise<RepairCost> {
  const keys = Math.ceil((mib * 1024 * 1024) / VALUE_BYTES);
  const differingKeys = Math.ceil(keys * share);
  let cost: RepairCost | undefined;
  await withCluster({ shards: SHARDS, proxies: "links" }, async (cluster) => {
    const client = await cluster.connect({ requestTimeoutMs: 60_000 });
    await client.createKeyspace("leaderless", { mode: "quorum", write: "all" });
    const keyspace = await client.keyspace("leaderless");
    const random = seededRandom(1);
    // Can't be compressed.
    const noise = Uint8Array.from({ length: 64 * VALUE_BYTES }, () => random.below(256));
    const write = async (count: number, step: number): Promise<void> => {
      let next = 0;
      const load = async (): Promise<void> => {
        for (let first = next; first < count; first = next) {
          next += BATCH;
          const numbers = Array.from({ length: Math.min(BATCH, count - first) }, (_, at) => first + at);
          await keyspace.putMany(
            numbers.map((number) => {
              const at = (number * 7919 + step) % (noise.length - VALUE_BYTES);
              return [`key:${number * step}`, noise.subarray(at, at + VALUE_BYTES)];
            }),
          );
        }
      };
      await Promise.all(Array.from({ length: LOADERS }, load));
    };
    await write(keys, 1);
    const node = cluster.nodes[2]!;
    const [data, old] = [join(node.dataDirectory, "quorum"), join(node.dataDirectory, "old")];
    await node.kill("SIGTERM");
    cpSync(data, old, { recursive: true });
    await node.start();
    await write(differingKeys, Math.floor(keys / differingKeys));
    await node.kill("SIGTERM");
    rmSync(data, { recursive: true });
    cpSync(old, data, { recursive: true });
    rmSync(old, { recursive: true });
    const [sentBefore, sinceMs] = [cluster.linkBytes, performance.now()];
    await node.start();
    await untilRepaired(cluster);
    const sentBytes = cluster.linkBytes - sentBefore;
    cost = {
      mib,
      differingKeys,
      sentMib: sentBytes / 1024 ** 2,
      sentPercent: (100 * sentBytes) / (keys * VALUE_BYTES),
      seconds: (performance.now() - sinceMs) / 1000,
    };
  });
  return cost!;
}

async function untilRepaired(cluster: TestCluster): Promise<void> {
  const client = await cluster.connect({ requestTimeoutMs: 60_000 });
  for (;;) {
    const { incomplete } = await client.repair();
    if (incomplete.length === 0) return;
  }
}
