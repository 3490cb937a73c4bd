import { expect, spyOn, test } from "bun:test";
import { SYSTEM_GROUP } from "../../../protocol/ids.ts";
import { OpenReceipts } from "../../../src/replica/state/open-receipts.ts";
import { testSeed } from "../../support/seed.ts";
import type { MessageFilter } from "../world/network.ts";
import { keyIn, SeveralGroups } from "../world/several-groups.ts";

const QUEUE = keyIn(1, "queue");

test("a node remembers the option redeliver before it has replayed the cluster's metadata", async () => {
  const cluster = await SeveralGroups.start(testSeed("redelivery after a restart"));
  const [first] = cluster.machines;
  await cluster.ask(first, ["RPUSH", QUEUE, "a"]);
  await cluster.wait(500);
  for (const machine of cluster.machines) machine.end("killed");
  using applied = spyOn(OpenReceipts.prototype, "apply");
  // Without the other nodes, the system group commits nothing.
  first.boot();
  await cluster.until(() => first.components);
  await cluster.wait(100);
  const popped = cluster.send(first, ["BRPOP", QUEUE, "0"]);
  await cluster.wait(10);
  for (const machine of cluster.machines.slice(1)) machine.boot();
  expect(await cluster.run(popped)).toEqual([QUEUE, "a"]);
  await cluster.wait(1000);
  expect(applied).toBeCalled();
});

test("a pop stores a receipt in a database of which its node has not heard yet", async () => {
  const cluster = await SeveralGroups.start(testSeed("redelivery in a new database"), 1);
  const late = cluster.machines.find(({ components }) => !components!.host.systemReplica.isLeader)!;
  const isWithheld: MessageFilter = (group, _from, to) => group === SYSTEM_GROUP && to === late.name;
  cluster.network.filters.add(isWithheld);
  const other = cluster.machines.find((machine) => machine !== late)!;
  await cluster.ask(other, ["SELECT", "3"], ["RPUSH", QUEUE, "a"]);
  using applied = spyOn(OpenReceipts.prototype, "apply");
  const popped = cluster.send(late, ["SELECT", "3"], ["BRPOP", QUEUE, "0"]);
  await cluster.wait(50);
  expect(late.components!.keyspaces.metadata.live).toEqual([]);
  cluster.network.filters.delete(isWithheld);
  expect(await cluster.run(popped)).toEqual([QUEUE, "a"]);
  expect(applied).toBeCalled();
});
