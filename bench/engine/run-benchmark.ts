/** Runs one benchmark on an open engine: warm-up, measurement, and a check of the result. */

import { directoryBytes, MIB, peakMibOf, resetPeakMemory, writtenBytesOf } from "../harness/usage.ts";
import type { EngineName, Figure, Op } from "./benchmarks.ts";
import { type Contender, type ContenderLoop, turn } from "./contender.ts";
import { KEY_BYTES, KeySequence, type KeySet, newKey, seedOf, VALUE_BYTES, Values } from "./data.ts";
import { LoopProbe, maxMs, percentileMs, processCpuMs, settle, threadCpuMs } from "./probes.ts";

/** What a benchmark runs on. */
export interface Stage {
  readonly engine: EngineName;
  readonly contender: Contender;
  readonly directory: string;
  readonly num: number;
  readonly seed: number;
  /** The keys in the store. */
  readonly keys: KeySet;
}

/**
 * The number of synced writes by each of 64 writers, as in db_bench, and by a single writer. With few keys
 * there are fewer.
 */
export const SYNCED_BY_EACH_OF_64 = 1000;
export const SYNCED_BY_ONE = 5000;
const AWAITED_MAX = 100_000;

/**
 * Benchmarks that read first run on other keys, unmeasured, until that many steps in a row are hardly faster
 * than the best one before. Bun compiles a function in several stages, caches fill, and Flotilla, as LevelDB,
 * merges tables that are read often. Benchmarks that write have no warm-up, since it would change the store.
 */
const WARM_UP_STEP_MS = 500;
const WARM_UP_STEPS_WITHOUT_GAIN = 4;
const WARM_UP_GAIN = 1.03;
/** Reads between two turns of the event loop. */
const STEP = 10_000;

export async function runLine(stage: Stage, op: Op): Promise<Figure> {
  switch (op) {
    case "fillseq":
      return await fill(stage, op, "put", stage.num, KeySequence.inOrder);
    case "fillrandom":
    case "overwrite":
      return await fill(stage, op, "put", stage.num, KeySequence.random);
    case "fillbatch":
      return await fill(stage, op, "putBatches", stage.num, KeySequence.random);
    case "fillawait":
      return await fill(stage, op, "putAwaited", Math.min(stage.num, AWAITED_MAX), KeySequence.random);
    case "fillsync-1":
      return await fillSync(stage, op, Math.min(Math.ceil(stage.num / 10), SYNCED_BY_ONE), 1);
    case "fillsync-64":
      return await fillSync(stage, op, Math.min(Math.ceil(stage.num / 100), SYNCED_BY_EACH_OF_64) * 64, 64);
    case "readrandom":
      return await readRandom(stage, op, newKey(), stage.keys.countHits(sequence(stage, op), stage.num));
    case "readmissing":
      return await readRandom(stage, op, newKey(KEY_BYTES + 1), 0);
    case "readseq":
      return await readInOrder(stage, op, false);
    case "readreverse":
      return await readInOrder(stage, op, true);
    case "seekrandom":
      return await seekRandom(stage, op);
    case "readwhilewriting":
      return await readWhileWriting(stage, op);
    default:
      return op satisfies never;
  }
}

/** The keys of a benchmark, from the start. */
export function sequence(stage: Pick<Stage, "num" | "seed">, op: string): KeySequence {
  return KeySequence.random(stage.num, seedOf(stage.seed, op));
}

async function fill(
  stage: Stage,
  op: Op,
  loop: "put" | "putBatches" | "putAwaited",
  count: number,
  order: (num: number, seed: number) => KeySequence,
): Promise<Figure> {
  const { contender, directory, keys, num } = stage;
  const seed = seedOf(stage.seed, op);
  const values = new Values(seed);
  const probe = new LoopProbe();
  const before = writtenBytesOf(process);
  const timed = await time(stage, op, loop, count, async () => {
    probe.start();
    await contender[loop](order(num, seed), values, count);
    probe.stop();
  });
  const settleMs = await settle(directory);
  const after = writtenBytesOf(process);
  keys.addAll(order(num, seed), count);
  const entryBytes = KEY_BYTES + VALUE_BYTES;
  return {
    ...timed,
    loop_p99_ms: thousandths(percentileMs(probe.late, 99)),
    loop_max_ms: thousandths(maxMs(probe.late)),
    loop_cpu_p99_ms: thousandths(percentileMs(probe.computing, 99)),
    ...(before === undefined || after === undefined
      ? {}
      : { write_amp: thousandths((after - before) / (count * entryBytes)) }),
    space_amp: thousandths(directoryBytes(directory) / (keys.size * entryBytes)),
    settle_ms: Math.round(settleMs),
  };
}

