/** After CLIENT NO-TOUCH ON, only TOUCH counts as a use for eviction, whichever way a command takes. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { RecentReads } from "../../src/replica/limits/recent-reads.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const [A, B] = keyPerShard(2) as [string, string];
const HASH = `{${A}}hash`;
const ON = ["CLIENT", "NO-TOUCH", "ON"];
const GET_BOTH = "return {redis.call('get', ARGV[1]), redis.call('get', ARGV[2])}";
const multi = (...commands: string[][]) => [["MULTI"], ...commands, ["EXEC"]];

let nodes: MemoryNode[] = [];
const clients: RespClient[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

async function open({ port }: MemoryNode): Promise<RespClient> {
  clients.push(await RespClient.connect(port));
  return clients.at(-1)!;
}

/** Starts a cluster whose database 0 evicts at 1 MiB, and holds a key in each of two groups. */
async function start(count: number, options: MemoryNodeOptions = {}): Promise<RespClient> {
  const timings = { tickMs: 5, requestTimeoutMs: 60_000 };
  nodes = await startMemoryNodes(count, { shards: 2, groups: 2, timings, ...options });
  const limit = { id: undefined, bytes: 1 << 20, whenFull: "evict", forwarded: false } as const;
  await nodes[0]!.handler.send({ kind: "limitKeyspace", ...limit }, "boolean");
  const knows = ({ node }: MemoryNode) => node.components!.keyspaces.limits.size > 0;
  await eventually("all nodes know the limit", () => nodes.every(knows));
  const client = await open(nodes[0]!);
  await client.pipeline([
    ["MSET", A, "1", B, "2"],
    ["HSET", HASH, "f", "v"],
  ]);
  return client;
}

/** Returns the keys whose use any node records during the commands. */
async function usedBy(client: RespClient, commands: readonly string[][]): Promise<string[]> {
  const used = new Set<string>();
  using _ = spyOn(RecentReads.prototype, "record").mockImplementation((_shard, _keyspace, key) => {
    used.add(fromUtf8(key));
  });
  expect((await client.pipeline(commands)).filter((reply) => reply.startsWith("-"))).toEqual([]);
  return [...used].sort();
}

/** Commands, the keys that they use, and those of them that count after NO-TOUCH. */
const CASES: readonly [commands: string[][], used: string[], touched?: string[]][] = [
  [[["GET", A]], [A]],
  [[["SET", A, "3", "NX", "GET"]], [A]],
  [[["HGETALL", HASH]], [HASH]],
  [[["DUMP", A]], [A]],
  [[["COPY", A, "copy", "REPLACE"]], [A]],
  [[["MGET", A, B]], [A, B]],
  [
    [["READONLY"], ["MGET", A, B], ["READWRITE"]],
    [A, B],
  ],
  [
    [
      ["HDEL", HASH, "none"],
      ["HGET", HASH, "f"],
      ["STRLEN", B],
    ],
    [HASH, B],
  ],
  [multi(["GET", A], ["HLEN", HASH]), [A, HASH]],
  [multi(["GET", A], ["GET", B]), [A, B]],
  [[["EVAL", "return redis.call('get', KEYS[1])", "1", A]], [A]],
  [[["EVAL", GET_BOTH, "0", A, B]], [A, B]],
  [[["TOUCH", A]], [A], [A]],
  [[["TOUCH", A, B]], [A, B], [A, B]],
  [multi(["GET", A], ["TOUCH", HASH]), [A, HASH], [HASH]],
  [multi(["GET", A], ["TOUCH", B]), [A, B], [B]],
  [[["EVAL", "redis.call('get', ARGV[1]) return redis.call('touch', ARGV[2])", "0", A, B]], [A, B], [B]],
];

test.each([1, 3])("on %d nodes, only TOUCH counts as a use", async (count) => {
  await start(count);
  for (const node of nodes) {
    const [plain, quiet] = [await open(node), await open(node)];
    await quiet.call(...ON);
    for (const [commands, used, touched = []] of CASES) {
      expect({ commands, used: await usedBy(quiet, commands) }).toEqual({
        commands,
        used: touched.toSorted(),
      });
      // A stale read finds nothing on a replica that lags behind.
      await eventually(`${commands} uses its keys`, async () =>
        Bun.deepEquals(await usedBy(plain, commands), used.toSorted()),
      );
    }
  }
});

test("steps across groups of both kinds of connections may arrive together", async () => {
  const quiet = await start(1);
  await quiet.call(...ON);
  const plain = await open(nodes[0]!);
  const { handler } = nodes[0]!;
  const held: NonNullable<typeof handler.held> = [];
  handler.held = held;
  const read = quiet.pipeline(multi(["GET", A], ["GET", B]));
  const used = usedBy(plain, multi(["HLEN", HASH], ["GET", B]));
  await eventually("both steps have arrived", () => held.length === 2);
  handler.held = undefined;
  // The unmarked step goes first.
  held.sort((a, b) => Number(a.request.isNoTouch === true) - Number(b.request.isNoTouch === true));
  for (const request of held) handler.release(request);
  expect(await used).toEqual([HASH, B].sort());
  await read;
});

test("the mode changes at its place in a pipeline, shows in CLIENT INFO, and ends with RESET", async () => {
  const client = await start(1);
  const before = [
    ["HDEL", HASH, "none"],
    ["HLEN", HASH],
  ];
  expect(await usedBy(client, [["SET", `{${A}}x`, "v"], ...before, ON, ["GET", A]])).toEqual([HASH]);
  expect(await client.call("CLIENT", "INFO")).toContain(" flags=T ");
  expect(await usedBy(client, [...before, ["CLIENT", "NO-TOUCH", "OFF"], ["GET", B]])).toEqual([B]);
  expect(await usedBy(client, [ON, ["GET", A], ["RESET"], ["GET", B]])).toEqual([B]);
  expect(await client.call("CLIENT", "INFO")).toContain(" flags=N ");
  expect(await usedBy(client, [...multi(ON), ["GET", A]])).toEqual([]);
});

test("keys that are read only with NO-TOUCH are evicted first", async () => {
  const plain = await start(1, { groups: 1 });
  const quiet = await open(nodes[0]!);
  await quiet.call(...ON);
  const keysOf = (suffix: string) => Array.from({ length: 100 }, (_, i) => `key:${i}:${suffix}`);
  const sets = (suffix: string) => keysOf(suffix).map((key) => ["SET", key, "v".repeat(1000)]);
  await plain.pipeline([...sets("plain"), ...sets("quiet")]);
  for (let round = 0; round < 30; round++) {
    await plain.pipeline([...sets(String(round)), ["MGET", ...keysOf("plain")]]);
    await quiet.call("MGET", ...keysOf("quiet"));
  }
  const left = async (suffix: string) => Number((await plain.call("EXISTS", ...keysOf(suffix))).slice(1));
  expect(await left("plain")).toBeGreaterThan(80);
  expect(await left("quiet")).toBeLessThan(20);
});
