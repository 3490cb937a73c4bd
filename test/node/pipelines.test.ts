/**
 * Redis pipelines on three real nodes with one shard: what they add to the log, and what a failover does to
 * them.
 */
import { afterAll, afterEach, beforeAll, describe, expect, mock, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../protocol/ids.ts";
import type { ShardStatus } from "../../protocol/messages.ts";
import { ForwardTable } from "../../src/peers/forward-table.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { turnClock } from "../support/server/turn-clock.ts";

const SCRIPT = "local rcall = redis.call return rcall('incr', KEYS[1])";
const bulk = (value: string | number): string => `$${String(value).length}\r\n${value}`;
const repeat = <Item>(count: number, items: (n: number) => Item[]): Item[] =>
  Array.from({ length: count }, (_, i) => items(i + 1)).flat() as Item[];

let nodes: MemoryNode[];
beforeAll(async () => {
  nodes = await startMemoryNodes(3, { clock: turnClock() });
  await transferTo(0);
});
afterEach(() => mock.restore());
afterAll(() => Promise.all(nodes.map(({ node }) => node.stop())));

async function statusOf(index: number): Promise<ShardStatus> {
  const { status } = await nodes[index]!.handler.send({ kind: "status", scope: "node" }, "nodeStatus");
  return status.shards.find(({ shard }) => shard === 0)!;
}

async function transferTo(index: number): Promise<void> {
  const request = {
    kind: "transferLeader",
    to: nodeId(`n${index + 1}`),
    shard: shardId(0),
    forwarded: false,
  } as const;
  await eventually("the leader has changed", async () => {
    await nodes[index]!.handler.send(request, "boolean");
    return (await statusOf(index)).role === "leader";
  });
}

describe.each([
  ["the leader", 0],
  ["a follower", 1],
])("through %s", (_role, index) => {
  test.each<[string, string[][], (n: number) => string[], number]>([
    [
      "pairs of INCR and GET",
      [
        ["INCR", "n"],
        ["GET", "n"],
      ],
      (n) => [`:${n}`, bulk(n)],
      3,
    ],
    ["scripts", [["EVAL", SCRIPT, "1", "n"]], (n) => [`:${n}`], 3],
    [
      "MULTI blocks",
      [["MULTI"], ["INCR", "n"], ["EXEC"], ["GET", "n"]],
      (n) => ["+OK", "+QUEUED", `*1\r\n:${n}`, bulk(n)],
      3,
    ],
    [
      "reads",
      [
        ["GET", "n"],
        ["EVAL_RO", "return 1", "0"],
      ],
      () => ["$-1", ":1"],
      0,
    ],
  ])("100 pipelined %s take few log entries", async (_what, commands, replies, entriesMax) => {
    using client = await RespClient.connect(nodes[index]!.port);
    await client.call("DEL", "n");
    const before = await statusOf(0);
    expect(await client.pipeline(repeat(100, () => commands))).toEqual(repeat(100, replies));
    expect((await statusOf(0)).lastIndex - before.lastIndex).toBeLessThanOrEqual(entriesMax);
  });
});

test("a write whose response is lost happens once, and gets its original reply", async () => {
  using client = await RespClient.connect(nodes[2]!.port);
  const long = "x".repeat(20_000);
  await client.call("MSET", "n", "0", "long", long);
  const cases: [commands: string[], replies: string[]][] = [
    [["GETSET n 1"], [bulk(0)]],
    [
      ["MULTI", "INCR n", "GET long", "EXEC"],
      ["+OK", "+QUEUED", "+QUEUED", `*2\r\n:2\r\n${bulk(long)}`],
    ],
    [
      ["INCR n", "GET n", "INCR n"],
      [":3", bulk(3), ":4"],
    ],
    [["INCR long"], ["-ERR value is not an integer or out of range"]],
    [["GETDEL long"], [bulk(long)]],
  ];
  for (const [commands, replies] of cases) {
    const answer = spyOn(ForwardTable.prototype, "answer").mockImplementationOnce(function (
      this: ForwardTable,
    ) {
      this.failAll("the connection broke");
    });
    expect(await client.pipeline(commands.map((command) => command.split(" ")))).toEqual(replies);
    expect(answer.mock.calls.length).toBeGreaterThan(1);
    answer.mockRestore();
  }
});

test("during leadership transfers, pipelines on all nodes keep their order and get no error", async () => {
  let isTransferring = true;
  const write = async ({ port }: MemoryNode, length: number): Promise<void> => {
    using client = await RespClient.connect(port);
    const key = `${port}:${length}`;
    await client.call("SET", key, "0");
    for (let done = 0; isTransferring; done += length) {
      const replies = await client.pipeline(repeat(length, (n) => [["GETSET", key, String(done + n)]]));
      expect(replies).toEqual(repeat(length, (n) => [bulk(done + n - 1)]));
    }
  };
  const transfer = async (): Promise<void> => {
    for (let move = 1; move <= 9; move++) await transferTo(move % 3);
    isTransferring = false;
  };
  await Promise.all([transfer(), ...nodes.flatMap((node) => [write(node, 1), write(node, 20)])]);
});