async function fillSync(stage: Stage, op: Op, count: number, writers: number): Promise<Figure> {
  const keys = sequence(stage, op);
  const values = new Values(stage.seed);
  return await time(stage, op, "putSynced", count, async () => {
    await stage.contender.putSynced(keys, values, count, writers);
  });
}

async function readRandom(stage: Stage, op: Op, key: Uint8Array, expected: number): Promise<Figure> {
  const { contender, num } = stage;
  const others = sequence(stage, `${op} warm-up`);
  await warmUp(num, () => contender.get(others, key, Math.min(num, STEP)));
  const keys = sequence(stage, op);
  return await time(stage, op, "get", num, async () => {
    check(op, await inSteps(num, (count) => contender.get(keys, key, count)), expected);
  });
}

async function readInOrder(stage: Stage, op: Op, reverse: boolean): Promise<Figure> {
  const { contender, keys, num } = stage;
  await warmUp(num, () => contender.scan(num, reverse));
  return await time(stage, op, "scan", keys.size, async () => {
    check(op, await contender.scan(num, reverse), keys.size);
  });
}

async function seekRandom(stage: Stage, op: Op): Promise<Figure> {
  const { contender, keys, num } = stage;
  const expected = keys.countNotAbove(sequence(stage, op), num, num);
  const others = sequence(stage, `${op} warm-up`);
  await warmUp(num, () => contender.seek(others, Math.min(num, STEP)));
  const targets = sequence(stage, op);
  return await time(stage, op, "seek", num, async () => {
    check(op, await inSteps(num, (count) => contender.seek(targets, count)), expected);
  });
}

async function readWhileWriting(stage: Stage, op: Op): Promise<Figure> {
  const { contender, keys, num } = stage;
  const expected = keys.countHits(sequence(stage, op), num);
  const values = new Values(stage.seed);
  const others = sequence(stage, `${op} warm-up`);
  await warmUp(num, () => contender.get(others, newKey(), Math.min(num, STEP)));
  return await time(stage, op, "getWhileWriting", num, async () => {
    const written = sequence(stage, `${op} written`);
    const found = await contender.getWhileWriting(sequence(stage, op), written, values, num);
    // The reads may also find entries of the concurrent writes.
    if (found < expected)
      throw new Error(`${op}: ${found} entries were found, expected at least ${expected}`);
  });
}

async function time(
  stage: Stage,
  op: Op,
  loop: ContenderLoop,
  count: number,
  run: () => Promise<void>,
): Promise<Figure> {
  Bun.gc(true);
  resetPeakMemory(process);
  const threadBefore = threadCpuMs();
  const processBefore = processCpuMs();
  const began = performance.now();
  await run();
  const ms = performance.now() - began;
  const threadMs = threadCpuMs() - threadBefore;
  const processMs = processCpuMs() - processBefore;
  return {
    engine: stage.engine,
    op,
    num: stage.num,
    us_op: thousandths((ms * 1000) / count),
    ops_s: Math.round((count * 1000) / ms),
    count,
    api: stage.contender.api[loop],
    thread_cpu_us_op: thousandths((threadMs * 1000) / count),
    process_cpu_us_op: thousandths((processMs * 1000) / count),
    rss_peak_bytes: peakMibOf(process) * MIB || process.memoryUsage.rss(),
    rss_bytes: process.memoryUsage.rss(),
  };
}

/** A benchmark with wrong results is worthless. */
function check(op: Op, found: number, expected: number): void {
  if (found !== expected) throw new Error(`${op}: ${found} entries were found, expected ${expected}`);
}

async function warmUp(num: number, run: () => Promise<number>): Promise<void> {
  // Tests have few keys, and little time.
  const stepMs = Math.min(WARM_UP_STEP_MS, num / 200);
  let best = 0;
  for (let without = 0; without < WARM_UP_STEPS_WITHOUT_GAIN; ) {
    const began = performance.now();
    let runs = 0;
    let ms = 0;
    do {
      await run();
      await turn();
      runs++;
      ms = performance.now() - began;
    } while (ms < stepMs);
    const rate = runs / ms;
    without = rate < best * WARM_UP_GAIN ? without + 1 : 0;
    best = Math.max(best, rate);
  }
}

/**
 * Runs `count` operations, with a turn of the event loop after each step, as in any program. An engine needs
 * them to read from tables that a thread of it has merged.
 */
async function inSteps(count: number, run: (count: number) => Promise<number>): Promise<number> {
  let found = 0;
  for (let done = 0; done < count; done += STEP) {
    found += await run(Math.min(STEP, count - done));
    await turn();
  }
  return found;
}

function thousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
