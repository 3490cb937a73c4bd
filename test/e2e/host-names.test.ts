/** Nodes that know each other by host names instead of IP addresses. */
import { expect, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { NodeProcess } from "../support/node-process.ts";

/** RFC 6761 guarantees that this name does not exist. */
const NOWHERE = "nowhere.invalid";

test("a node joins by a host name, skips an unknown one, and is reachable by its advertised name", async () => {
  await withCluster({ nodes: 1, shards: 2 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const [port] = freePorts(1) as [number];
    const n2 = new NodeProcess("n2", port, [
      "--host",
      "127.0.0.1",
      "--data",
      `${n1!.dataDirectory}-second`,
      "--advertise",
      `localhost:${port}`,
      "--join",
      `${NOWHERE}:${n1!.port},localhost:${n1!.port}`,
    ]);
    cluster.nodes = [...cluster.nodes, n2];
    await n2.start();
    const status = await cluster.untilServing();
    expect(status.nodes.map(({ address }) => address)).toEqual([n1!.address, `localhost:${port}`]);
    // Other nodes and clients use the advertised name.
    const client = await connect({ addresses: [`localhost:${n1!.port}`] });
    await eventually("n2 leads a shard", () => client.transferLeader("n2", { shard: 0 }));
    for (let i = 0; i < 20; i++) await client.put(`k${i}`, `v${i}`);
    for (let i = 0; i < 20; i++) expect(fromUtf8((await client.get(`k${i}`))!)).toBe(`v${i}`);
    client.close();
  });
});
