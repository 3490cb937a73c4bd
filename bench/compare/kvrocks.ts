/**
 * One node beside Kvrocks, which also stores Redis' data types on disk, and beside Redis. All of them sync
 * every write, and redis-benchmark sends each load to one hot key and to many keys. It fails at the first
 * error reply.
 */
import { RedisClient } from "bun";
import { counted } from "../../src/lib/counted.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { benchmarkCommand } from "./redis-benchmark.ts";
import { REDIS_CLIENTS, sendWithRetries, type Words } from "./redis-load.ts";
import type { Comparison, Sample } from "./report.ts";
import { type Servers, startFlotilla, startPrograms, startRedis } from "./servers.ts";
import type { Effort } from "./subjects.ts";
import { compareInTurns } from "./turns.ts";

interface Load {
  /** The command without its key. redis-benchmark replaces each `__rand_int__` with a random number. */
  readonly command: Words;
  /** The command that creates each key beforehand, also without the key. */
  readonly fill?: Words;
  readonly clients?: number;
  /**
   * The reply to the first call on a key, as text. It is checked because a missing key or path is no error.
   */
  readonly firstReply?: string;
}

const VALUE = "x".repeat(100);
const FIELDS = Array.from({ length: 20 }, (_, i) => [`field:${i}`, VALUE]).flat();
/** 1 KB, with the counter at its end, so that a path must skip all other members. */
const DOCUMENT = JSON.stringify({
  user: { id: 4711, name: "Ada Lovelace", email: "ada@example.com", roles: ["admin", "author"] },
  orders: Array.from({ length: 12 }, (_, i) => ({
    id: 1000 + i,
    item: `product number ${i}`,
    price: 19.95,
    count: 2,
    isPaid: true,
  })),
  visits: 0,
});
const SET_DOCUMENT: Words = ["JSON.SET", "$", DOCUMENT];
const LOADS: readonly Load[] = [
  { command: ["SET", VALUE] },
  { command: ["SET", VALUE], clients: 1 },
  { command: ["INCR"] },
  { command: ["HSET", "field:__rand_int__", VALUE] },
  { command: ["LPUSH", VALUE] },
  { command: ["SADD", "member:__rand_int__"] },
  { command: ["ZADD", "__rand_int__", "member:__rand_int__"] },
  { command: ["GET"], fill: ["SET", VALUE] },
  { command: ["HGETALL"], fill: ["HSET", ...FIELDS] },
  { command: SET_DOCUMENT, firstReply: "OK" },
  { command: ["JSON.NUMINCRBY", "$.visits", "1"], fill: SET_DOCUMENT, firstReply: "[1]" },
  { command: ["JSON.GET", "$.orders[6].item"], fill: SET_DOCUMENT, firstReply: '["product number 6"]' },
  { command: ["BF.ADD", "item:__rand_int__"], firstReply: "1" },
];
/** A plain redis-server lacks the commands of modules. */
const OF_MODULE = /^(JSON|BF)\./;

const MANY_KEYS = 10_000;
const FILL_PIPELINE = 100;
const TURN_SECONDS = 0.6;
const FIRST_TURN_REQUESTS = 1000;
/** The first round only finds each server's rate. Bun compiles the node's functions during the others. */
const WARM_UP_ROUNDS = 3;

export async function besideKvrocks(effort: Effort): Promise<Comparison[]> {
  const rows = LOADS.flatMap(({ clients = REDIS_CLIENTS, ...load }) =>
    [1, MANY_KEYS].map((keys) => {
      const what = `${load.command[0]} on ${counted(keys, "key")}, ${counted(clients, "client")}`;
      return { ...load, what, keys, clients };
    }),
  ).filter(({ what }) => effort.rows.test(what));
  if (rows.length === 0) return [];
  await using ours = await startFlotilla(1);
  await using redis = await startRedis();
  await using kvrocks = await startKvrocks();
  // A worker thread waits for its write's sync, so the default of 8 lets at most 8 writes share one sync.
  await using wide = await startKvrocks("--workers", String(REDIS_CLIENTS));
  const comparisons: Comparison[] = [];
  for (const [row, { what, command, fill, firstReply, keys, clients }] of rows.entries()) {
    const peers = { kvrocks, [`kvrocks, ${REDIS_CLIENTS} workers`]: wide };
    const sides = { ours, ...peers, ...(!OF_MODULE.test(command[0]) && { redis }) };
    const prefix = `row${row}:`;
    for (const servers of Object.values(sides)) {
      if (fill) await fillKeys(servers, fill, prefix, keys);
      if (firstReply) await expectReply(servers, withKey(command, keyOf(prefix, keys - 1)), firstReply);
    }
    const words = withKey(command, keys === 1 ? keyOf(prefix, 0) : `${prefix}__rand_int__`);
    // All placeholders share one range. On the hot key, it is wide enough that members rarely repeat.
    const range = keys === 1 ? 1_000_000_000 : keys;
    // The rates differ tenfold, so each server gets as many requests as it can serve in one turn.
    const nextRequests = new Map<Servers, number>();
    const measure = async (servers: Servers): Promise<Sample> => {
      const requests = nextRequests.get(servers) ?? FIRST_TURN_REQUESTS;
      const before = servers.cpuSeconds();
      const load = { clients, pipeline: 1, requests };
      const opsPerSecond = await benchmarkCommand(servers.ports[0]!, words, range, load);
      nextRequests.set(servers, Math.ceil(opsPerSecond * TURN_SECONDS * effort.scale));
      return { opsPerSecond, cpuMicros: ((servers.cpuSeconds() - before) * 1e6) / requests };
    };
    comparisons.push(...(await compareInTurns<Servers>(what, sides, measure, effort, WARM_UP_ROUNDS)));
  }
  return comparisons;
}

/** A Kvrocks that syncs every write. */
export function startKvrocks(...flags: readonly string[]): Promise<Servers> {
  const ports = freePorts(1);
  return startPrograms(ports, (directory) => [
    [
      ...["kvrocks", "--bind", "127.0.0.1", "--port", String(ports[0]), "--dir", directory],
      ...["--rocksdb.write_options.sync", "yes", ...flags],
    ],
  ]);
}

async function fillKeys({ ports }: Servers, fill: Words, prefix: string, keys: number): Promise<void> {
  const client = new RedisClient(`redis://127.0.0.1:${ports[0]}`, { autoReconnect: false });
  const create = (index: number) => sendWithRetries(client, withKey(fill, keyOf(prefix, index)));
  try {
    for (let first = 0; first < keys; first += FILL_PIPELINE)
      await Promise.all(
        Array.from({ length: Math.min(FILL_PIPELINE, keys - first) }, (_, i) => create(first + i)),
      );
  } finally {
    client.close();
  }
}

async function expectReply({ ports }: Servers, words: Words, expected: string): Promise<void> {
  // Like redis-benchmark, the connection uses RESP2.
  const child = Bun.spawn(["redis-cli", "-p", String(ports[0]), ...words], { stdout: "pipe" });
  const reply = (await child.stdout.text()).trim();
  if (reply !== expected) throw new Error(`${words[0]} returned ${reply} instead of ${expected}`);
}

/** redis-benchmark writes its random numbers with twelve digits. */
function keyOf(prefix: string, index: number): string {
  return prefix + String(index).padStart(12, "0");
}

function withKey([name, ...args]: Words, key: string): Words {
  return [name, key, ...args];
}
