/**
 * Loads that mix commands on one ioredis connection, as applications and their libraries do. Pipelines of a
 * single command hide what it costs to keep different commands in order.
 */
import { Redis } from "ioredis";
import type { Effort, Row } from "../harness/harness.ts";
import { type Sample, startMeter } from "../harness/meter.ts";
import type { Servers, Words } from "../harness/servers.ts";
import { sum } from "../harness/statistics.ts";
import { concurrently, timeMs } from "../harness/timing.ts";
import type { Measured } from "../harness/turns.ts";
import { VALUE } from "../load/redis-rows.ts";
import { onOneNode } from "./one-node.ts";

export interface MixedLoad {
  /** The commands of one item. */
  readonly item: (i: number) => readonly Words[];
  /** The commands that prepare an item before each run. They are not measured. */
  readonly prepare?: (i: number) => readonly Words[];
  /** Concurrent callers share the items, and each waits for every reply. Otherwise, all form one pipeline. */
  readonly hasCallers?: boolean;
}

const ITEMS = 300;
const CALLERS = 100;
const VALUE_1_KB = "x".repeat(1000);
const VALUE_20_KB = "x".repeat(20_000);
const CHANNEL = "events";
const SCRIPTS = {
  counts: "return redis.call('incr', KEYS[1])",
  publishes: "redis.call('incr', KEYS[1]) return redis.call('publish', ARGV[1], KEYS[1])",
} as const;

const set = (i: number): Words => ["set", `key:${i}`, VALUE];
const publish = (i: number): Words => ["publish", CHANNEL, `key:${i}`];
const getOther = (i: number): Words => ["get", `other:${i}`];
const mgetOthers = (i: number): Words => ["mget", ...[0, 1, 2, 3, 4].map((j) => `other:${(i + j) % ITEMS}`)];
const setOther = (i: number): Words[] => [["set", `other:${i}`, VALUE]];
const runScript = (script: string, i: number): Words => [
  "evalsha",
  Bun.SHA1.hash(script, "hex"),
  "1",
  `count:${i}`,
  CHANNEL,
];

export const MIXED_LOADS: Readonly<Record<string, MixedLoad>> = {
  "pipeline: SET, PUBLISH": { item: (i) => [set(i), publish(i)] },
  "pipeline: GET, DEL": {
    prepare: (i) => [set(i)],
    item: (i) => [
      ["get", `key:${i}`],
      ["del", `key:${i}`],
    ],
  },
  "pipeline: SET, GET of another key": { prepare: setOther, item: (i) => [set(i), getOther(i)] },
  "pipeline: MGET, SET": { prepare: setOther, item: (i) => [mgetOthers(i), set(i)] },
  "pipeline: HSET, ZADD": {
    prepare: (i) => (i === 0 ? [["del", "payloads", "queue"]] : []),
    item: (i) => [
      ["hset", "payloads", `job:${i}`, VALUE],
      ["zadd", "queue", String(i), `job:${i}`],
    ],
  },
  "pipeline: SETEX, SADD": {
    prepare: (i) => (i < 10 ? [["del", `tag:${i}`]] : []),
    item: (i) => [
      ["setex", `item:${i}`, "3600", VALUE],
      ["sadd", `tag:${i % 10}`, `item:${i}`],
    ],
  },
  "pipeline: INCR, EXPIRE": {
    item: (i) => [
      ["incr", `rate:${i}`],
      ["expire", `rate:${i}`, "3600"],
    ],
  },
  "pipeline: RPUSH, LTRIM, LRANGE": {
    item: (i) => [
      ["rpush", `feed:${i % 30}`, VALUE],
      ["ltrim", `feed:${i % 30}`, "-10", "-1"],
      ["lrange", `feed:${i % 30}`, "0", "-1"],
    ],
  },
  "pipeline: GET, MULTI block": {
    prepare: setOther,
    item: (i) => [getOther(i), ["multi"], set(i), ["incr", `count:${i}`], ["exec"]],
  },
  "pipeline: EVALSHA, PUBLISH": { item: (i) => [runScript(SCRIPTS.counts, i), publish(i)] },
  "pipeline: EVALSHA that publishes, PUBLISH": { item: (i) => [runScript(SCRIPTS.publishes, i), publish(i)] },
  "pipeline: HGETALL": {
    prepare: (i) => [["hset", `user:${i}`, "name", VALUE, "mail", VALUE, "visits", "1"]],
    item: (i) => [["hgetall", `user:${i}`]],
  },
  [`${CALLERS} callers: GET, SET, EXPIRE`]: {
    hasCallers: true,
    item: (i) => [["get", `key:${i}`], set(i), ["expire", `key:${i}`, "3600"]],
  },
  [`${CALLERS} callers: GET, MGET, SET`]: {
    hasCallers: true,
    prepare: setOther,
    item: (i) => [getOther(i), mgetOthers(i), set(i)],
  },
  [`${CALLERS} callers: 90 % reads of 1 KB`]: {
    hasCallers: true,
    prepare: (i) => [["set", `page:${i}`, VALUE_1_KB]],
    item: (i) =>
      Array.from({ length: 10 }, (_, j): Words => {
        const key = `page:${(i + 31 * j) % ITEMS}`;
        return j === i % 10 ? ["set", key, VALUE_1_KB] : ["get", key];
      }),
  },
  // This load comes last, because it leaves compactions and rewrites of the append-only file behind.
  "pipeline: SET, GET of 20 KB": {
    item: (i) => [
      ["set", `large:${i}`, VALUE_20_KB],
      ["get", `large:${i}`],
    ],
  },
};

