/** Commands that read the loaded data. */
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { rateIn } from "../compare/redis-benchmark.ts";
import { REDIS_CLIENTS } from "../compare/redis-load.ts";
import { median } from "../engine/report.ts";
import { type Figures, type Run, Store } from "./store.ts";
import { hashesFor, keyAt, startFilled, valueAt } from "./writes.ts";

const FIRST_REQUESTS = 1000;
const PROBE_PAUSE_MS = 5;
const MGET_KEYS = 1000;
const MGET_ROUNDS = 7;
const AFTER_INFO_SECONDS = 3;

export async function measureReads(run: Run): Promise<Figures> {
  await using store = new Store(run, run.keep);
  await startFilled(store, run);
  await using dropper = new Worker(new URL("drop-tables.ts", import.meta.url), {
    workerData: store.directory,
  });
  await once(dropper, "message");
  using client = store.connect();

  /**
   * Warms the store up, and returns a load that lasts about `run.seconds`. redis-benchmark has no limit of
   * time.
   */
  const prepare = async (keys: number, ...words: string[]): Promise<() => Promise<number>> => {
    run.tell(words[0]!);
    const send = (requests: number): Promise<number> => sendRandom(store.ports[0]!, keys, words, requests);
    const rate = await send((await send(FIRST_REQUESTS)) * (run.seconds / 2));
    return () => send(rate * run.seconds);
  };

  const gets = await prepare(run.keys, "GET", "key:__rand_int__");
  const cachedMs: number[] = [];
  let isLoaded = true;
  const probe = async (): Promise<void> => {
    for (; isLoaded; await Bun.sleep(PROBE_PAUSE_MS))
      cachedMs.push(await timeMs(() => client.getBuffer(keyAt("key", 0))));
  };
  const [getRate] = await Promise.all([gets().finally(() => (isLoaded = false)), probe()]);
  cachedMs.sort((a, b) => a - b);

  run.tell("MGET");
  const mgetMs: number[] = [];
  for (let round = 0; round < MGET_ROUNDS; round++) {
    const keys = Array.from({ length: MGET_KEYS }, () => keyAt("key", randomInt(run.keys)));
    mgetMs.push(await timeMs(() => client.send("MGET", keys)));
  }

  // The writes come last, because they start flushes and compactions.
  const appendRate = await (await prepare(run.keys, "APPEND", "key:__rand_int__", "x"))();
  // Otherwise the HSETs would share the machine with the compactions of the APPENDs, of which a faster store
  // leaves more.
  await store.settle();
  run.tell("HSET");
  await overwriteHashes(store, hashesFor(run.keys), run.seconds / 2);
  const hsetRate = await overwriteHashes(store, hashesFor(run.keys), run.seconds);
  return {
    "random GETs a second": getRate,
    "APPENDs a second": appendRate,
    "HSETs a second": hsetRate,
    "a cached key beside the GETs, median, ms": median(cachedMs),
    "a cached key beside the GETs, p99, ms": cachedMs[Math.floor(cachedMs.length * 0.99)]!,
    [`MGET of ${MGET_KEYS} keys, median, ms`]: median(mgetMs),
    ...store.peakMemory(),
  };
}

export async function measureCounts(run: Run): Promise<Figures> {
  await using store = new Store(run, run.keep);
  await startFilled(store, run);
  run.tell("counting");
  const time = async (command: string): Promise<number> => {
    using client = store.connect();
    await client.connect();
    return await timeMs(() => client.send(command, []));
  };
  const info = {
    "first INFO, ms": await time("INFO"),
    [`CPU in the ${AFTER_INFO_SECONDS} s after it, %`]: 100 * (await store.cpuShare(AFTER_INFO_SECONDS)),
  };
  // A scan that INFO has started must neither help nor delay DBSIZE.
  await store.stop();
  await startFilled(store, run);
  return {
    ...info,
    "first DBSIZE, ms": await time("DBSIZE"),
    "repeated DBSIZE, ms": await time("DBSIZE"),
    ...store.peakMemory(),
  };
}

/** Resolves to requests per second. Each `__rand_int__` in `words` becomes a number below `keys`. */
async function sendRandom(port: number, keys: number, words: string[], requests: number): Promise<number> {
  const flags = ["-p", port, "-c", REDIS_CLIENTS, "-r", keys, "-n", Math.ceil(requests), "--csv"];
  const { stdout, stderr } = await Bun.$`redis-benchmark ${flags} ${words}`.quiet().nothrow();
  const rate = rateIn(stdout.toString(), words.join(" "));
  if (rate === undefined) throw new Error(`redis-benchmark failed: ${stderr}`);
  return rate;
}

/**
 * Resolves to requests per second. A filter could rule out a new field without a read, so the existing field
 * is replaced. The one value of redis-benchmark would make kept data compressible, so the clients run in this
 * process.
 */
async function overwriteHashes(store: Store, hashes: number, seconds: number): Promise<number> {
  const startMs = performance.now();
  let requests = 0;
  const loop = async (): Promise<void> => {
    using client = store.connect();
    for (; performance.now() < startMs + seconds * 1000; requests++)
      await client.hset(keyAt("hash", randomInt(hashes)), "field", valueAt(randomInt(hashes)));
  };
  await Promise.all(Array.from({ length: REDIS_CLIENTS }, loop));
  return (requests * 1000) / (performance.now() - startMs);
}

async function timeMs(request: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await request();
  return performance.now() - startMs;
}
