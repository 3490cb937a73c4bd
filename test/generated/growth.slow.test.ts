/**
 * Requests across groups, at one size and at ten times that size: the CPU time of the node's event loop grows
 * linearly, and the memory of large requests is released. Nothing here depends on wall time, so a busy
 * machine only makes the tests slower. Linux only.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { eventually } from "../support/eventually.ts";
import { preloading } from "../support/programs.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { loopCpuMs } from "../support/watched-command.ts";
import { LOAD_SAMPLE_CODE } from "./command-samples.ts";
import { createKey } from "./key-types.ts";
import { MANY_KEYS_SAMPLES, withKeys } from "./many-keys.ts";

type Commands = readonly (readonly Word[])[];

/** Linear growth gives 10, and quadratic growth 100. */
const GROWTH_MAX = 35;
/** A garbage collection or a flush can inflate one measurement. Quadratic work inflates all of them. */
const ATTEMPTS = 4;
/** `MSET` and `DEL` are atomic up to 10,000 keys. Collections cost more to create and to fetch. */
const KEYS = { strings: 10_000, collections: 5000 } as const;
const GROUPS = 4;
const MIB = 1024 * 1024;
/** Only ends a test that hangs. */
const TIMEOUT_MS = 120_000;
/**
 * Pipelines and transactions of all commands would take too long. These stand for reads, blind writes,
 * scripts and blocking commands.
 */
const REPEATED = /^(mget|mset|del|eval|sunionstore|blpop)$/;
const COLLECTOR = join(import.meta.dir, "../support/collect-on-signal.ts");

const cluster = sharedCluster({
  nodes: 1,
  shards: GROUPS,
  flags: [
    ...["--request-timeout-ms", String(TIMEOUT_MS)],
    ...["--command-cpu-ms", "60000", "--script-cpu-ms", "60000"],
  ],
  wrappers: { n1: preloading(COLLECTOR) },
});

const range = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
const multi = (commands: Commands): Commands => [["MULTI"], ...commands, ["EXEC"]];
const watching = (count: number, keyOf: (i: number) => string): Commands => [
  ...range(count / 20, (i) => ["WATCH", ...range(20, (j) => keyOf(20 * i + j))]),
  ...multi(keyPerShard(GROUPS).map((key) => ["INCR", key])),
];

// This test must come first. The others leave overwritten values, which an idle node flushes at some later
// time, and the first flush allocates a second memtable.
test("the memory of large requests is released", async () => {
  const keys = range(16, (i) => `large:${i}`);
  for (const key of keys) await cpuMsOf([["SETRANGE", key, String(MIB / 2), "7"]]);
  // The requests only read, because memtables and the cache of the log rightly keep what is written.
  const series = async (length: number): Promise<number> => {
    for (let i = 0; i < length; i++) {
      await cpuMsOf([["EVAL", "for _, key in ipairs(KEYS) do redis.call('get', key) end", "16", ...keys]]);
      await cpuMsOf(multi(keys.map((key) => ["GET", key])));
      await cpuMsOf([["MGET", ...range(2000, (j) => `missing:${i}:${j}`.padEnd(1000))]]);
    }
    return await reachableBytes();
  };
  const beforeBytes = await series(2);
  // The series fetches about 200 MiB.
  expect((await series(12)) - beforeBytes).toBeLessThan(32 * MIB);
});

describe.each([...Map.groupBy(MANY_KEYS_SAMPLES, ({ type }) => type)])("keys of type %s", (type, samples) => {
  const keys = range(type === "string" ? KEYS.strings : KEYS.collections, (i) => `${type}:${i}`);
  const create = (names: readonly string[]): Commands => names.flatMap((key) => createKey(type, key, "7"));
  beforeAll(() => cpuMsOf([...LOAD_SAMPLE_CODE, ...create(keys)]));

  describe.each(samples.map((sample) => [sample.text, sample] as const))("%s", (_text, sample) => {
    /** Divides `count` keys among commands of `width` keys, and then restores the keys. */
    async function measure(count: number, width: number, wrap = (all: Commands) => all): Promise<number> {
      const parts = range(count / width, (i) => keys.slice(i * width, (i + 1) * width));
      const cpuMs = await cpuMsOf(wrap(parts.map((part) => withKeys(sample, part))));
      // Only DEL and its aliases remove more than their first key.
      const isDeletion = /^(del|unlink|delete)$/.test(sample.command.name);
      if (sample.command.isWrite)
        await cpuMsOf(create(isDeletion ? parts.flat() : parts.map(([key]) => key!)));
      return cpuMs;
    }

    test("many keys in one command", () => expectLinear(keys.length, (count) => measure(count, count)));
    if (!REPEATED.test(sample.command.name)) return;
    test("a deep pipeline", () => expectLinear(keys.length, (count) => measure(count, 100)));
    test("a long MULTI", () => expectLinear(keys.length, (count) => measure(count, 10, multi)));
  });
});

test.each<[string, number, (count: number) => Commands]>([
  [
    "a deep pipeline of short MSETs",
    5000,
    (count) => range(count, (i) => ["MSET", `a${i}`, "7", `b${i}`, "7"]),
  ],
  ["a long MULTI of SETs", 10_000, (count) => multi(range(count, (i) => ["SET", `a${i}`, "7"]))],
  ["repeated WATCH of one key before EXEC", 40_000, (count) => watching(count, () => "a0")],
  ["repeated WATCH of different keys before EXEC", 10_000, (count) => watching(count, (i) => `a${i}`)],
])("%s", (_name, size, commandsOf) => expectLinear(size, (count) => cpuMsOf(commandsOf(count))));

/** `measure` returns the CPU time for a size. */
async function expectLinear(size: number, measure: (size: number) => Promise<number>): Promise<void> {
  // Code that is not compiled yet would make the small size look expensive.
  await measure(size / 10);
  let growth = Number.POSITIVE_INFINITY;
  for (let attempt = 0; attempt < ATTEMPTS && growth > GROWTH_MAX; attempt++) {
    const smallMs = await measure(size / 10);
    growth = (await measure(size)) / smallMs;
  }
  expect(growth).toBeLessThanOrEqual(GROWTH_MAX);
}

/** Runs a pipeline, which must succeed, and returns the CPU time of the node's event loop. */
async function cpuMsOf(commands: Commands): Promise<number> {
  const node = cluster().nodes[0]!;
  using client = await RespClient.connect(node.port);
  for (;;) {
    const beforeMs = loopCpuMs(node);
    const replies = await client.pipeline(commands);
    const cpuMs = loopCpuMs(node) - beforeMs;
    const error = /^-.*/m.exec(replies.join("\n"))?.[0];
    // A node refuses writes while its disk is behind.
    if (error?.startsWith("-TRYAGAIN")) continue;
    expect(error).toBeUndefined();
    return cpuMs;
  }
}

async function reachableBytes(): Promise<number> {
  const node = cluster().nodes[0]!;
  const reports = (): string[] => node.lines.filter((line) => line.startsWith("reachable bytes: "));
  const known = reports().length;
  process.kill(node.pid, "SIGUSR2");
  const line = await eventually("the node reports its memory", () => reports()[known]);
  return Number(line.split(": ")[1]);
}
