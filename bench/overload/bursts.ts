/** Loads with a fixed amount of work, which all arrives at the same time. */
import { eventually } from "../../test/support/eventually.ts";
import { closedLoop } from "../harness/meter.ts";
import { callRedis } from "../harness/servers.ts";
import { concurrently, secondsSince, timeMs } from "../harness/timing.ts";
import { LoadSocket } from "../load/load-socket.ts";
import { connectClients, fillRedis, numbered, pipelineOf } from "../load/redis-load.ts";
import { PEAK_CLIENTS, PEAK_SECONDS, peakRateOf } from "./crowd.ts";
import { countError, sendCounting } from "./errors.ts";
import type { Result, Trial } from "./trial.ts";
import { pipelines, scaled, VALUE } from "./work.ts";

const PEAK_DEPTH = 500;
const POLL_MS = 50;

/** Like `redis-cli --pipe`, writes all commands without waiting for a reply. */
export async function measureBulkLoad(trial: Trial, keys: number): Promise<Result> {
  const peakRate = await peakRateOf(trial, pipelines(trial, PEAK_DEPTH));
  const count = scaled(trial, keys);
  const pipeline = pipelineOf(Array.from({ length: count }, (_, i) => ["SET", numbered("key:", i), VALUE]));
  using sockets = await connectClients(trial.servers, 1, trial.port);
  const [written, seconds] = await trial.observe(async () => {
    const startMs = performance.now();
    return [
      count - (await sendCounting(sockets[0]!, pipeline, trial.errors)),
      secondsSince(startMs),
    ] as const;
  });
  // DBSIZE would need a call before the load, after which each of Flotilla's writes costs an extra read.
  const stored = await eventually("the keys can be listed", () =>
    callRedis<string[]>(trial.port, ["KEYS", "key:*"]),
  );
  return { rate: written / seconds, peakRate, lost: Math.max(0, written - stored.length) };
}

/** The clients connect and log in. They have no timeout, and stay connected until the last one is in. */
export async function measureConnections(trial: Trial, clients: number): Promise<Result> {
  const { servers, port, errors, scale } = trial;
  const { tls, login } = servers.access;
  const auth = pipelineOf([["AUTH", login!.user, login!.password]]);
  const logIn = async (owner: DisposableStack): Promise<number> => {
    try {
      return 1 - (await sendCounting(owner.use(await LoadSocket.connect(port, tls)), auth, errors));
    } catch (error) {
      countError(errors, (error as Error).message);
      return 0;
    }
  };
  const peak = await closedLoop(
    servers,
    { clients: PEAK_CLIENTS, seconds: scale * PEAK_SECONDS },
    async () => {
      using connection = new DisposableStack();
      return await logIn(connection);
    },
  );
  using connections = new DisposableStack();
  const rate = await trial.observe(async () => {
    const startMs = performance.now();
    const results = await concurrently(scaled(trial, clients), () => logIn(connections));
    return results.filter(Boolean).length / secondsSince(startMs);
  });
  return { rate, peakRate: peak.opsPerSecond };
}

/** All keys have the same deadline. The rate is that of their removal, which has no peak to compare with. */
export async function measureExpiry(trial: Trial, keys: number): Promise<Result> {
  const count = scaled(trial, keys);
  const fill = (...expiry: string[]): Promise<void> =>
    fillRedis(trial.servers, count, (i) => ["SET", numbered("key:", i), VALUE, ...expiry]);
  // The first pass shows how far ahead the deadline must lie.
  const fillMs = await timeMs(fill);
  const deadline = Math.ceil(Date.now() + 2 * fillMs + 1000);
  await fill("PXAT", String(deadline));
  if (Date.now() > deadline) throw new Error("the keys expired before all were written; repeat the run");
  await Bun.sleep(deadline - Date.now());
  return await trial.observe(async () => {
    while ((await expiredKeys(trial)) < count) await Bun.sleep(POLL_MS);
    return { rate: (1000 * count) / (Date.now() - deadline) };
  });
}

async function expiredKeys({ port }: Trial): Promise<number> {
  return Number(/expired_keys:(\d+)/.exec(await callRedis<string>(port, ["INFO", "stats"]))![1]);
}
