/** What happens to the commands of a client that leaves while its node waits for a leader. */
import { expect, test } from "bun:test";
import { NO_SESSION } from "../../protocol/messages.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { BinaryClient } from "../support/server/binary-client.ts";
import { RawClient } from "../support/server/raw-client.ts";
import { RespClient } from "../support/server/resp-client.ts";

test("the unsent commands of a client that has left are withdrawn", async () => {
  const flags = ["--request-timeout-ms", "60000", "--preset", "cluster"];
  await withCluster({ shards: 1, http: true, flags }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    const [entry, other] = cluster.others(leader);
    const connect = () => RespClient.connect(entry!.port);
    using admin = await connect();
    const list = () => admin.call("CLIENT", "LIST");
    const [closing, breaking, staying] = [await connect(), await connect(), await connect()];
    for (const client of [closing, breaking]) client.raw.write("BLPOP q 0\r\n");
    await eventually("both block", async () => (await list()).match(/flags=b/g)?.length === 2);

    await Promise.all([leader.kill(), other!.kill()]);
    await eventually("the node knows no leader", async () =>
      (await admin.call("CLUSTER", "INFO")).includes("cluster_state:fail"),
    );
    const writer = await connect();
    writer.raw.write("SET first 1\r\nGET first\r\nPUBLISH c m\r\nSET second 1\r\n");
    const binary = await BinaryClient.connect(entry!.port);
    binary.send({ kind: "topology", known: undefined, subscribe: false, forward: true }, 1);
    await binary.next();
    binary.send(
      { kind: "put", stamp: NO_SESSION, key: utf8("third"), value: utf8("1"), condition: "always" },
      2,
    );
    const http = await RawClient.connect(entry!.httpPort);
    http.write("PUT /v1/keys/fourth HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\n1");
    const kept = staying.call("SET", "kept", "1");
    breaking.raw.close();
    const leaving = [closing.raw, writer.raw, binary.raw, http];
    for (const raw of leaving) raw.shutdown();
    await eventually("the node closes the connections", () => leaving.every(({ over }) => over));

    expect(await http.end()).toStartWith("HTTP/1.1 503");

    await other!.start();
    expect(await kept).toBe("+OK");
    expect(await admin.call("RPUSH", "q", "job")).toBe(":1");
    expect(await admin.call("LLEN", "q")).toBe(":1");
    expect(await admin.call("EXISTS", "first", "second", "third", "fourth")).toBe(":0");
    staying.raw.close();
  });
});

test("a write to several groups is withdrawn if none of them has a leader", async () => {
  await withCluster({ shards: 2, flags: ["--request-timeout-ms", "60000"] }, async (cluster) => {
    const node = cluster.nodes[0]!;
    const others = cluster.others(node);
    const keys = keyOfEachShard(2, "k");
    using client = await RespClient.connect(node.port);
    using leaving = await RespClient.connect(node.port);
    await Promise.all(others.map((other) => other.kill()));
    // A leader without a majority would still take the write into its log.
    await eventually("the node knows no leader", async () =>
      (await cluster.status(node)).shards.every(({ leader }) => leader === null),
    );
    leaving.raw.write(`MSET ${keys[0]} 1 ${keys[1]} 1\r\n`);
    leaving.raw.shutdown();
    await eventually("the node closes the connection", () => leaving.raw.over);
    expect(await leaving.next()).toStartWith("-LOADING");
    await others[0]!.start();
    expect(await client.call("EXISTS", ...keys)).toBe(":0");
  });
});

test("a client that closes its side without waiting gets its writes applied on a healthy cluster", async () => {
  await withCluster({}, async (cluster) => {
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    for (const { port } of cluster.nodes) {
      using client = await RespClient.connect(port);
      client.raw.write(keys.map((key) => `SET ${key} ${port}\r\n`).join(""));
      client.raw.shutdown();
      expect(await client.raw.end()).toBe("+OK\r\n".repeat(keys.length));
    }
  });
});
