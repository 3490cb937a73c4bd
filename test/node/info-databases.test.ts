/** INFO promptly lists every database that has keys, whatever the node's own replicas hold. */
import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../protocol/ids.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

/** Longer than a test may take, so that a wait for the request timeout fails the test. */
const timings = { tickMs: 5, requestTimeoutMs: 600_000 };

async function listed({ port }: MemoryNode, ...sections: string[]): Promise<string[]> {
  using client = await RespClient.connect(port);
  return Array.from(
    (await client.call("INFO", ...sections)).matchAll(/^(db\d+):keys=[1-9]/gm),
    ([, name]) => name!,
  );
}

test.each([[[]], [["keyspace"]]])(
  "INFO %j lists the databases that a follower has not applied",
  async (sections) => {
    const nodes = await startMemoryNodes(3, { shards: 1, timings });
    try {
      const leaders = await eventually("both groups have leaders", () => {
        const { host } = nodes[0]!.node.components!;
        const found = [host.systemReplica.leader, host.replicaOf(shardId(0))!.leader];
        return found.includes(undefined) ? undefined : found;
      });
      const follower = nodes.find((_, at) => !leaders.includes(nodeId(`n${at + 1}`)))!;
      using writer = await RespClient.connect(nodes.find((each) => each !== follower)!.port);
      await writer.pipeline([
        ["SELECT", "5"],
        ["SET", "old", "1"],
        ["SELECT", "6"],
        ["SET", "old", "1"],
      ]);
      await eventually(
        "the follower counts them",
        async () => (await listed(follower, ...sections)).join() === "db5,db6",
      );
      spyOn(follower.node.components!.host.replicaOf(shardId(0))!, "applyCommitted").mockImplementation(
        () => {},
      );
      await writer.pipeline([
        ["SELECT", "7"],
        ["SET", "new", "1"],
        ["SELECT", "0"],
        ["SET", "new", "1"],
        ["SELECT", "8"],
      ]);
      expect(await listed(follower, ...sections)).toEqual(["db0", "db5", "db6", "db7"]);
    } finally {
      for (const { node } of nodes) await node.stop();
    }
  },
);

test("a node without a majority lists every database that may have keys", async () => {
  const [node, ...others] = await startMemoryNodes(3, { shards: 1, timings });
  try {
    await eventually("the cluster is known to be empty", async () => (await listed(node!)).length === 0);
    for (const other of others) await other.node.stop();
    expect(await listed(node!, "keyspace")).toHaveLength(16);
  } finally {
    await node!.node.stop();
  }
});

test("a node on a full disk lists exactly the databases with keys", async () => {
  const [node] = await startMemoryNodes(1, { shards: 1, timings });
  const { fs, log } = node!;
  using writer = await RespClient.connect(node!.port);
  await writer.pipeline([
    ["SELECT", "4"],
    ["SELECT", "5"],
    ["SET", "key", "1"],
  ]);
  fs.capacityBytes = fs.usedBytes;
  const waiting = writer.call("SET", "filler", "x".repeat(1024 * 1024));
  try {
    await eventually("a full disk", () => log.lines.join().includes("is full"));
    expect(await listed(node!, "keyspace")).toEqual(["db5"]);
  } finally {
    fs.capacityBytes = Number.POSITIVE_INFINITY;
    await waiting;
    await node!.node.stop();
  }
});

test("INFO in a transaction or script lists a database that no earlier INFO has seen", async () => {
  const [{ node, port }] = (await startMemoryNodes(1, { timings })) as [MemoryNode];
  try {
    using client = await RespClient.connect(port);
    await client.call("SELECT", "5");
    await client.call("MSET", "a", "1", "b", "2");
    const script = () => client.call("EVAL", "return redis.call('INFO', 'keyspace')", "0");
    expect((await client.pipeline([["MULTI"], ["INFO"], ["EXEC"]]))[2]).toContain("db5:keys=");
    await eventually("the count follows", async () => (await script()).includes("db5:keys=2,"));
  } finally {
    await node.stop();
  }
});
