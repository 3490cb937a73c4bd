import { expect, test } from "bun:test";
import { errorResponse, FakeCluster, type FakeNode } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import { kinds } from "../../test/support/client/test-client.ts";
import { Client } from "./cluster-client.ts";

test("a client without a login uses the one node that accepts it, also after that node's restart", async () => {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 1);
  const [leader, own, other] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
  for (const node of [leader, other]) node.behave(() => errorResponse("UNAUTHENTICATED"));
  let forwards = false;
  own.behave((request) => {
    if (request.kind === "topology") forwards = request.forward ?? forwards;
    return forwards ? cluster.execute(request) : "serve";
  });
  const client = await world.until(Client.open({ addresses: [own.address] }, world));
  await world.until(client.put("a", "1"));
  expect(kinds(leader, "put")).toEqual([]);

  own.stop();
  forwards = false;
  world.after(1000, () => own.start());
  await world.until(client.put("b", "2"));
  expect([...cluster.executions]).toEqual([
    ["put a", 1],
    ["put b", 1],
  ]);
});
