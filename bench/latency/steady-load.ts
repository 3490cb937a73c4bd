/** Sends `GET` and `SET` at fixed rates. */
import { seededRandom } from "../../src/lib/prng.ts";
import { makeValues } from "../../src/load/keys.ts";
import type { Percentiles } from "../../src/load/recorder.ts";
import { errorLines } from "../../src/load/report.ts";
import { KeySpace, Workload } from "../../src/load/workload.ts";
import { eventually } from "../../test/support/eventually.ts";
import { KEY_PREFIX } from "../harness/credentials.ts";
import { Nodes } from "../harness/nodes.ts";
import { callRedis, type Servers } from "../harness/servers.ts";
import { sendSteadily } from "../load/open-loop.ts";
import {
  connectClients,
  fillRedis,
  numbered,
  pipelineOf,
  type RawCommand,
  sendPipeline,
} from "../load/redis-load.ts";

export interface SteadyLoad {
  readonly keys: number;
  readonly valueBytes: number;
  /** Requests per second. */
  readonly rate: number;
  readonly seconds: number;
  /** Seconds of the same load before the measurement. */
  readonly warmup: number;
  /** A higher rate for the warm-up, at which Bun compiles the code paths sooner. */
  readonly warmupRate?: number;
  /** Whether all servers are killed and started again after they are filled. */
  readonly restart?: boolean;
}

interface SteadyClients extends Disposable {
  /** Rejects if a request failed. */
  send(seconds: number, seed: number, rate?: number): Promise<[get: Percentiles, set: Percentiles]>;
}

/** Reads and writes each have this many connections, so a read never waits behind a write of its own. */
const CONNECTIONS = 32;
const SHARES = { get: 0.7, put: 0.3 } as const;

/** Writes every key once, and connects to the leader. */
export async function prepareClients(servers: Servers, load: SteadyLoad): Promise<SteadyClients> {
  const values = makeValues(load.valueBytes, seededRandom(0).below);
  let writes = 0;
  const set = (key: number): RawCommand => [
    "SET",
    numbered(KEY_PREFIX, key),
    values[writes++ % values.length]!,
  ];
  await fillRedis(servers, load.keys, set);
  if (load.restart) await restart(servers);
  const sockets = await connectClients(servers, 2 * CONNECTIONS);
  const request = (kind: string, client: number, key: number): Promise<void> =>
    kind === "get"
      ? sendPipeline(sockets[client]!, pipelineOf([["GET", numbered(KEY_PREFIX, key)]]))
      : sendPipeline(sockets[CONNECTIONS + client]!, pipelineOf([set(key)], servers.access.afterWrites));
  const send = async (
    kind: keyof typeof SHARES,
    seconds: number,
    seed: number,
    rate: number,
  ): Promise<Percentiles> => {
    const source = new Workload(kind, new KeySpace(load.keys), seededRandom(seed));
    const loop = { source, rate: rate * SHARES[kind], clients: CONNECTIONS };
    const summary = await sendSteadily(loop, Bun.sleep(seconds * 1000), request);
    if (summary.errors > 0) throw new Error(errorLines(summary).join("\n"));
    const { p50, p99, p999, max } = summary;
    return { p50, p99, p999, max };
  };
  return {
    send: (seconds, seed, rate = load.rate) =>
      Promise.all([send("get", seconds, seed, rate), send("put", seconds, seed + 1, rate)]),
    [Symbol.dispose]: sockets[Symbol.dispose],
  };
}

async function restart(servers: Servers): Promise<void> {
  await Promise.all(servers.processes.map((server) => server.kill()));
  await Promise.all(
    servers instanceof Nodes
      ? servers.processes.map((node) => servers.start(node))
      : servers.processes.map((server) => server.start()),
  );
  const { port } = await servers.leader();
  await eventually("the data is loaded", () =>
    callRedis(port, ["GET", numbered(KEY_PREFIX, 0)], servers.access),
  );
}
