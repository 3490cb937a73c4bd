/**
 * `bun run bench cache [parts]` measures a keyspace with a size limit on one node:
 *
 * - hits: the hit ratio of a Zipf workload, beside Redis with `allkeys-lru` that holds as many keys.
 * - writes: SETs of new keys in a full evicting keyspace, in turns with one that has no limit.
 * - disk: the disk space while twenty times a limit of 500 MiB is written.
 */
import type { RedisClient } from "bun";
import { Argument } from "commander";
import { seededRandom } from "../src/lib/prng.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Nodes, startFlotilla } from "./harness/nodes.ts";
import { positive } from "./harness/options.ts";
import { type Cell, report, tableOf } from "./harness/output.ts";
import { startRedis } from "./harness/peers.ts";
import { redisClient } from "./harness/servers.ts";
import { medians } from "./harness/statistics.ts";
import { concurrently } from "./harness/timing.ts";
import { takeTurns } from "./harness/turns.ts";
import { directoryBytes, MIB } from "./harness/usage.ts";
import { PAYLOAD_BYTES, valueAt } from "./load/payloads.ts";
import { ANY_NUMBER, fillRedis, loadRedis } from "./load/redis-load.ts";

const PARTS: Readonly<Record<string, () => Promise<string>>> = { hits, writes, disk };
const NAMES = Object.keys(PARTS);
const command = workloadCommand("cache")
  .addArgument(new Argument("[parts...]", "what to measure").choices(NAMES).default(NAMES))
  .option("--percent <n>", "use this share of the keys, requests and limits", positive, 100)
  .parse();
const scaled = (amount: number): number => Math.ceil((amount * command.opts().percent) / 100);

const PIPELINE = 100;
const ZIPF = {
  keys: scaled(200_000),
  exponent: 0.9,
  requests: scaled(600_000),
  limitBytes: scaled(20 * MIB),
};
const WRITES = { limitBytes: scaled(100 * MIB), requests: scaled(200_000), rounds: 5, warmUpRounds: 1 };
const DISK = { limitBytes: scaled(500 * MIB), times: 20 };

for (const name of command.processedArgs[0]) report(name, await PARTS[name]!(), "");

async function hits(): Promise<string> {
  await using node = await startCache(ZIPF.limitBytes);
  await using redis = await startRedis();
  using ours = redisClient(node.ports[0]!);
  using theirs = redisClient(redis.ports[0]!);
  const ourHits = await hitPercent(ours);
  const keys = await ours.send("DBSIZE", []);
  // Redis counts its own overhead, so its limit is the memory that as many keys take.
  for (let i = 0; i < keys; i += PIPELINE)
    await concurrently(PIPELINE, (j) => theirs.set(keyAt(i + j), valueAt(i + j)));
  const bytes = /used_memory:(\d+)/.exec(await theirs.send("INFO", ["memory"]))![1]!;
  await theirs.send("FLUSHALL", []);
  await theirs.send("CONFIG", ["SET", "maxmemory", bytes, "maxmemory-policy", "allkeys-lru"]);
  const theirHits = await hitPercent(theirs);
  return tableOf(
    ["server", "keys", "hits, %"],
    [
      ["Flotilla", keys, ourHits],
      ["Redis", await theirs.send("DBSIZE", []), theirHits],
    ],
  );
}

/** Reads keys, and sets those that are missing. The first half of the requests warms the cache up. */
async function hitPercent(client: RedisClient): Promise<number> {
  const random = seededRandom(1);
  const rest = 1 - ZIPF.exponent;
  const draw = (): number => Math.floor((1 + random.float() * (ZIPF.keys ** rest - 1)) ** (1 / rest));
  let found = 0;
  const use = async (index: number, counts: boolean): Promise<void> => {
    if ((await client.getBuffer(keyAt(index))) === null) await client.set(keyAt(index), valueAt(index));
    else if (counts) found++;
  };
  for (let sent = 0; sent < ZIPF.requests; sent += PIPELINE)
    await Promise.all(Array.from({ length: PIPELINE }, () => use(draw(), sent >= ZIPF.requests / 2)));
  return (100 * found) / (ZIPF.requests / 2);
}

async function writes(): Promise<string> {
  await using limited = await startCache(WRITES.limitBytes);
  await using unlimited = await startFlotilla(1);
  const sides = { "full and evicting": limited, "without a limit": unlimited };
  const load = { command: ["SET", `key:${ANY_NUMBER}`, valueAt(0)], pipeline: 16 };
  const { samples } = await takeTurns("writes", sides, WRITES, (node) =>
    loadRedis(node, { ...load, seconds: 3600, operationsMax: WRITES.requests }),
  );
  const rows = Object.entries(samples).map(([name, rounds]) => [name, medians(rounds).opsPerSecond]);
  return tableOf(["keyspace", "SETs a second"], rows);
}

async function disk(): Promise<string> {
  await using node = await startCache(DISK.limitBytes);
  const keys = Math.floor(DISK.limitBytes / PAYLOAD_BYTES);
  const rows: Cell[][] = [];
  for (let time = 0; time < DISK.times; time++) {
    await fillRedis(node, keys, (i) => ["SET", keyAt(time * keys + i), valueAt(time * keys + i)]);
    const bytes = directoryBytes(node.directory, "space");
    rows.push([time + 1, bytes / MIB, bytes / DISK.limitBytes]);
  }
  return tableOf(["times the limit written", "disk, MiB", "factor"], rows);
}

async function startCache(bytes: number): Promise<Nodes> {
  const node = await startFlotilla(1);
  using client = await node.connect();
  await client.limitKeyspace("0", { bytes, whenFull: "evict" });
  return node;
}

/** Like the hashed keys of web caches, these have no order. */
function keyAt(index: number): string {
  return `key:${Bun.hash(String(index)).toString(16).padStart(16, "0")}`;
}
