/** Nodes that run on copies of data directories. */
import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { backUp, copyOf, expectRefusal } from "../support/copies.ts";

test("copies of a founder and of a joined node are refused, and the live nodes keep their connections", async () => {
  await withCluster({ nodes: 2, shards: 1 }, async (cluster) => {
    await cluster.joiner("n3").start();
    await cluster.untilCaughtUp(cluster.node("n3"));
    for (const node of cluster.nodes) {
      node.pause();
      backUp(node);
      node.resume();
    }
    const output = () => cluster.nodes.flatMap(({ lines }) => lines).join("\n");
    await Promise.all(
      [cluster.node("n1"), cluster.node("n3")].map((node) =>
        expectRefusal(copyOf(node), `${node.id} is already running at ${node.address}`, 4),
      ),
    );
    expect(output()).toContain("runs on a copy of its data directory");
    expect(output()).not.toContain("lost the connection");
    const { nodes } = await cluster.untilServing();
    expect(nodes.map(({ address }) => address)).toEqual(cluster.addresses());
  });
});
