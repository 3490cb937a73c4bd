import { expect, test } from "bun:test";
import { FakeCluster, type FakeNode } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import { connected, kinds } from "../../test/support/client/test-client.ts";
import { Client } from "./cluster-client.ts";

test("a client learns the new leader from a pushed topology, without a redirect", async () => {
  const { world, cluster, client } = await connected(3, 1);
  const subscribed = cluster.nodes.filter((node) => kinds(node, "topology").length > 0);
  expect(subscribed).toHaveLength(1);
  cluster.leaders[0] = 2;
  cluster.term++;
  subscribed[0]!.pushTopology();
  await world.pass(10);
  await world.until(client.put("a", "1"));
  expect(kinds(cluster.nodes[2]!, "put")).toHaveLength(1);
  expect(client.counts).toEqual({ requests: 2, redirected: 0 });
  cluster.leaders[0] = 1;
  await world.until(client.put("a", "2"));
  expect(client.counts).toEqual({ requests: 3, redirected: 1 });
});

test("a client subscribes at another node when the connection is lost", async () => {
  const { world, cluster, client } = await connected(3, 1);
  const first = cluster.nodes.find((node) => kinds(node, "topology").length > 0)!;
  await world.pass(100);
  first.stop();
  await world.pass(100);
  const second = cluster.nodes.find((node) => node !== first && kinds(node, "topology").length > 0)!;
  cluster.leaders[0] = second.index;
  cluster.term++;
  second.pushTopology();
  await world.pass(10);
  await world.until(client.put("a", "1"));
  expect(client.counts.redirected).toBe(0);
  expect(kinds(second, "put")).toHaveLength(1);
});

test("a client closes the connection to a node that left the cluster, once all requests are answered", async () => {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 3);
  const [first, second] = cluster.nodes as [FakeNode, FakeNode];
  const client = await world.until(Client.open({ addresses: [first.address] }, world));
  for (const key of ["a", "b", "c", "d", "e", "f"]) await world.until(client.get(key));
  expect(second.connections).toBe(1);
  second.isMember = false;
  cluster.leaders[1] = 0;
  cluster.term++;
  first.pushTopology();
  await world.pass(10);
  expect(second.connections).toBe(0);
  for (const key of ["a", "b", "c", "d", "e", "f"]) await world.until(client.get(key));
  expect(client.counts.redirected).toBe(0);
});

test("a client of a cluster that is bootstrapping waits until it has shards", async () => {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 2, 2);
  const leaders = cluster.leaders.splice(0);
  const opening = Client.open({ addresses: cluster.addresses }, world);
  let isOpen = false;
  opening.then(() => {
    isOpen = true;
  });
  await world.pass(500);
  expect(isOpen).toBe(false);
  cluster.leaders.push(...leaders);
  const client = await world.until(opening);
  await world.until(client.put("a", "1"));
  const found = await world.until(Array.fromAsync(client.scan()));
  expect(found).toHaveLength(1);
  // The topology of a new cluster without shards does not replace the known one.
  const subscribed = cluster.nodes.find((node) => kinds(node, "topology").length > 0)!;
  cluster.leaders.splice(0);
  subscribed.pushTopology();
  await world.pass(10);
  cluster.leaders.push(...leaders);
  expect(await world.until(client.getText("a"))).toBe("1");
});

test("the error says if a cluster was not founded in time", async () => {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 1, 1);
  cluster.leaders.splice(0);
  const opening = Client.open({ addresses: cluster.addresses, requestTimeoutMs: 300 }, world);
  const problem = await world.until(
    opening.then(
      () => "",
      (error: Error) => error.message,
    ),
  );
  expect(problem).toContain("says that the cluster is bootstrapping and has no shards yet");
});