/** One node, beside a redis-server that syncs every write. */
export function compareMixedPipelines(effort: Effort): Promise<Measured[]> {
  const rows = Object.entries(MIXED_LOADS).map(
    ([what, load]): Row => ({ what, measure: (servers, seconds) => measureMixed(servers, load, seconds) }),
  );
  return onOneNode(rows, {}, effort);
}

/**
 * Repeats a load for `seconds`, but runs it at least once. An operation is an item. Rejects if a command
 * fails.
 */
export async function measureMixed(
  servers: Servers,
  { item, prepare = () => [], hasCallers }: MixedLoad,
  seconds: number,
): Promise<Sample> {
  const items = Array.from({ length: ITEMS }, (_, i) => item(i));
  const preparation = items.map((_, i) => prepare(i));
  const client = new Redis(servers.ports[0]!, "127.0.0.1", { retryStrategy: () => null });
  const subscriber = client.duplicate();
  try {
    await subscriber.subscribe(CHANNEL);
    for (const script of Object.values(SCRIPTS)) await client.script("LOAD", script);
    const runs: Sample[] = [];
    const endMs = performance.now() + seconds * 1000;
    do {
      await sendPipeline(client, preparation);
      const sampleOf = startMeter(servers);
      const runMs = await timeMs(() => (hasCallers ? sendFromCallers : sendPipeline)(client, items));
      runs.push({ ...sampleOf(ITEMS), runMs });
    } while (performance.now() < endMs);
    const mean = (field: keyof Sample): number => sum(runs.map((run) => run[field]!)) / runs.length;
    return {
      opsPerSecond: (ITEMS * 1000) / mean("runMs"),
      cpuMicros: mean("cpuMicros"),
      runMs: mean("runMs"),
    };
  } finally {
    client.disconnect();
    subscriber.disconnect();
  }
}

async function sendPipeline(client: Redis, items: readonly (readonly Words[])[]): Promise<void> {
  const replies = await client.pipeline(items.flat().map((words) => [...words])).exec();
  // The second level holds the errors of commands, and the third those within the reply of an EXEC.
  const error = replies!.flat(2).find((reply) => reply instanceof Error);
  if (error !== undefined) throw error;
}

async function sendFromCallers(client: Redis, items: readonly (readonly Words[])[]): Promise<void> {
  let next = 0;
  const call = async (): Promise<void> => {
    while (next < items.length) for (const [name, ...args] of items[next++]!) await client.call(name, args);
  };
  await concurrently(CALLERS, call);
}
