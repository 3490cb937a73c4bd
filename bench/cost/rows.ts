/** The loads of the workload `cost`. */
import type { Row } from "../harness/harness.ts";
import { startMeter } from "../harness/meter.ts";
import type { NodeOptions } from "../harness/nodes.ts";
import { type RedisOptions, WAIT_AND_WAITAOF } from "../harness/peers.ts";
import type { Servers } from "../harness/servers.ts";
import { prepareClients } from "../latency/steady-load.ts";
import { BULLMQ_ROW } from "../load/bullmq.ts";
import { type RedisCase, redisRow } from "../load/redis-rows.ts";
import { REDIS } from "./report.ts";

/** Servers, and the rows that run on them. */
export interface Setup {
  readonly count: number;
  readonly nodes: NodeOptions;
  /** Missing if Redis does not run these rows. */
  readonly redis?: RedisOptions;
  readonly rows: readonly CostRow[];
}

export interface CostRow extends Row {
  /** A heavier form of the load. At the rate of a lone client, Bun would take minutes to compile its code. */
  readonly warmUp?: (servers: Servers, seconds: number) => Promise<unknown>;
}

/** Each command, and the rate at which a lone client sends it. */
const COMMANDS = [
  ["GET", 1000],
  ["HGET", 1000],
  ["SET", 300],
  ["HSET of a field", 300],
] as const;
const MIXED_RATE = 1000;
const WARM_UP_RATE = 8000;
/** With few clients, batches stay small, and the code for each turn gets hot too. */
const WARM_UP_CLIENTS = 4;
const PIPELINE = 16;
const GROWING_RATE = 60_000;
/** The large hash has this many fields for each key of the other loads. */
const LARGE_HASH_FACTOR = 8;
/** Jobs run far more code than a single command does. */
const JOBS_WARM_UP_FACTOR = 3;

export function setupsOf(keys: number): Setup[] {
  const ofCommands = COMMANDS.flatMap(([name, rate]) => loadsOf({ name, keys }, rate));
  const atLeader = [...ofCommands, ...collectionRows(keys)];
  const ofStrings = COMMANDS.filter(([name]) => !name.startsWith("H"));
  // A replica of Redis takes no writes, and its reads may be stale.
  const atFollower = ofStrings.flatMap(([name, rate]) =>
    loadsOf({ name, keys, isOnFollower: true, except: [REDIS] }, rate),
  );
  const pipelines = ofStrings.map(([name, rate]) => loadsOf({ name, keys }, rate)[0]!);
  const titled = (title: string, rows: readonly CostRow[]): CostRow[] =>
    rows.map((row) => ({ ...row, what: `${title}: ${row.what}` }));
  return [
    { count: 1, nodes: {}, redis: {}, rows: titled("one node", atLeader) },
    {
      count: 1,
      nodes: { users: true, database: 1 },
      rows: titled("one node with a user, in database 1", pipelines),
    },
    {
      count: 3,
      nodes: { tls: true, users: true },
      redis: { replicas: 2, isSecured: true, afterWrites: WAIT_AND_WAITAOF },
      rows: titled("three nodes", [...atLeader, ...atFollower, mixedRow(keys)]),
    },
  ];
}

/** The heaviest load comes first, so that it also warms up the code for the others. */
function loadsOf(given: RedisCase, perSecond: number): CostRow[] {
  const named = (load: string, row: Row): Row => ({
    ...row,
    what: `${given.name.split(" ")[0]}, ${load}${given.isOnFollower ? ", through a follower" : ""}`,
  });
  return [
    named("pipelines", redisRow({ ...given, pipeline: PIPELINE })),
    named("50 clients", redisRow(given)),
    {
      ...named("lone", redisRow({ ...given, clients: 1, perSecond })),
      warmUp: redisRow({ ...given, clients: WARM_UP_CLIENTS }).measure,
    },
  ];
}

function collectionRows(keys: number): CostRow[] {
  const pipelined = (what: string, given: RedisCase): CostRow => ({
    ...redisRow({ ...given, pipeline: PIPELINE }),
    what: `${what}, pipelines`,
  });
  return [
    pipelined("large HSET", { name: "HSET in one large hash", keys: keys * LARGE_HASH_FACTOR }),
    pipelined("LPUSH", { name: "LPUSH", keys, requestsPerSecond: GROWING_RATE }),
    pipelined("ZADD", { name: "ZADD", keys, requestsPerSecond: GROWING_RATE }),
    pipelined("HGETALL", { name: "HGETALL", keys }),
    pipelined("LRANGE", { name: "LRANGE 100" }),
    { ...redisRow({ name: "LRANGE 100" }), what: "LRANGE, 50 clients" },
    {
      ...BULLMQ_ROW,
      what: "BullMQ job",
      warmUp: (servers, seconds) => BULLMQ_ROW.measure(servers, seconds * JOBS_WARM_UP_FACTOR),
    },
  ];
}

function mixedRow(keys: number): CostRow {
  const load = { keys, valueBytes: 1000, rate: MIXED_RATE, seconds: 0, warmup: 0 };
  // The connections close with their servers.
  const clients = new WeakMap<Servers, Awaited<ReturnType<typeof prepareClients>>>();
  let seed = 0;
  const send = (servers: Servers, seconds: number, rate: number): Promise<unknown> => {
    seed += 2;
    return clients.get(servers)!.send(seconds, seed, rate);
  };
  return {
    what: "70% GET of 1 KB, 1,000 a second",
    prepare: async (servers) => clients.set(servers, await prepareClients(servers, load)),
    warmUp: (servers, seconds) => send(servers, seconds, WARM_UP_RATE),
    async measure(servers, seconds) {
      const sampleOf = startMeter(servers);
      await send(servers, seconds, MIXED_RATE);
      return sampleOf(MIXED_RATE * seconds);
    },
  };
}
