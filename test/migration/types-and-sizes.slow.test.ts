/**
 * Every type, at each size that takes another path, goes from the oldest and the newest supported servers
 * into a cluster, and back. A second server of the target's version gets the same commands, and the digests
 * of the two must agree. No test has a server with the modules for documents and filters.
 */
import { afterEach, describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { cli } from "../support/cli.ts";
import { ExportProcess, FollowProcess, MANAGED_OPTIONS } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import { KVROCKS, startKvrocks } from "../support/server/kvrocks.ts";
import {
  DEADLINE_MS,
  furtherPeers,
  LIBRARY,
  type Peer,
  type PeerProgram,
  programAt,
  run,
  startPeer,
} from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2 });
afterEach(async () => {
  await cli(cluster().addresses(), "import", "redis://127.0.0.1:1", "--detach");
  await empty(cluster());
});

/** By the path that a key of this size takes: the number of its elements, and their bytes. */
const SIZES = {
  "packed encoding": [5, 8],
  "payload passed on": [520, 70],
  "payload decoded": [200, 500],
  "read alone": [200, 1500],
  "written in pieces": [2100, 520],
  "read in pages": [600, 7500],
} as const;

/** The commands that create a key of these elements. */
const TYPES: Readonly<Record<string, (key: string, elements: Buffer[]) => Word[][]>> = {
  string: (key, elements) => [["SET", key, Buffer.concat(elements)]],
  list: (key, elements) => [["RPUSH", key, ...elements]],
  set: (key, elements) => [["SADD", key, ...elements]],
  hash: (key, elements) => [["HSET", key, ...elements.flatMap((value, i) => [`${i}`, value])]],
  zset: (key, elements) => [["ZADD", key, ...elements.flatMap((member, i) => [`${i / 8}`, member])]],
  stream: (key, elements) => [
    ...elements.map((value, i) => ["XADD", key, `${i + 1}-1`, "f", value]),
    ...groupOf(key, elements.length - 1),
    ["XDEL", key, "2-1"],
  ],
};

interface Row {
  readonly name: string;
  /** `undefined`: Kvrocks. */
  readonly source?: PeerProgram | undefined;
  readonly target: PeerProgram | undefined;
  readonly isInstalled: boolean;
}

const oldValkey = Bun.which("valkey-server");
const programs = [...furtherPeers(), ...(oldValkey === null ? [] : [programAt(oldValkey)])];
const named = (wanted: string): PeerProgram | undefined => programs.find(({ name }) => name === wanted);

/** The way back needs Redis 7.0 or later. */
const ROWS: readonly Row[] = [
  ["Redis 6.2", "Redis 7.0"],
  ["Redis 7.0", "Redis 7.0"],
  ["Redis 8.8", "Redis 8.8"],
  ["Valkey 9.0", "Valkey 9.0"],
  ["Valkey 9.1", "Valkey 9.1"],
  ["Kvrocks", "Redis 8.8"],
].map(([from, to]) => ({
  name: `from ${from}, and to ${to}`,
  source: named(from!),
  target: named(to!),
  isInstalled:
    named(to!) !== undefined && (from === "Kvrocks" ? KVROCKS !== null : named(from!) !== undefined),
}));

function groupOf(key: string, pending: number): Word[][] {
  return [
    ["XGROUP", "CREATE", key, "workers", "0"],
    ["XGROUP", "CREATECONSUMER", key, "workers", "idle"],
    ["XREADGROUP", "GROUP", "workers", "first", "COUNT", `${pending}`, "STREAMS", key, ">"],
  ];
}

/** Bytes that do not compress. */
function noise(seed: number, length: number): Buffer {
  return createHash("shake128", { outputLength: length }).update(`${seed}`).digest();
}

function commandsFor(source: PeerProgram | undefined): Word[][] {
  const commands: Word[][] = [["SET", "", "the empty key"]];
  for (const [size, [count, bytes]] of Object.entries(SIZES)) {
    const elements = Array.from({ length: count }, (_, i) => noise(i, bytes));
    for (const [type, create] of Object.entries(TYPES)) {
      const key = `${type} ${size}`;
      commands.push(...create(key, elements));
      if (count === 200 || count === 600) commands.push(["PEXPIREAT", key, `${DEADLINE_MS}`]);
      if (type === "hash" && (source?.version ?? 0) >= 7.4)
        commands.push(...create(`expiring ${key}`, elements), [
          "HPEXPIREAT",
          `expiring ${key}`,
          `${DEADLINE_MS}`,
          "FIELDS",
          "1",
          "3",
        ]);
    }
  }
  return [
    ...commands,
    ["XGROUP", "CREATE", "stream without entries", "workers", "0", "MKSTREAM"],
    // RESTORE of an entry of this length can crash Redis.
    ["XADD", "stream with a disputed length", "1-1", "f", "x".repeat(16_378)],
    ...(source?.version === 6.2 ? [] : [["FUNCTION", "LOAD", LIBRARY]]),
  ];
}

