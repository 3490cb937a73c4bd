/** The round trips and bytes of one operation on an otherwise idle cluster. */
import { eventually } from "../../test/support/eventually.ts";
import { Nodes } from "../harness/nodes.ts";
import { callRedis, type ServerProcess } from "../harness/servers.ts";
import { type LinkSpeed, LOOPBACK } from "../harness/slow-links.ts";
import { medians } from "../harness/statistics.ts";
import { concurrently, secondsSince, timeMs } from "../harness/timing.ts";
import { payloadsOf } from "../load/payloads.ts";
import { connectClients, fillRedis, pipelineOf, type RawCommand, sendPipeline } from "../load/redis-load.ts";
import type { Cluster, Session } from "./cluster.ts";

export interface Operation {
  readonly what: string;
  /** Pipelines, each of which waits for the previous one. Commas separate their commands. */
  readonly redis: readonly string[];
  readonly etcd?: (session: Session) => Promise<unknown>;
  readonly isStale?: true;
  /** So many clients wait in `BLPOP jobs`. The operation ends when all have their reply. */
  readonly workers?: number;
}

export interface Cost {
  readonly roundTrips: number;
  readonly bytes: number;
}

const [SHORT, LONG] = [payloadsOf(100)(0), payloadsOf(100_000)(0)];
const SET = `SET short ${SHORT}`;
const set = (session: Session): Promise<unknown> => session.set("short", SHORT);
const get = (session: Session): Promise<unknown> => session.get("short");
const hundred = (command: string): string[] => [Array(100).fill(command).join()];

export const OPERATIONS: readonly Operation[] = [
  { what: "SET of 100 bytes", redis: [SET], etcd: set },
  { what: "SET of 100 KB", redis: [`SET long ${LONG}`], etcd: (session) => session.set("long", LONG) },
  { what: "GET of 100 bytes", redis: ["GET short"], etcd: get },
  { what: "GET of 100 KB", redis: ["GET long"], etcd: (session) => session.get("long") },
  { what: "GET after READONLY", redis: ["GET short"], etcd: get, isStale: true },
  { what: "MULTI", redis: [`MULTI,${SET},INCR count,EXEC`] },
  { what: "WATCH, then GET, then MULTI", redis: ["WATCH short", "GET short", `MULTI,${SET},EXEC`] },
  { what: "a script that writes", redis: ["EVAL redis.call(unpack(ARGV));return(1) 1 count INCR count"] },
  {
    what: "pipeline: 100 SETs",
    redis: hundred(SET),
    etcd: (session) => concurrently(100, () => set(session)),
  },
  { what: "pipeline: SET, GET", redis: [`${SET},GET short`] },
  { what: "pipeline: GET, SET", redis: [`GET short,${SET}`] },
  { what: "pipeline: SET, GET of 100 KB, SET", redis: [`${SET},GET long,${SET}`] },
  { what: "SCAN of 100 among 1,000 keys", redis: ["SCAN 0 COUNT 100"] },
  { what: "LRANGE of 2 MB", redis: ["LRANGE list 0 -1"] },
  { what: "PUBLISH without subscribers", redis: [`PUBLISH channel ${SHORT}`] },
  { what: "a job for a waiting worker", redis: [`RPUSH jobs ${SHORT}`], workers: 1 },
];

export const BURSTS: readonly Operation[] = [
  {
    what: "pipeline: 100 GETs of 100 KB",
    redis: hundred("GET long"),
    etcd: (session) => concurrently(100, () => session.get("long")),
  },
  { what: "100 jobs for 100 waiting workers", redis: [`RPUSH jobs${` ${SHORT}`.repeat(100)}`], workers: 100 },
];

const POP = pipelineOf([["BLPOP", "jobs", "0"]]);
/** After this pause, the slower follower has answered too. */
const SETTLE_MS = 5;
/** Long enough for Flotilla's groups to stop their heartbeats. */
const IDLE_MS = 3000;

/** Writes the keys that the operations read. */
export async function prepareOperations({ servers, connect }: Cluster): Promise<void> {
  using session = await connect(await servers.leader());
  await Promise.all([set(session), session.set("long", LONG)]);
  if (!(servers instanceof Nodes)) return;
  await fillRedis(servers, 1000, (i) => ["SET", `key:${i}`, SHORT]);
  await fillRedis(servers, 2000, () => ["RPUSH", "list", LONG.slice(0, 1000)]);
}

/** Returns medians. The bytes are counted without a delay, so that most samples contain no heartbeat. */
export async function measureOperation(
  { servers, links, connect }: Cluster,
  server: ServerProcess,
  { redis, etcd, isStale, workers = 0 }: Operation,
  { speed, seconds }: { speed: LinkSpeed; seconds: number },
): Promise<Cost> {
  using session = await connect(server, isStale);
  using sockets = await connectClients(servers, servers instanceof Nodes ? 1 + workers : 0, server.port);
  const [socket, ...waiting] = sockets;
  if (socket && isStale) await sendPipeline(socket, pipelineOf([["READONLY"]]));
  const pipelines = redis.map((text) =>
    pipelineOf(text.split(",").map((words): RawCommand => words.split(" "))),
  );
  const run = async (): Promise<void> => {
    if (socket === undefined) await etcd!(session);
    else for (const pipeline of pipelines) await sendPipeline(socket, pipeline);
  };
  const sample = async (): Promise<Cost> => {
    const pops = waiting.map((worker) => sendPipeline(worker, POP));
    if (workers > 0) await untilBlocked(server, workers, session);
    const before = links.bytes;
    const elapsedMs = await timeMs(() => Promise.all([run(), ...pops]));
    await Bun.sleep(SETTLE_MS);
    return { roundTrips: elapsedMs / speed.roundTripMs, bytes: links.bytes - before };
  };
  const repeat = async (linkSpeed: LinkSpeed, forSeconds: number): Promise<Cost> => {
    links.speed = linkSpeed;
    const startMs = performance.now();
    const samples = [await sample()];
    while (secondsSince(startMs) < forSeconds) samples.push(await sample());
    await Bun.sleep(linkSpeed.roundTripMs);
    return medians(samples);
  };
  const { bytes } = await repeat(LOOPBACK, seconds / 3);
  return { ...(await repeat(speed, (2 * seconds) / 3)), bytes };
}

export async function idleBytesPerSecond({ links }: Cluster): Promise<number> {
  await Bun.sleep(IDLE_MS);
  const before = links.bytes;
  await Bun.sleep(IDLE_MS);
  return (1000 * (links.bytes - before)) / IDLE_MS;
}

async function untilBlocked({ port }: ServerProcess, workers: number, session: Session): Promise<void> {
  await eventually("the workers wait", async () =>
    (await callRedis<string>(port, ["INFO", "clients"])).includes(`blocked_clients:${workers}\r`),
  );
  // This write follows the workers' requests to the leader.
  await set(session);
  await Bun.sleep(SETTLE_MS);
}
