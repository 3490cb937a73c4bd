/** PUBLISH skips the nodes without subscribers, and yet no confirmed subscription misses a message. */
import { expect, test } from "bun:test";
import { testSeed } from "../../support/seed.ts";
import { multi, SeveralGroups } from "../world/several-groups.ts";

const PUBLISH = ["PUBLISH", "news", "hello"];
const SUBSCRIBE = ["SUBSCRIBE", "news"];
const CONFIRMATION = ["subscribe", "news", "1"];

/** `n1` holds the leases of the other nodes. */
async function start() {
  const cluster = await SeveralGroups.start(testSeed("vacancy-leases"), 1);
  const [n1, n2, n3] = cluster.machines;
  await cluster.ask(n1, PUBLISH);
  await cluster.wait(3000);
  const subscriber = await cluster.run(cluster.connect(n3));
  const durationOf = async (work: Promise<unknown>): Promise<number> => {
    const startMs = cluster.clock.nowMs();
    await cluster.run(work);
    return cluster.clock.nowMs() - startMs;
  };
  return { cluster, n1, n2, n3, subscriber, durationOf };
}

test("PUBLISH does not wait for a node whose subscribers have left, also in a transaction", async () => {
  const { cluster, n1, n3, subscriber, durationOf } = await start();
  await cluster.run(subscriber.send([SUBSCRIBE], 5000));
  await cluster.wait(11_000);
  expect(await cluster.ask(n1, PUBLISH)).toBe("1");
  subscriber.close();
  await cluster.wait(3000);
  n3.pause();
  expect(await durationOf(cluster.send(n1, PUBLISH, ...multi(["INCR", "n"], PUBLISH)))).toBeLessThan(200);
});

test.each([
  [SUBSCRIBE, PUBLISH],
  [["PSUBSCRIBE", "n*"], PUBLISH],
  [
    ["SSUBSCRIBE", "news"],
    ["SPUBLISH", "news", "hello"],
  ],
])("%j revokes the leases at once", async (subscribe, publish) => {
  const { cluster, n1, subscriber, durationOf } = await start();
  expect(await durationOf(subscriber.send([subscribe], 5000))).toBeLessThan(200);
  expect(await cluster.ask(n1, publish)).toBe("1");
  expect(await cluster.run(subscriber.receive(100))).toContain("hello");
});

test("subscriptions wait for the lease of an unreachable node, and messages follow their replies", async () => {
  const { cluster, n1, n2, n3, subscriber } = await start();
  cluster.network.setLink("n3", "n1", "stalled");
  const first = subscriber.send([SUBSCRIBE], 5000);
  await cluster.wait(20);
  const second = cluster.send(n3, SUBSCRIBE);
  await cluster.ask(n2, ["PUBLISH", "news", "early"]);
  expect(await cluster.run(second)).toEqual(CONFIRMATION);
  void cluster.send(n1, PUBLISH);
  expect(await cluster.run(first)).toEqual([CONFIRMATION]);
  for (const text of ["early", "hello"]) expect(await cluster.run(subscriber.receive(100))).toContain(text);
});

test("a restart of the grantor ends its leases", async () => {
  const { cluster, n1, n3 } = await start();
  n3.end("killed");
  n3.boot();
  await cluster.wait(100);
  const subscriber = await cluster.run(cluster.connect(n3));
  expect(await cluster.run(subscriber.send([SUBSCRIBE], 5000))).toEqual([CONFIRMATION]);
  while (String(await cluster.ask(n1, ["PUBSUB", "NUMSUB", "news"])) !== "news,1") await cluster.wait(5);
  expect(await cluster.ask(n1, PUBLISH)).toBe("1");
});

test.each([
  ["PUBSUB NUMSUB news", "n2"],
  ["PUBSUB NUMSUB news", "n3"],
  ["PUBLISH news first", "n2"],
  ["PUBLISH news first", "n3"],
] as const)("a subscriber that %s on %s has counted gets all later messages", async (command, asked) => {
  const { cluster, subscriber, ...nodes } = await start();
  await cluster.ask(nodes.n3, PUBLISH);
  await cluster.wait(3000);
  cluster.network.setLink("n3", "n1", "stalled");
  const confirmed = subscriber.send([SUBSCRIBE], 5000);
  await cluster.wait(20);
  cluster.clock.timer(200, () => cluster.network.setLink("n3", "n1", "open"));
  expect(String(await cluster.ask(nodes[asked], command.split(" ")))).toEndWith("1");
  expect(await cluster.ask(nodes.n1, PUBLISH)).toBe("1");
  await cluster.run(confirmed);
});
