/** One node through Redis' protocol, beside Redis and Kvrocks. */
import { type Effort, flotillaSides, type Row, runSuite, type Sides } from "../harness/harness.ts";
import { startKvrocks, startRedis } from "../harness/peers.ts";
import type { Measured } from "../harness/turns.ts";
import { BULLMQ_ROW } from "../load/bullmq.ts";
import { REDIS_CLIENTS } from "../load/redis-load.ts";
import { type RedisCase, redisRow } from "../load/redis-rows.ts";

const MANY_KEYS = 10_000;
const TURN_SECONDS = 0.5;

const KVROCKS: Sides = {
  kvrocks: startKvrocks,
  // A worker thread waits for its write's sync, so the default of 8 lets at most 8 writes share one sync.
  // Without the second setting, scripts run one at a time.
  [`kvrocks, ${REDIS_CLIENTS} workers`]: () =>
    startKvrocks({ workers: REDIS_CLIENTS, "lua-strict-key-accessing": "yes" }),
};

const named = (...names: readonly RedisCase["name"][]): RedisCase[] => names.map((name) => ({ name }));
const onKeys = (counts: readonly number[], cases: readonly RedisCase[]): Row[] =>
  cases.flatMap((each) => counts.map((keys) => redisRow({ ...each, keys })));

const COMMON: readonly RedisCase[] = [
  { name: "SET" },
  { name: "SET", clients: 1 },
  ...named("GET", "INCR", "HSET", "LPUSH", "SADD", "ZADD"),
];
const MORE_STRINGS: readonly RedisCase[] = [
  { name: "GET", clients: 1 },
  { name: "GET", pipeline: 16 },
  { name: "SET", pipeline: 16 },
  ...named("SET EX", "rate limit"),
];
const MORE_COLLECTIONS = named("LPOP", "XADD", "LRANGE 100");
/** A plain redis-server lacks the commands of modules. */
const MODULES = named("JSON.SET", "JSON.NUMINCRBY", "JSON.GET", "BF.ADD").map((each) => ({
  ...each,
  except: ["redis"],
}));

export function besideRedis(effort: Effort): Promise<Measured[]> {
  return onOneNode(
    [...[...COMMON, ...MORE_STRINGS, ...MORE_COLLECTIONS].map(redisRow), BULLMQ_ROW],
    {},
    effort,
  );
}

export function besideKvrocks(effort: Effort): Promise<Measured[]> {
  return onOneNode(onKeys([1, MANY_KEYS], [...COMMON, { name: "HGETALL" }, ...MODULES]), KVROCKS, effort);
}

/** The loads of both comparisons, each only once. */
export function besideRedisAndKvrocks(effort: Effort): Promise<Measured[]> {
  const rows = [
    ...onKeys([MANY_KEYS, 1], [...COMMON, { name: "HGETALL" }]),
    ...onKeys([1], MORE_COLLECTIONS),
    ...onKeys([MANY_KEYS], [...MORE_STRINGS, ...MODULES]),
    // BullMQ refuses Kvrocks, which reports Redis 4 as its version.
    { ...BULLMQ_ROW, except: Object.keys(KVROCKS) },
  ];
  return onOneNode(rows, KVROCKS, effort);
}

export function onOneNode(rows: readonly Row[], peers: Sides, effort: Effort): Promise<Measured[]> {
  const sides = { ...flotillaSides(1, effort), redis: startRedis, ...peers };
  // The nodes of a cluster compete for the cores while they compile, so a single node is warm sooner.
  return runSuite({ sides, rows, turnSeconds: TURN_SECONDS }, { ...effort, warmup: effort.warmup / 2 });
}
