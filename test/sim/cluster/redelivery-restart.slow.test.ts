import { expect, spyOn, test } from "bun:test";
import { OpenReceipts } from "../../../src/replica/state/open-receipts.ts";
import { testSeed } from "../../support/seed.ts";
import { keyIn, SeveralGroups } from "../world/several-groups.ts";

const QUEUE = keyIn(1, "queue");

test("a node remembers the option redeliver before it has replayed the cluster's metadata", async () => {
  const cluster = await SeveralGroups.start(testSeed("redelivery after a restart"));
  const [first] = cluster.machines;
  await cluster.ask(first, ["RPUSH", QUEUE, "a"]);
  await cluster.execute(first, { kind: "setRedelivery", id: undefined, isOn: true, forwarded: false });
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
