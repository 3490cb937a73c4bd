/** Time series with their compaction rules, from Redis and through exports. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import type { Client, CommandArgument } from "../../src/client/client.ts";
import { AGGREGATORS } from "../../src/data/time-series/accumulator.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { exportFile } from "../../src/migration/export/export.ts";
import { EXPORT_FORMATS } from "../../src/migration/export/formats.ts";
import { followRedis } from "../../src/migration/import/follow/follow.ts";
import { IMPORT_FORMATS } from "../../src/migration/import/formats.ts";
import { importItems } from "../../src/migration/import/import.ts";
import { ImportTally } from "../../src/migration/import/import-tally.ts";
import { ErrorReply, type RedisLink } from "../../src/migration/import/redis/redis-link.ts";
import { withRules } from "../../src/migration/import/redis/series-rules.ts";
import { mirrorImport, type Start } from "../../src/migration/mirror/mirror-import.ts";
import { Omissions } from "../../src/migration/omissions.ts";
import { loadingCommands, unpack } from "../../src/migration/values.ts";
import { encodePayload, resultOf } from "../../src/redis/rdb/dump-payload.ts";
import { decodeHead, encodeHead } from "../../src/redis/rdb/time-series-head.ts";
import type { RdbChunks } from "../../src/redis/rdb/value.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { expectEnd, flotilla } from "../support/in-process-cli.ts";
import { startNode } from "../support/module-keys.ts";
import { scriptedPrimary } from "../support/server/scripted-primary.ts";
import { serverAt, testJob } from "../support/test-job.ts";

/** RedisTimeSeries 8.8.7 wrote this file after `COMMANDS`. */
const OF_REDIS = join(import.meta.dir, "../../src/redis/rdb/testdata/redistimeseries-8.8.rdb");
const COMMANDS: CommandArgument[][] = [
  [
    "TS.CREATE",
    "raw",
    "DUPLICATE_POLICY",
    "SUM",
    "IGNORE",
    1,
    0.5,
    "CHUNK_SIZE",
    128,
    "LABELS",
    "kind",
    "raw",
  ],
  ...AGGREGATORS.flatMap((name) => [
    ["TS.CREATE", name, "ENCODING", "UNCOMPRESSED", "CHUNK_SIZE", 48, "LABELS", "kind", "rule"],
    ["TS.CREATERULE", "raw", name, "AGGREGATION", name, 1000, 7],
  ]),
  ...Array.from({ length: 60 }, (_, at) => [
    "TS.ADD",
    "raw",
    at * at,
    at % 9 === 4 ? "nan" : (at >> 1) / 3 - 5,
  ]),
  ["TS.CREATE", "gaps", "RETENTION", 2 ** 45, "LABELS", "kind", "raw"],
  ...Array.from({ length: 50 }, (_, at) => ["TS.ADD", "gaps", 2 ** at, 1.5 ** at]),
  ["TS.CREATE", "empty", "LABELS", "kind", "raw"],
];
/** They complete the open buckets. */
const LATER = [3600, 4100].map((time) => ["TS.ADD", "raw", time, 2]);

