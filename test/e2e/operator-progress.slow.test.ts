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
