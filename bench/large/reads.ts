/** Commands that read the loaded data. */
import { randomInt } from "node:crypto";
import { tell } from "../harness/output.ts";
import { redisClient, type Servers } from "../harness/servers.ts";
import { untilCompacted } from "../harness/settling.ts";
import { median, percentile } from "../harness/statistics.ts";
import { latenciesUntil, timeMs } from "../harness/timing.ts";
import { corePercentDuring } from "../harness/usage.ts";
import { valueAt } from "../load/payloads.ts";
import { ANY_KEY, loadRedis, numbered, type RawCommand, type RedisLoad } from "../load/redis-load.ts";
import { type Figures, peakMemory, type Run, startDropping, startSettled } from "./store.ts";
import { hashesFor } from "./writes.ts";

const PROBE_PAUSE_MS = 5;
const MGET_KEYS = 1000;
const MGET_ROUNDS = 7;
const AFTER_INFO_SECONDS = 3;

export async function measureReads(run: Run): Promise<Figures> {
  await using store = await startSettled(run);
  await using _dropper = await startDropping(store);
  using client = redisClient(store.ports[0]!);
  const send = async (command: RedisLoad["command"], seconds: number): Promise<number> =>
    (await loadRedis(store, { command, seconds, keys: run.keys })).opsPerSecond;
  const warmUp = (command: RedisLoad["command"]): Promise<unknown> => send(command, run.seconds / 2);

  tell(`${run.subject}: reads`);
  const get = ["GET", `key:${ANY_KEY}`];
  await warmUp(get);
  const gets = send(get, run.seconds);
  const cachedMs = await latenciesUntil(gets, () => client.getBuffer(numbered("key:", 0)), PROBE_PAUSE_MS);
  const mgetMs: number[] = [];
  for (let round = 0; round < MGET_ROUNDS; round++) {
    const keys = Array.from({ length: MGET_KEYS }, () => numbered("key:", randomInt(run.keys)));
    mgetMs.push(await timeMs(() => client.send("MGET", keys)));
  }

  // The writes come last, because they start flushes and compactions.
  tell(`${run.subject}: writes`);
  const append = ["APPEND", `key:${ANY_KEY}`, "x"];
  await warmUp(append);
  const appendRate = await send(append, run.seconds);
  // Otherwise the HSETs would share the machine with the compactions of the APPENDs, of which a faster store
  // leaves more.
  await untilCompacted(store);
  // A filter could rule out a new field without a read, so the existing field is replaced.
  const anyHash = (): number => randomInt(hashesFor(run.keys));
  const hset = (): RawCommand => [
    "HSET",
    numbered("hash:", anyHash()),
    "field",
    valueAt(anyHash(), run.valueBytes),
  ];
  await warmUp(hset);
  const hsetRate = await send(hset, run.seconds);
  return {
    "random GETs a second": await gets,
    "APPENDs a second": appendRate,
    "HSETs a second": hsetRate,
    "a cached key beside the GETs, median, ms": median(cachedMs),
    "a cached key beside the GETs, p99, ms": percentile(cachedMs, 99),
    [`MGET of ${MGET_KEYS} keys, median, ms`]: median(mgetMs),
    ...peakMemory(store),
  };
}

export async function measureCounts(run: Run): Promise<Figures> {
  const info = await measureInfo(run);
  // The store starts again, so that a scan that INFO has started neither helps nor delays DBSIZE.
  await using store = await startSettled(run);
  return {
    ...info,
    "first DBSIZE, ms": await timeCommand(store, "DBSIZE"),
    "repeated DBSIZE, ms": await timeCommand(store, "DBSIZE"),
    ...peakMemory(store),
  };
}

async function measureInfo(run: Run): Promise<Figures> {
  await using store = await startSettled(run);
  const infoMs = await timeCommand(store, "INFO");
  const percent = await corePercentDuring(store.processes, Bun.sleep(AFTER_INFO_SECONDS * 1000));
  return { "first INFO, ms": infoMs, [`CPU in the ${AFTER_INFO_SECONDS} s after it, %`]: percent };
}

async function timeCommand({ ports }: Servers, command: string): Promise<number> {
  using client = redisClient(ports[0]!);
  await client.connect();
  return await timeMs(() => client.send(command, []));
}
