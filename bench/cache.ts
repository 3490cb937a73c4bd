/**
 * `bun run bench:cache [parts]` measures a keyspace with a size limit on one node:
 *
 * - hits: the hit ratio of a Zipf workload, beside Redis with `allkeys-lru` that holds as many keys.
 * - writes: SETs of new keys in a full evicting keyspace, in turns with one that has no limit.
 * - disk: the disk space while twenty times a limit of 500 MiB is written.
 *
 * It needs redis-server and redis-benchmark.
 */
import { randomBytes } from "node:crypto";
import { RedisClient } from "bun";
import { connect } from "../src/client/client.ts";
import { seededRandom } from "../src/lib/prng.ts";
import { type BenchNode, MIB, startNode, tableOf } from "./collections/bench-node.ts";
import { rateIn } from "./compare/redis-benchmark.ts";
import { startRedis } from "./compare/servers.ts";
import { median } from "./engine/report.ts";

const VALUE_BYTES = 1000;
const POOL = randomBytes(16 * MIB);
const PIPELINE = 100;
const ZIPF = { keys: 200_000, exponent: 0.9, requests: 600_000, limitBytes: 20 * MIB };
const WRITES = { limitBytes: 100 * MIB, requests: 200_000, rounds: 5 };
const DISK = { limitBytes: 500 * MIB, times: 20, clients: 8 };

const PARTS: Readonly<Record<string, () => Promise<string>>> = { hits, writes, disk };
const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
if (!chosen.every((name) => Object.hasOwn(PARTS, name))) {
  console.error(`usage: bun run bench:cache [${Object.keys(PARTS).join("] [")}]`);
  process.exit(2);
}
for (const name of chosen) console.log(`${name}\n${await PARTS[name]!()}\n`);

async function hits(): Promise<string> {
  await using node = await startCache(ZIPF.limitBytes);
  await using redis = await startRedis();
  using ours = connectTo(node.servers.ports[0]!);
  using theirs = connectTo(redis.ports[0]!);
  const ourHits = await hitPercent(ours);
  const keys = await ours.send("DBSIZE", []);
  // Redis counts its own overhead, so its limit is the memory that as many keys take.
  await setAll(theirs, 0, keys);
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
  await using unlimited = await startNode();
  const rows = [
    ["full and evicting", limited, [] as number[]] as const,
    ["without a limit", unlimited, [] as number[]] as const,
  ];
  for (let round = 0; round <= WRITES.rounds; round++) {
    for (const [, { servers }, rates] of rows) {
      const flags = [
        "-p",
        servers.ports[0],
        "-t",
        "set",
        "-d",
        VALUE_BYTES,
        "-r",
        2e9,
        "-n",
        WRITES.requests,
        "-P",
        16,
        "--csv",
      ];
      const rate = rateIn(await Bun.$`redis-benchmark ${flags}`.quiet().text(), "SET")!;
      if (round > 0) rates.push(rate);
    }
  }
  return tableOf(
    ["keyspace", "SETs a second"],
    rows.map(([name, , rates]) => [name, median(rates)]),
  );
}

async function disk(): Promise<string> {
  await using node = await startCache(DISK.limitBytes);
  const keys = Math.floor(DISK.limitBytes / VALUE_BYTES / DISK.clients / PIPELINE) * PIPELINE;
  const rows: [string, number, number][] = [];
  for (let time = 0; time < DISK.times; time++) {
    const write = async (_: unknown, number: number): Promise<void> => {
      using client = connectTo(node.servers.ports[0]!);
      await setAll(client, (time * DISK.clients + number) * keys, keys);
    };
    await Promise.all(Array.from({ length: DISK.clients }, write));
    const bytes = node.diskBytes();
    rows.push([`${time + 1}`, bytes / MIB, bytes / DISK.limitBytes]);
  }
  return tableOf(["times the limit written", "disk, MiB", "factor"], rows);
}

async function startCache(bytes: number): Promise<BenchNode> {
  const node = await startNode();
  const client = await connect({ addresses: [node.process.address] });
  await client.limitKeyspace("0", { bytes, whenFull: "evict" }).finally(() => client.close());
  return node;
}

function connectTo(port: number): RedisClient & Disposable {
  const client = new RedisClient(`redis://127.0.0.1:${port}`, { autoReconnect: false });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

async function setAll(client: RedisClient, first: number, count: number): Promise<void> {
  for (let at = first; at < first + count; at += PIPELINE)
    await Promise.all(Array.from({ length: PIPELINE }, (_, i) => client.set(keyAt(at + i), valueAt(at + i))));
}

/** Like the hashed keys of web caches, these have no order. */
function keyAt(index: number): string {
  return `key:${Bun.hash(String(index)).toString(16).padStart(16, "0")}`;
}

function valueAt(index: number): Uint8Array {
  const at = (index * VALUE_BYTES) % (POOL.length - VALUE_BYTES);
  return POOL.subarray(at, at + VALUE_BYTES);
}
