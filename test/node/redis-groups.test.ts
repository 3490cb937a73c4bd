import { afterEach, expect, test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard, split } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SHARDS = 4;
const KEYS = keyPerShard(SHARDS);
const [A, , C, D] = KEYS as [string, string, string, string];
const list = (...items: string[]) =>
  [`*${items.length}`, ...items.map((item) => `$${item.length}\r\n${item}`)].join("\r\n");

let nodes: MemoryNode[] = [];
afterEach(() => Promise.all(nodes.map(({ node }) => node.stop())));

/** Starts a cluster with one group. `entry` is a follower, if there is one. */
async function start(count: number): Promise<{ leader: MemoryNode; entry: MemoryNode }> {
  nodes = await startMemoryNodes(count, { shards: SHARDS, groups: 1 });
  const { leader } = (await nodes[0]!.handler.ownTopology()).shards[0]!;
  const at = Math.max(
    0,
    nodes.findIndex((_, i) => `n${i + 1}` === leader),
  );
  return { leader: nodes[at]!, entry: nodes[(at + 1) % count]! };
}

/** Collects the kinds of the write requests that the node's connections send from now on. */
function recordWrites({ handler }: MemoryNode): string[] {
  const kinds: string[] = [];
  const release = handler.release.bind(handler);
  handler.release = (held) => {
    if ("stamp" in held.request) kinds.push(held.request.kind);
    release(held);
  };
  return kinds;
}

test("FLUSHDB, DEL and pipelines use one request for all shards of a group", async () => {
  const { entry } = await start(1);
  const kinds = recordWrites(entry);
  using client = await RespClient.connect(entry.port);
  await client.call("FLUSHDB");
  await client.call("DEL", ...KEYS);
  expect(kinds.splice(0)).toEqual(["call", "call"]);
  await client.pipeline(KEYS.map((key) => ["SET", key, "1"]));
  // A slow leader may end the pipeline early, but separate commands would be sent as puts.
  expect(kinds[0]).toBe("call");
});

async function connectWithoutKnowingOfSplit(): Promise<RespClient> {
  nodes = await startMemoryNodes(1, { shards: SHARDS, groups: 1 });
  const node = nodes[0]!;
  node.handler.topology = await node.handler.ownTopology();
  await split(node, 2);
  return await RespClient.connect(node.port);
}

test("a node that has not heard of a split sends the steps that span it to the coordinator", async () => {
  using client = await connectWithoutKnowingOfSplit();
  const steps: [command: string[], reply: string][] = [
    [["MSET", A, "1", D, "1"], "+OK"],
    [["INCR", D], ":2"],
    [["MGET", A, D], list("1", "2")],
    [["WATCH", A, D], "+OK"],
    [["MULTI"], "+OK"],
    [["INCR", A], "+QUEUED"],
    [["INCR", D], "+QUEUED"],
    [["EXEC"], "*2\r\n:2\r\n:3"],
    [["EVAL", "return redis.call('incr', KEYS[2])", "2", A, D], ":4"],
    [["RENAME", A, C], "+OK"],
    [["RPUSH", A, "x"], ":1"],
    [["BLMOVE", A, `{${D}}to`, "LEFT", "LEFT", "0"], "$1\r\nx"],
    [["DEL", D, C, A], ":2"],
    [["FLUSHDB"], "+OK"],
    [["EXISTS", ...KEYS, `{${D}}to`], ":0"],
  ];
  expect(await client.pipeline(steps.map(([command]) => command))).toEqual(steps.map(([, reply]) => reply));
  for (const [command, reply] of steps) expect(await client.call(...command)).toEqual(reply);
});

test("commands that are queued during a split are sent in batches for the new groups", async () => {
  const { entry } = await start(1);
  const { handler } = entry;
  using client = await RespClient.connect(entry.port);
  const increments = Array.from({ length: 200 }, (_, i) => ["INCR", i % 2 === 0 ? A : D]);
  const counts = increments.map((_, i) => `:${1 + (i >> 1)}`);
  handler.held = [];
  const { held } = handler;
  const replies = client.pipeline([...increments, ["DEL", A, D], ...increments]);
  await eventually("the first batch", () => held.length > 0);
  handler.held = undefined;
  await split(entry, 2);
  await eventually(
    "the node knows the split",
    async () => (await handler.ownTopology()).groups?.length === 2,
  );
  const writes = recordWrites(entry);
  handler.release(held[0]!);
  expect(await replies).toEqual([...counts, ":2", ...counts]);
  expect(writes.length).toBeLessThan(100);
});

test("through a follower: notifications and counts cover all shards, also in a stale script", async () => {
  const { entry } = await start(3);
  using client = await RespClient.connect(entry.port);
  using subscriber = await RespClient.connect(entry.port);
  await subscriber.call("SUBSCRIBE", "__keyevent@0__:set");
  await client.call("MSET", ...KEYS.flatMap((key) => [key, "1"]));
  for (const key of KEYS) expect(await subscriber.next()).toEndWith(key);
  await client.call("READONLY");
  expect(await client.call("EVAL_RO", "return redis.call('dbsize')", "0")).toBe(":4");
});

test("pipelines through a follower keep their order across splits and a change of leader", async () => {
  const { leader, entry } = await start(3);
  let isDone = false;
  const writers = ["a", "b"].map(async (prefix) => {
    using client = await RespClient.connect(entry.port);
    const keys = keyPerShard(SHARDS, prefix);
    for (let n = 0; !isDone; n += 10) {
      const replies = await client.pipeline([
        ["MSET", ...keys.flatMap((key) => [key, String(n)])],
        ...keys.map((key) => ["INCR", key]),
        ...keys.map((key) => ["EVAL", "return redis.call('incr', KEYS[1])", "1", key]),
        ["MGET", ...keys],
        ["DEL", ...keys],
      ]);
      const all = (text: string) => keys.map(() => text);
      expect(replies).toEqual([
        "+OK",
        ...all(`:${n + 1}`),
        ...all(`:${n + 2}`),
        list(...all(`${n + 2}`)),
        ":4",
      ]);
    }
  });
  try {
    await split(entry, 2);
    await split(entry, 3);
    nodes = nodes.filter((node) => node !== leader);
    await leader.node.stop();
  } finally {
    isDone = true;
    await Promise.all(writers);
  }
});

test("a group admits as many waiting reads as its shards would separately", async () => {
  const waiting = { requestsMax: 8, forwardedBytesMax: 1024 * 1024 };
  nodes = await startMemoryNodes(2, { shards: SHARDS, groups: 1, waiting });
  const reads = Array.from({ length: SHARDS * waiting.requestsMax }, (_, n) =>
    nodes[0]!.handler.send(
      { kind: "exists", key: utf8(KEYS[n % SHARDS]!), consistency: "linearizable" },
      "boolean",
    ),
  );
  for (const response of await Promise.all(reads)) expect(response.value).toBe(false);
});