async function fill({ client }: Pick<Peer, "client">, commands: readonly Word[][]): Promise<void> {
  for (let from = 0; from < commands.length; from += 2000)
    await run(client, commands.slice(from, from + 2000));
}

/** The digest of each key, and what it omits of streams and functions. */
async function describeData({ client }: Peer): Promise<Record<string, string[]>> {
  const data: Record<string, string[]> = { functions: await run(client, [["FUNCTION", "LIST", "WITHCODE"]]) };
  const names = (await client.call("KEYS", "*")).split("\r\n").filter((_, at) => at > 0 && at % 2 === 0);
  for (const key of names) {
    const replies = await run(client, [["DEBUG", "DIGEST-VALUE", key]]);
    data[key] = replies;
    if (!key.startsWith("stream") || key.includes("disputed")) continue;
    const [groups, pending] = await run(client, [
      ["XINFO", "GROUPS", key],
      ["XPENDING", key, "workers"],
    ]);
    // Redis 6.2 and Kvrocks do not count the entries that a group has read.
    replies.push(groups!.replace(/entries-read.*/s, ""), pending!);
  }
  return data;
}

async function succeeds(...args: string[]): Promise<string> {
  const { code, output, errors } = await cli(cluster().addresses(), ...args);
  expect(code, output + errors).toBe(0);
  return output;
}

for (const { name, source, target, isInstalled } of ROWS) {
  describe.skipIf(!isInstalled)(name, () => {
    const start = () => (source === undefined ? startKvrocks() : startPeer(source, ...MANAGED_OPTIONS));

    test("an import and an export keep every key", async () => {
      const commands = commandsFor(source);
      await using server = await start();
      await using expected = await startPeer(target!);
      await using back = await startPeer(target!);
      await Promise.all([fill(server, commands), fill(expected, commands)]);
      await succeeds("import", server.url);
      expect(await succeeds("compare", server.url)).toContain("no differences");
      await using exporting = new ExportProcess(cluster(), back.url);
      await exporting.complete();
      expect(await describeData(back)).toEqual(await describeData(expected));
    });

    // Kvrocks has no notifications.
    if (source === undefined) return;
    test("a mirror keeps every key", async () => {
      await using server = await start();
      await fill(server, commandsFor(source));
      await using following = new FollowProcess(cluster(), server.url);
      await following.complete();
      expect(await succeeds("compare", server.url)).toContain("no differences");
    });

    if (source !== target) return;
    test("mirrors keep a stream with more pending entries than one RESTORE takes", async () => {
      await using server = await startPeer(source, ...MANAGED_OPTIONS);
      await using back = await startPeer(source);
      await run(server.client, [
        ["EVAL", "for i = 1, 50010 do redis.call('XADD', 'stream', i, 'f', i) end", "0"],
        ["XGROUP", "CREATE", "stream", "workers", "0"],
        ["EVAL", "redis.call('XREADGROUP', 'GROUP', 'workers', 'c', 'STREAMS', 'stream', '>')", "0"],
        ["XTRIM", "stream", "MAXLEN", "50000"],
      ]);
      await using following = new FollowProcess(cluster(), server.url);
      await following.complete();
      await using exporting = new ExportProcess(cluster(), back.url);
      await exporting.complete();
      expect(await describeData(back)).toEqual(await describeData(server));
    });
  });
}

test.skipIf(KVROCKS === null)(
  "an import from Kvrocks reads documents, and names what it cannot read",
  async () => {
    await using kvrocks = await startKvrocks();
    await run(kvrocks.client, [
      ["JSON.SET", "document", "$", '{"a":[1.5,"é"]}'],
      ["SETBIT", "bitmap", "9", "1"],
      ["PFADD", "visitors", "a"],
      ["BF.ADD", "filter", "a"],
      ["FT.CREATE", "books", "ON", "HASH", "PREFIX", "1", "book:", "SCHEMA", "year", "NUMERIC"],
    ]);
    const { code, errors } = await cli(cluster().addresses(), "import", kvrocks.url);
    expect([code, errors.match(/^.*skipped.*/gm)?.sort()]).toEqual([
      1,
      [
        expect.stringContaining('key "filter": cannot read a key of the type MBbloom--'),
        expect.stringContaining('key "visitors": cannot read a key of the type hyperloglog'),
        expect.stringContaining('the search index "books": FT.INFO does not describe its fields'),
      ],
    ]);
    using client = await RespClient.connect(cluster().nodes[0]!.port);
    expect(await client.call("JSON.GET", "document", "$.a[0]")).toEndWith("[1.5]");
    expect(await client.call("GETBIT", "bitmap", "9")).toBe(":1");
    // Kvrocks accepts SELECT, but has only one database.
    await run(client, [
      ["SELECT", "3"],
      ["SETBIT", "bitmap", "9", "1"],
    ]);
    const compared = await cli(
      cluster().addresses(),
      "compare",
      kvrocks.url,
      "--exclude-type",
      "bloom,hyperloglog",
    );
    expect(compared.output).toMatch(
      /^the key "bitmap" in database 3 exists only in the cluster\n.*: 1 difference\n$/,
    );
  },
);