const directory = mkdtempSync(join(tmpdir(), "flotilla-time-series-"));
const original = await startNode();
await run(original.client, [...COMMANDS, ...LATER]);
const EXPECTED = await contentOf(original.client);
afterAll(async () => {
  await original[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});

async function run(client: Client, commands: Iterable<CommandArgument[]>): Promise<void> {
  for (const command of commands) await client.commandBytes(command);
}

async function contentOf(client: Client): Promise<unknown[]> {
  const { memoryUsage: _, ...info } = await client.command<Record<string, unknown>>(["TS.INFO", "raw"]);
  return [info, await client.command("TS.MRANGE - + LATEST WITHLABELS FILTER kind=(raw,rule)".split(" "))];
}

async function imported(client: Client, path: string, keyPrefix?: Uint8Array): Promise<string[]> {
  const job = testJob();
  const items = IMPORT_FORMATS.find(({ pattern }) => pattern.test(path))!.source(path, job, {});
  const options = { keyspace: DEFAULT_KEYSPACE, replaces: false, isDryRun: false, keyPrefix };
  await importItems(job, client, items, options, new ImportTally(job));
  return job.warnings;
}

async function exported(client: Client, name: string): Promise<string> {
  const path = join(directory, name);
  const format = EXPORT_FORMATS.find(({ pattern }) => pattern.test(name))!.output;
  await exportFile(testJob(), client, { path, format, keyspace: undefined, prefix: undefined });
  return path;
}

test.each(["all.rdb", "all.jsonl"])(
  "the open buckets of Redis continue after an export to %s",
  async (name) => {
    await using first = await startNode();
    await using second = await startNode({ shards: 2, groups: 2 });
    expect(await imported(first.client, OF_REDIS)).toEqual([]);
    expect(await imported(second.client, await exported(first.client, name))).toEqual([]);
    await run(second.client, LATER);
    expect(await contentOf(second.client)).toEqual(EXPECTED);
  },
);

test("a series that is imported in chunks keeps its rule, unless it gets a prefix", async () => {
  await using from = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  await run(from.client, [
    ["TS.CREATE", "long"],
    ["TS.CREATE", "total"],
    ["TS.CREATERULE", "long", "total", "AGGREGATION", "count", 100_000],
    ...Array.from({ length: 70 }, (_, part) => [
      "TS.MADD",
      ...Array.from({ length: 1000 }, (_, at) => ["long", 1000 * part + at, 1]).flat(),
    ]),
  ]);
  const path = await exported(from.client, "long.rdb");
  expect(await imported(copy.client, path)).toEqual([]);
  await copy.client.command(["TS.ADD", "long", 100_000, 1]);
  expect(await copy.client.command<number[]>(["TS.GET", "total"])).toEqual([0, 70_000]);
  expect(await imported(copy.client, path, utf8("p:"))).toEqual([expect.stringMatching(/"p:long".*rules/)]);
});

test.each([
  ["LAST", true],
  ["BLOCK", false],
])("import --follow continues the rules, with the source's default policy %s", async (policy, warns) => {
  await using copy = await startNode({ shards: 2, groups: 2 });
  const settings = {
    "ts-compaction-policy": "",
    "ts-duplicate-policy": policy,
    "ts-retention-policy": "0",
    "ts-ignore-max-time-diff": "0",
    "ts-ignore-max-val-diff": "0",
  };
  using primary = scriptedPrimary(readFileSync(OF_REDIS), LATER, settings);
  const base = testJob();
  const job = { ...base, omissions: new Omissions(base.warn, ["altered"]) };
  await followRedis(job, copy.client, {
    ...serverAt(primary.url),
    isReadOnly: true,
    mayEmpty: async () => false,
    caughtUp: async () => job.stop.abort(new Error("interrupted", { cause: "SIGINT" })),
  });
  expect(await contentOf(copy.client)).toEqual(EXPECTED);
  expect(job.warnings).toEqual(warns ? [expect.stringContaining("ts-* settings")] : []);
});

test("a payload without rules gets those of TS.INFO, or a warning", async () => {
  await using node = await startNode();
  const { client } = node;
  await run(client, [
    ["TS.ADD", "a", 5, 1, "RETENTION", 15],
    ["TS.MADD", "a", 12, 2, "a", 18, 4],
    ["TS.CREATE", "b"],
  ]);
  const job = testJob();
  const complete = async (name: string, info: unknown): Promise<void> => {
    const [key, payload] = [utf8(name), await client.commandBytes<Uint8Array>(["DUMP", name])];
    const open = () => unpack({ type: "payload", payload }) as RdbChunks;
    const value = withRules(job, { key }, [{} as RedisLink, info], open)?.() ?? open();
    await run(client, [["DEL", key], ...loadingCommands(key, value)]);
  };
  await complete("a", ["sourceKey", null, "rules", [[utf8("b"), 10, "SUM", 0]]]);
  await complete("b", ["sourceKey", utf8("a"), "rules", []]);
  expect(await client.command<number[]>(["TS.GET", "b", "LATEST"])).toEqual([10, 6]);
  expect(job.warnings).toEqual([]);
  await client.command(["TS.DELETERULE", "a", "b"]);
  await complete("a", ["sourceKey", null, "rules", [[utf8("b"), 100, "SUM", 0]]]);
  await complete("b", new ErrorReply("NOPERM no permission"));
  expect(job.warnings).toEqual([expect.stringContaining("retention"), expect.stringContaining("TS.INFO")]);
});

/** Redis keeps the last timestamp of a destination when a late sample adds a later bucket to it. */
test("a payload may name an earlier sample as its last", async () => {
  await using node = await startNode();
  const { client } = node;
  await run(client, [
    ["TS.ADD", "a", 0, 1],
    ["TS.ADD", "a", 10, 2],
  ]);
  const payload = await client.commandBytes<Uint8Array>(["DUMP", "a"]);
  const [header, ...chunks] = (unpack({ type: "payload", payload }) as RdbChunks).elements;
  const data = encodeHead({ ...decodeHead(header!.data), last: { time: 0n, value: 1 } });
  const elements = [{ ...header!, data }, ...chunks];
  await run(client, [["RESTORE", "b", 0, resultOf(encodePayload({ type: "timeseries", elements }, 11))]]);
  expect(await client.command<number[]>(["TS.GET", "b"])).toEqual([10, 2]);
});

const SERIES = [
  ["TS.CREATE", "a"],
  ["TS.CREATE", "b"],
];
const RULE = ["TS.CREATERULE", "a", "b", "AGGREGATION", "sum", 10];

async function sourceOf(client: Client, key: string): Promise<unknown> {
  return (await client.command<{ sourceKey: unknown }>(["TS.INFO", key])).sourceKey;
}

test("a restore of keys brings back a deleted rule, and leaves the others alone", async () => {
  using store = new TestStore();
  await using node = await startNode();
  const { client } = node;
  // These open buckets have only NaN, and that of the last rule has nothing.
  await run(client, [...COMMANDS, ["TS.ADD", "raw", 5000, "nan"], ...SERIES, RULE]);
  await takeBackup(client, store);
  await run(client, [["TS.DELETERULE", "a", "b"]]);
  const options = { keyspace: DEFAULT_KEYSPACE, prefix: utf8(""), untilMs: undefined, confirm: () => true };
  const job = testJob();
  expect(await restorePrefix(store, client, job, options)).toMatchObject({ replace: 2 });
  expect([await sourceOf(client, "b"), job.warnings]).toEqual(["a", []]);
});

test("a mirror finds a rule that was created while it was stopped, and follows RENAME", async () => {
  await using from = await startNode();
  await using copy = await startNode();
  const mirror = (start: Start, caughtUp: (cutOver: () => void) => Promise<void>) => {
    const job = testJob();
    return mirrorImport(job, copy.client, start, {
      ...serverAt(`redis://${from.address}`),
      mayEmpty: async () => false,
      caughtUp: () => caughtUp(() => job.stop.abort(new Error("interrupted", { cause: "SIGINT" }))),
    });
  };
  await run(from.client, [["CONFIG", "SET", "notify-keyspace-events", "EA"], ...SERIES]);
  await expect(mirror("empty", () => Promise.reject(new Error("stopped")))).rejects.toThrow("stopped");
  await run(from.client, [RULE]);
  await mirror("continue", async (cutOver) => {
    expect(await sourceOf(copy.client, "b")).toBe("a");
    await run(from.client, [["RENAME", "a", "c"]]);
    await eventually("the rule has followed", async () => (await sourceOf(copy.client, "b")) === "c");
    cutOver();
  });
});

test.each([
  ["is missing", []],
  ["has another aggregator", [RULE.with(4, "avg")]],
  ["has another duration", [RULE.with(5, 20)]],
  ["has another alignment", [[...RULE, 3]]],
])("compare, and an import that keeps the key, name a series whose rule %s", async (_, commands) => {
  await using from = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  await run(from.client, [...SERIES, RULE]);
  await run(copy.client, [...SERIES, ...commands]);
  for (const command of ["compare", "import"])
    expectEnd(await flotilla(copy, [command, `redis://${from.address}`]), 1, /"a".* its compaction rules/);
});

test("compare ignores the order of rules, and those that have ended", async () => {
  await using from = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  const linking = (...names: string[]) => names.flatMap((name) => [["TS.CREATE", name], RULE.with(2, name)]);
  await run(from.client, [SERIES[0]!, ...linking("b", "rules")]);
  await run(copy.client, [SERIES[0]!, ...linking("rules", "b")]);
  expectEnd(await flotilla(copy, ["import", `redis://${from.address}`]), 0);
  await run(copy.client, [...linking("ended"), ["DEL", "ended"]]);
  expectEnd(await flotilla(copy, ["compare", `redis://${from.address}`]), 0);
});
