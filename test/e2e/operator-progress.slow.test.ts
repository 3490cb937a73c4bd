/** What an operator sees while a node recovers its data. */
import { expect, test } from "bun:test";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";

async function load(client: RespClient, count: number, valueBytes: number): Promise<void> {
  for (let first = 0; first < count; first += 100)
    await client.pipeline(
      Array.from({ length: 100 }, (_, i) => ["SET", `key${(first + i) % 1000}`, "v".repeat(valueBytes)]),
    );
}

test.each([1, 3])("the first INFO keyspace after a crash of %d nodes has the last writes", async (count) => {
  await withCluster({ nodes: count, shards: "default" }, async ({ nodes }) => {
    const node = nodes.at(-1);
    using writer = await RespClient.connect(node!.port);
    await load(writer, 50_000, 200);
    await writer.call("SELECT", "7");
    await writer.call("SET", "last", "1");
    await Promise.all(nodes.map((each) => each.kill()));
    await Promise.all(nodes.map((each) => each.start()));
    using client = await RespClient.connect(node!.port);
    await eventually("the node answers", async () => (await client.call("PING")).includes("PONG"));
    expect(await client.call("INFO", "keyspace")).toMatch(/db0:keys=\d+,.*db7:keys=1,/s);
  });
});

test("INFO keyspace waits for the replay again if an earlier wait has timed out", async () => {
  const spec = { nodes: 3, shards: "default", flags: ["--request-timeout-ms", "8000"] } as const;
  await withCluster(spec, async ({ nodes }) => {
    const [node, ...others] = nodes;
    using writer = await RespClient.connect(node!.port);
    await load(writer, 50_000, 200);
    await writer.call("SELECT", "7");
    await writer.call("SET", "last", "1");
    await Promise.all(nodes.map((each) => each.kill()));
    await node!.start();
    using client = await RespClient.connect(node!.port);
    await eventually("the node answers", async () => (await client.call("PING")).includes("PONG"));
    expect(await client.call("INFO", "keyspace")).toContain("# Keyspace");
    await Promise.all(others.map((each) => each.start()));
    expect(await client.call("INFO", "keyspace")).toMatch(/db0:keys=\d+,.*db7:keys=1,/s);
  });
});

/** Longer than a test may take, so that a needless wait for the replay fails the test. */
const ENDLESS_WAIT = ["--request-timeout-ms", "600000"];

test("INFO keyspace does not wait on a node that had caught up before it lost its majority", async () => {
  await withCluster({ nodes: 3, shards: "default", flags: ENDLESS_WAIT }, async (cluster) => {
    const [node, ...others] = cluster.nodes;
    const admin = await cluster.connect();
    const isReady = async (): Promise<boolean> =>
      (await admin.status({ scope: "node", address: node!.address })).readiness!.isReady;
    using client = await RespClient.connect(node!.port);
    await client.call("SET", "key", "1");
    await client.call("GET", "key");
    await eventually("the node is ready", isReady);
    await Promise.all(others.map((each) => each.kill()));
    await eventually("the node misses its majority", async () => !(await isReady()));
    expect(await client.call("INFO", "keyspace")).toContain("# Keyspace");
  });
});

test("a stop ends the wait of INFO keyspace for the replay", async () => {
  await withCluster({ nodes: 3, shards: "default", flags: ENDLESS_WAIT }, async ({ nodes }) => {
    const [node] = nodes;
    await Promise.all(nodes.map((each) => each.kill()));
    await node!.start();
    using client = await RespClient.connect(node!.port);
    await eventually("the node answers", async () => (await client.call("PING")).includes("PONG"));
    // The reply to PING shows that the node has read both commands.
    client.raw.write(Buffer.from("PING\r\nINFO keyspace\r\n"));
    expect(await client.next()).toBe("+PONG");
    const [reply] = await Promise.all([client.next(), node!.kill("SIGTERM")]);
    expect(reply).toContain("# Keyspace");
  });
});

test("status shows how much of a snapshot the leader has sent", async () => {
  const spec = { nodes: 3, shards: "default", flags: ["--move-mib-per-second", "1"] } as const;
  await withCluster(spec, async (cluster) => {
    const at = cluster.addresses();
    using writer = await RespClient.connect(cluster.nodes[0]!.port);
    await load(writer, 1000, 5000);
    expect((await cli(at, "rebuild", "n2", "--yes")).code).toBe(0);
    const sentShards = async (): Promise<number | undefined> => {
      const { output } = await cli(at, "status");
      const line = /^copying shards 0-63 from n[13] to n2: [\d.]+ [KM]iB sent, (\d+) of 64 shards$/m.exec(
        output,
      );
      return line === null ? undefined : Number(line[1]);
    };
    const { first } = await eventually("the copy has begun", async () => {
      const first = await sentShards();
      return first !== undefined && { first };
    });
    await eventually("the copy advances", async () => (await sentShards())! > first);
    await eventually("the copy has ended", async () => (await sentShards()) === undefined);
  });
});
