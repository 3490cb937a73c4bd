/** JSON documents and Bloom filters in exports and imports. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { type Client, type CommandArgument, connect } from "../../src/client/client.ts";
import { DEFAULT_SETTINGS, encodeLayout, newLayout } from "../../src/data/bloom/layout.ts";
import { STATE_OFFSET } from "../../src/data/collection-header.ts";
import type { FileHandle } from "../../src/env/env.ts";
import { CutOver } from "../../src/migration/cut-over.ts";
import { exportFile } from "../../src/migration/export/export.ts";
import { jsonLinesOutput } from "../../src/migration/export/json-lines.ts";
import type { OutputFormat } from "../../src/migration/export/output.ts";
import { RdbOutput } from "../../src/migration/export/rdb-output.ts";
import { pagesOf, Vanished } from "../../src/migration/export/read-collection.ts";
import { detach, followRedis } from "../../src/migration/import/follow/follow.ts";
import { Target } from "../../src/migration/import/follow/target.ts";
import { IMPORT_FORMATS } from "../../src/migration/import/formats.ts";
import { type ImportOptions, importItems } from "../../src/migration/import/import.ts";
import { ImportTally } from "../../src/migration/import/import-tally.ts";
import { readRedisServer } from "../../src/migration/import/redis/server-source.ts";
import { ClusterFeed } from "../../src/migration/mirror/cluster-feed.ts";
import { ClusterStore } from "../../src/migration/mirror/cluster-store.ts";
import { ClusterWriter } from "../../src/migration/mirror/cluster-writer.ts";
import { mirror } from "../../src/migration/mirror/mirror.ts";
import type { OpenSides } from "../../src/migration/mirror/sides.ts";
import { Omissions } from "../../src/migration/omissions.ts";
import type { CommandSender } from "../../src/migration/stream-entries.ts";
import { loadingCommands } from "../../src/migration/values.ts";
import type { RdbChunks } from "../../src/redis/rdb/value.ts";
import { DOCUMENT, startNode, stateOf, writeModuleKeys } from "../support/module-keys.ts";
import { scriptedPrimary } from "../support/server/scripted-primary.ts";
import { serverAt, testJob } from "../support/test-job.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-module-types-"));
const SERVER = { password: undefined, tls: undefined, temporaryDirectory: directory, hasKeyspace: false };
/** With the lowest `--step-mib`. */
const DOCUMENT_BYTES_MAX = VALUE_BYTES_MAX - STATE_OFFSET;
const source = await startNode();
await writeModuleKeys(source.client);
const STATE = await stateOf(source.client);
afterAll(async () => {
  await source[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});

async function exported(client: Client, name: string, prefix?: string): Promise<string> {
  const path = join(directory, name);
  // Unlike the format for Redis, this output takes vector sets, in an encoding that only Flotilla reads.
  const output: OutputFormat = name.endsWith(".rdb") ? (...args) => new RdbOutput(...args) : jsonLinesOutput;
  const job = testJob();
  const bytes = prefix === undefined ? undefined : Buffer.from(prefix);
  await exportFile(job, client, { path, format: output, keyspace: undefined, prefix: bytes });
  expect(job.warnings).toEqual([]);
  return path;
}

/** Returns the warnings, which name the keys that were left out. */
async function imported(
  client: Client,
  location: string,
  options: Partial<ImportOptions> = {},
): Promise<string[]> {
  const job = testJob();
  const format = IMPORT_FORMATS.find(({ pattern }) => pattern.test(location));
  const items = format?.source(location, job, {}) ?? readRedisServer(location, job, SERVER);
  const all = { keyspace: DEFAULT_KEYSPACE, replaces: false, isDryRun: false, ...options };
  await importItems(job, client, items, all, new ImportTally(job));
  return job.warnings;
}

function fileOf(...lines: string[]): string {
  const path = join(directory, "written.jsonl");
  writeFileSync(path, lines.join("\n"));
  return path;
}

async function followed(
  client: Client,
  snapshot: string,
  stream: CommandArgument[][],
  settings?: Record<string, string>,
): Promise<readonly string[]> {
  using primary = scriptedPrimary(readFileSync(snapshot), stream, settings);
  const base = testJob();
  const job = { ...base, omissions: new Omissions(base.warn, ["altered"]) };
  await followRedis(job, client, {
    ...serverAt(primary.url),
    isReadOnly: true,
    mayEmpty: async () => false,
    caughtUp: async () => job.stop.abort(new Error("interrupted", { cause: "SIGINT" })),
  });
  return job.warnings;
}

test.each(["all.jsonl", "all.rdb"])("an export to %s is imported unchanged", async (name) => {
  await using copy = await startNode({ shards: 2, groups: 2 });
  const path = await exported(source.client, name);
  await copy.client.put("filter:large", "kept");
  expect(await imported(copy.client, path)).toEqual([]);
  expect(await copy.client.getText("filter:large")).toBe("kept");
  expect(await imported(copy.client, path, { replaces: true })).toEqual([]);
  expect(await stateOf(copy.client)).toEqual(STATE);
  expect(await copy.client.command<string>(["JSON.GET", "document"])).toBe(DOCUMENT);
  expect(await copy.client.command<boolean[]>(["BF.MEXISTS", "filter:large", "item 7", "other"])).toEqual([
    true,
    false,
  ]);
});

test.each(["large.jsonl", "large.rdb", "a server"])(
  "a document above 8 MiB moves through %s, into a cluster that allows it",
  async (name) => {
    await using from = await startNode({ stepMib: 21 });
    await using copy = await startNode({ stepMib: 21 });
    await using small = await startNode();
    const text = JSON.stringify({ text: "x".repeat(VALUE_BYTES_MAX), last: 1 });
    await from.client.command(["JSON.SET", "large", "$", text]);
    const location = name === "a server" ? `redis://${from.address}` : await exported(from.client, name);
    expect(await imported(copy.client, location)).toEqual([]);
    expect((await copy.client.command(["JSON.GET", "large"])) === text).toBe(true);
    expect(await imported(small.client, location)).toEqual([expect.stringContaining("raise --step-mib")]);
  },
);

test("two tasks of an import may open a new database at the same time", async () => {
  await using copy = await startNode();
  const target = new Target(testJob(), copy.client);
  const databases = await Promise.all([target.database(5), target.database(5)]);
  expect(databases.map(({ client }) => client.keyspaceName)).toEqual(["5", "5"]);
});

test("a mirror copies and checks both types, also in pages", async () => {
  await using from = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  await writeModuleKeys(from.client);
  await from.client.command(["BF.RESERVE", "filter:paged", 0.001, 20_000_000]);
  const outer = testJob();
  using cutOver = new CutOver(outer);
  const marks = new Target(cutOver.job, copy.client);
  await marks.begin({ copy: 1, phase: "mirroring", layout: "", savedMs: 0, positions: [] });
  const open: OpenSides = async (job, backlog) => {
    const [source, target] = [new ClusterStore(job, from.client), new ClusterStore(job, copy.client)];
    const feed = await ClusterFeed.open(job, from.client, source, backlog);
    return {
      source,
      feed,
      target,
      writer: new ClusterWriter(job, copy.client, marks),
      copyIndexes: async () => undefined,
    };
  };
  const caughtUp = async (): Promise<void> => {
    await from.client.command(["BF.ADD", "filter:paged", "late"]);
    outer.stop.abort(new Error("interrupted", { cause: "SIGINT" }));
  };
  await mirror(cutOver, open, { caughtUp });
  await marks.release();
  expect(await copy.client.command<boolean[]>(["BF.MEXISTS", "filter:paged", "late", "other"])).toEqual([
    true,
    false,
  ]);
  await copy.client.delete("filter:paged");
  expect(await stateOf(copy.client)).toEqual(STATE);
  expect(outer.warnings.filter((text) => !text.includes("stopped changing"))).toEqual([]);
});

test("an import from a running server copies both types", async () => {
  await using copy = await startNode();
  expect(await imported(copy.client, `redis://${source.address}`)).toEqual([]);
  expect(await stateOf(copy.client)).toEqual(STATE);
});

test("a user without DUMP and RESTORE can export and import both types", async () => {
  await using copy = await startNode();
  const limited = async ({ client, address }: typeof copy): Promise<Client> => {
    await client.command(["ACL", "SETUSER", "limited", "on", ">secret", "~*", "+@all", "-dump", "-restore"]);
    return connect(address, { user: "limited", password: "secret" });
  };
  using reader = await limited(source);
  using writer = await limited(copy);
  expect(await imported(writer, await exported(reader, "limited.rdb"))).toEqual([]);
  expect(await stateOf(copy.client)).toEqual(STATE);
});

test("JSON Lines embeds the text of a document, and has version 3 only with a new type", async () => {
  await using node = await startNode();
  const linesOf = async (prefix: string): Promise<string[]> =>
    readFileSync(await exported(node.client, "some.jsonl", prefix), "utf8").split("\n");
  await node.client.command(["JSON.SET", "document", "$", DOCUMENT]);
  await node.client.command(["BF.ADD", "filter", "a"]);
  await node.client.command(["HSET", "hash", "a", "1"]);
  expect((await linesOf("document"))[1]).toBe(`{"key":"document","type":"json","value":${DOCUMENT}}`);
  const versions = [];
  for (const prefix of ["document", "filter", "hash"])
    versions.push(JSON.parse((await linesOf(prefix))[0]!).version);
  expect(versions).toEqual([3, 3, 1]);
});

test("a document or filter that cannot be stored is left out, and a dry run reports it", async () => {
  await using copy = await startNode();
  const document = (key: string, json: string): string => `{"key":"${key}","type":"json","value":${json}}`;
  const path = fileOf(
    document("deep", `${"[".repeat(200)}${"]".repeat(200)}`),
    document("surrogate", '{"more":true,"a":"\\ud800"}'),
    document("too large", `["${"x".repeat(DOCUMENT_BYTES_MAX)}"]`),
    '{"key":"no header","type":"bloom","value":[[9,{"base64":"AAAAAAAAAAA="}]]}',
    document("largest", `"${"x".repeat(DOCUMENT_BYTES_MAX - 2)}"`),
    document("spaced", '{ "b": 1, "a": 1.50, "b": 2 }'),
  );
  const refused = ["deep", "surrogate", "too large", "no header"].map((key) =>
    expect.stringContaining(`key "${key}"`),
  );
  expect(await imported(copy.client, path, { isDryRun: true })).toEqual(refused);
  expect(await imported(copy.client, path)).toEqual(refused);
  expect(await copy.client.command<number>(["DBSIZE"])).toBe(2);
  expect(await copy.client.command<number>(["JSON.STRLEN", "largest"])).toBe(DOCUMENT_BYTES_MAX - 2);
  expect(await copy.client.command<string>(["JSON.GET", "spaced"])).toBe('{"b":2,"a":1.5}');
});

test("a record may hold all replies of BF.SCANDUMP, including the one that ends the scan", async () => {
  await using node = await startNode();
  const { client } = node;
  await client.command(["BF.ADD", "original", "a"]);
  const value: [number, { base64: string }][] = [];
  while (value.at(-1)?.[0] !== 0) {
    const command = ["BF.SCANDUMP", "original", value.at(-1)?.[0] ?? 0];
    const [iterator, data] = await client.commandBytes<[number, Uint8Array]>(command);
    value.push([iterator, { base64: data.toBase64() }]);
  }
  expect(await imported(client, fileOf(JSON.stringify({ key: "copy", type: "bloom", value })))).toEqual([]);
  expect(await client.command<boolean[]>(["BF.MEXISTS", "copy", "a", "b"])).toEqual([true, false]);
});

test("a filter for a billion items moves through JSON Lines without its zeros", async () => {
  await using node = await startNode();
  await node.client.command(["BF.INSERT", "huge", "CAPACITY", 1_000_000_000, "ITEMS", "a"]);
  const path = await exported(node.client, "huge.jsonl");
  expect(readFileSync(path).length).toBeLessThan(100_000);
  await node.client.delete("huge");
  expect(await imported(node.client, path)).toEqual([]);
  expect(await node.client.command<boolean[]>(["BF.MEXISTS", "huge", "a", "b"])).toEqual([true, false]);
});

/** Reads a filter as a mirror does, and runs `change` before each command. */
function pagesDuring(client: Client, key: string, change: (command: readonly unknown[]) => Promise<void>) {
  const commandBytes = async (command: Parameters<Client["commandBytes"]>[0]): Promise<unknown> => {
    await change(command);
    return client.commandBytes(command);
  };
  return Array.fromAsync(pagesOf(testJob(), { commandBytes } as CommandSender, Buffer.from(key), "bloom", 0));
}

test("the pages of a filter that grows keep its items, and those of a deleted one fail", async () => {
  await using node = await startNode();
  const { client } = node;
  for (const key of ["grows", "deleted"])
    await client.command(["BF.INSERT", key, "CAPACITY", 2, "ITEMS", "a"]);
  const beforeBits =
    (change: string[]) =>
    async ([word, , iterator]: readonly unknown[]) => {
      if (word === "BF.SCANDUMP" && iterator === 1) await client.command(change);
    };
  await expect(pagesDuring(client, "deleted", beforeBits(["DEL", "deleted"]))).rejects.toBeInstanceOf(
    Vanished,
  );
  let hasHeader = false;
  const pages = await pagesDuring(client, "grows", async (command) => {
    if (hasHeader) await beforeBits(["BF.MADD", "grows", "b", "c", "d"])(command);
    hasHeader ||= command[2] === 0;
  });
  for (const page of pages)
    for (const command of loadingCommands(Buffer.from("copy"), page as RdbChunks))
      await client.command(command);
  expect(await client.command<boolean>(["BF.EXISTS", "copy", "a"])).toBe(true);
});

test.each([
  [
    "was large",
    ["BF.INSERT", "{f}", "CAPACITY", 10_000_000, "ITEMS", "old"],
    ["CAPACITY", 10_000_000, "ITEMS", "new", "newer"],
  ],
  ["was empty", ["BF.RESERVE", "{f}", 0.01, 4_000_000], ["CAPACITY", 5_000_000, "ITEMS", "a"]],
  [
    "had the same first bits",
    ["BF.INSERT", "{f}", "CAPACITY", 1, "EXPANSION", 2, "ITEMS", "a", "b"],
    ["CAPACITY", 1, "EXPANSION", 1000, "ITEMS", "a", "b"],
  ],
])("reading in pages refuses a replaced filter that %s", async (_what, creation, replacement) => {
  await using node = await startNode();
  const { client } = node;
  await client.command(creation);
  await client.command(["BF.INSERT", "next{f}", ...replacement]);
  let hasReadHeader = false;
  const pages = pagesDuring(client, "{f}", async ([word, , iterator]) => {
    if (hasReadHeader && (await client.exists("next{f}"))) await client.command(["RENAME", "next{f}", "{f}"]);
    hasReadHeader ||= word === "BF.SCANDUMP" && iterator === 0;
  });
  await expect(pages).rejects.toThrow("the filter was replaced while it was read");
});

test("an RDB export can be interrupted while it writes the zeros of a filter", async () => {
  const job = testJob();
  let writes = 0;
  const write = (): void => {
    writes++;
    job.stop.abort(new Error("interrupted", { cause: "SIGINT" }));
  };
  const output = new RdbOutput({ write, truncate: () => {} } as Partial<FileHandle> as FileHandle, job);
  const data = encodeLayout(newLayout({ ...DEFAULT_SETTINGS, capacity: 100_000_000 })!);
  const value = { type: "bloom", elements: [{ iterator: 1, data }] } as const;
  const item = { kind: "key", keyspace: undefined, key: data, value, expiresAtMs: undefined } as const;
  await expect(output.write(item)).rejects.toThrow("interrupted");
  expect(writes).toBe(1);
});

test.each(["4", "0"])(
  "import --follow creates filters with the source's defaults, such as expansion %s",
  async (expansion) => {
    await using copy = await startNode();
    const items = Array.from({ length: 150 }, (_, at) => `item ${at}`);
    const stream = [
      ["BF.ADD", "added", "a"],
      ["BF.MADD", "many", ...items],
      ["BF.INSERT", "fixed", "NONSCALING", "ITEMS", ...items],
      ["BF.INSERT", "inserted", "CAPACITY", 50, "ERROR", 0.1, "EXPANSION", 3, "ITEMS", "a"],
      ["BF.RESERVE", "reserved", 0.1, 50],
    ];
    const settings = {
      "bf-initial-size": "1000",
      "bf-error-rate": "0.001",
      "bf-expansion-factor": expansion,
    };
    await followed(copy.client, await exported(copy.client, "empty.rdb"), stream, settings);
    expect(await copy.client.command<boolean[]>(["BF.MEXISTS", "fixed", ...items])).not.toContain(false);
    const found = [];
    for (const [, key] of stream) {
      const [capacity, size, , , rate] = Object.values(
        await copy.client.command<Record<string, number | null>>(["BF.INFO", key!]),
      );
      found.push([capacity, size, rate]);
    }
    // RedisBloom 8.8.0 reports these figures.
    expect(found).toEqual(
      expansion === "0"
        ? [
            [1000, 1896, null],
            [1000, 1896, null],
            [1000, 1896, null],
            [50, 128, null],
            [50, 128, null],
          ]
        : [
            [1000, 2080, 4],
            [1000, 2080, 4],
            [1000, 1896, null],
            [50, 136, 3],
            [50, 136, 4],
          ],
    );
  },
);

test.each([
  ["denies CONFIG GET", undefined],
  ["predates the settings", {}],
])("import --follow warns of a filter that may be too small if the source %s", async (_what, settings) => {
  await using copy = await startNode();
  const stream = [
    ["BF.INSERT", "scaling", "ITEMS", "NONSCALING"],
    ["BF.INSERT", "explicit", "CAPACITY", 50, "ERROR", 0.1, "NONSCALING", "ITEMS", "a"],
    ["BF.INSERT", "fixed", "nonscaling", "ERROR", 0.1, "ITEMS", "a"],
    ["BF.INSERT", "unexpanded", "EXPANSION", 0, "ITEMS", "a"],
    ["BF.INSERT", "abbreviated", "NON", "I", "a"],
    ["BF.INSERT", "scaling", "NOCREATE", "EXPANSION", 10, "ITEMS", "a"],
  ];
  expect(await followed(copy.client, await exported(copy.client, "empty.rdb"), stream, settings)).toEqual(
    ["fixed", "unexpanded", "abbreviated"].map((key) =>
      expect.stringMatching(new RegExp(`"${key}".* may lack items`)),
    ),
  );
});

test("import --follow loads both types from the snapshot, and replays their commands", async () => {
  await using original = await startNode();
  await using copy = await startNode({ shards: 2, groups: 2 });
  const snapshot = await exported(source.client, "snapshot.rdb");
  await imported(original.client, snapshot);
  const [, header] = await original.client.commandBytes<[number, Uint8Array]>([
    "BF.SCANDUMP",
    "filter:large",
    0,
  ]);
  const bits = new Uint8Array(1_200_000).map((_, at) => (at % 100_000 === 99_999 ? at % 251 : 0));
  const many = Array.from({ length: 4100 }, (_, at) => at);
  const stream: CommandArgument[][] = [
    ["JSON.NUMINCRBY", "document", "$.z", 0.5],
    ["JSON.MSET", "first", "$", "[1]", "second", "$", '{"a":1}'],
    ["JSON.ARRAPPEND", "first", "$", 2],
    ["JSON.DEL", "document:null"],
    ["BF.ADD", "filter", "new"],
    ["BF.INSERT", "inserted", "CAPACITY", 3000, "ITEMS", ...many],
    ["BF.LOADCHUNK", "loaded", 1, header],
    ["BF.LOADCHUNK", "loaded", 101 + bits.length, bits],
    ["RENAME", "filter:large", "renamed"],
    ["COPY", "document:large", "copied"],
  ];
  for (const command of stream) await original.client.commandBytes(command);
  // DUMP refuses this filter, so the import must move it in pages.
  const moved = [
    ["BF.INSERT", "huge", "CAPACITY", 1_000_000_000, "ITEMS", "a"],
    ["MOVE", "huge", 1],
  ];
  await followed(copy.client, snapshot, [...stream, ...moved]);
  const other = await copy.client.keyspace("1");
  expect(await other.command<boolean[]>(["BF.MEXISTS", "huge", "a", "b"])).toEqual([true, false]);
  expect(await stateOf(copy.client)).toEqual(await stateOf(original.client));
});

test("import --follow divides a short JSON.MSET whose documents are too large for one transaction", async () => {
  await using copy = await startNode();
  const keys = ["a", "b", "c"];
  const document = JSON.stringify({ n: 1, text: "x".repeat(4_500_000) });
  for (const key of keys) await copy.client.command(["JSON.SET", key, "$", document]);
  const snapshot = await exported(copy.client, "large.rdb");
  await copy.client.command(["FLUSHALL"]);
  await followed(copy.client, snapshot, [["JSON.MSET", ...keys.flatMap((key) => [key, "$.n", 2])]]);
  expect(await copy.client.command<string[]>(["JSON.MGET", ...keys, "n"])).toEqual(["2", "2", "2"]);
});

test.each([
  ["never", "0.001", "0.001", false],
  ["only in their spelling", "0.0010", "1e-3", false],
  ["during the last run", "0.001", "0.1", true],
  ["between two runs", "0.1", "0.1", true],
  ["between two runs, and back during the last", "0.1", "0.001", true],
])(
  "import --follow reports whether the defaults of filters have changed: %s",
  async (_when, between, last, mayDiffer) => {
    await using copy = await startNode();
    const settings = { "bf-error-rate": "0.001" };
    const snapshot = readFileSync(await exported(copy.client, "empty.rdb"));
    using primary = scriptedPrimary(snapshot, [["BF.ADD", "seen", "a"]], settings);
    const follow = (job: ReturnType<typeof testJob>, signal: string, rateAtSignal: string) =>
      followRedis(job, copy.client, {
        ...serverAt(primary.url),
        isReadOnly: true,
        mayEmpty: async () => false,
        caughtUp: async () => {
          settings["bf-error-rate"] = rateAtSignal;
          job.stop.abort(new Error("interrupted", { cause: signal }));
        },
      });
    await expect(follow(testJob(), "SIGTERM", between)).rejects.toThrow("interrupted");
    const job = testJob();
    expect(
      await follow(job, "SIGINT", last).then(
        () => "complete",
        ({ code }) => code,
      ),
    ).toBe(mayDiffer ? "INCOMPLETE" : "complete");
    expect(job.warnings).toEqual([
      "continuing the import",
      ...(mayDiffer ? [expect.stringMatching(/bf-\* settings .* may lack items/)] : []),
    ]);
  },
);

test.each(["continues", "detaches"])("a run that %s the import recalls earlier warnings", async (action) => {
  await using copy = await startNode({ shards: 2, groups: 2 });
  using primary = scriptedPrimary(readFileSync(await exported(copy.client, "empty.rdb")), [
    ["JSON.SET", "a", "$", "[5,6,7]"],
    ["JSON.DEL", "a", "$[1,1]"],
  ]);
  const follow = (job: ReturnType<typeof testJob>, signal: string) =>
    followRedis(job, copy.client, {
      ...serverAt(primary.url),
      isReadOnly: true,
      mayEmpty: async () => false,
      caughtUp: async () => job.stop.abort(new Error("interrupted", { cause: signal })),
    });
  for (let run = 0; run < 2; run++) await expect(follow(testJob(), "SIGTERM")).rejects.toThrow("interrupted");
  const job = testJob();
  if (action === "detaches") await detach(job, copy.client);
  else await expect(follow(job, "SIGINT")).rejects.toThrow("--accept altered");
  expect(job.warnings).toContainEqual(expect.stringContaining("an earlier run has warned"));
});
