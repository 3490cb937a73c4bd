/** How much the replicas send each other to repair a few differences in a lot of data. */
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Client } from "../../src/client/client.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { patiently } from "../harness/settling.ts";
import { SlowLinks } from "../harness/slow-links.ts";
import { concurrently, secondsSince } from "../harness/timing.ts";
import { MIB } from "../harness/usage.ts";
import { createLeaderless } from "../load/leaderless-keyspace.ts";
import { PAYLOAD_BYTES, valueAt } from "../load/payloads.ts";

const BATCH = 100;
const LOADERS = 4;
const DIFFERING_SHARE = 0.001;

/**
 * Writes `mib` of data, and gives one node an old copy of its disk, in which some values are older. No other
 * node has hints for it.
 */
export async function measureRepair(mib: number): Promise<object> {
  const keys = Math.ceil((mib * MIB) / PAYLOAD_BYTES);
  const differingKeys = Math.ceil(keys * DIFFERING_SHARE);
  using links = new SlowLinks();
  await using nodes = await startFlotilla(3, { shards: 64, links });
  using client = await nodes.connect({ requestTimeoutMs: 60_000 });
  const keyspace = await createLeaderless(client, "all");
  await write(keyspace, keys, 1);
  const node = nodes.processes[2]!;
  const [data, old] = [join(node.dataDirectory, "quorum"), join(node.dataDirectory, "old")];
  await node.kill("SIGTERM");
  cpSync(data, old, { recursive: true });
  await node.start();
  await write(keyspace, differingKeys, Math.floor(keys / differingKeys));
  await node.kill("SIGTERM");
  rmSync(data, { recursive: true });
  renameSync(old, data);
  const sentBefore = links.bytes;
  await node.start();
  await patiently("the repair is complete", async () => (await client.repair()).incomplete.length === 0);
  const sentMib = (links.bytes - sentBefore) / MIB;
  return {
    mib,
    differingKeys,
    sentMib,
    sentPercent: (100 * sentMib) / mib,
    seconds: secondsSince(node.startedAtMs),
  };
}

/** Writes `count` keys whose numbers are multiples of `step`. */
async function write(keyspace: Client, count: number, step: number): Promise<void> {
  let next = 0;
  await concurrently(LOADERS, async () => {
    while (next < count) {
      const numbers = Array.from({ length: Math.min(BATCH, count - next) }, () => next++);
      await keyspace.putMany(numbers.map((number) => [`key:${number * step}`, valueAt(number + step)]));
    }
  });
}
