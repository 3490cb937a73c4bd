/** A subscriber gets every message, or is disconnected. `n1` publishes, and `n3` has the subscribers. */
import { expect, test } from "bun:test";
import { testSeed } from "../../support/seed.ts";
import type { RedisConnection } from "../clients/redis-connection.ts";
import { multi, SeveralGroups } from "../world/several-groups.ts";

const PUBLISH = ["PUBLISH", "news", "hello"];
const SCRIPT = ["EVAL", "redis.call('incr', KEYS[1]) redis.call('publish', 'news', 'hello')", "1", "n"];
const OF_NEWS = ["SUBSCRIBE news", "PSUBSCRIBE n*"];
const OF_CLIENTS = [...OF_NEWS, "SSUBSCRIBE news", "SUBSCRIBE other", "PSUBSCRIBE o*"];
const OF_NODES = ["SUBSCRIBE +switch-master", "PSUBSCRIBE [-+]sdown", "SUBSCRIBE __redis__:invalidate"];

async function start() {
  const cluster = await SeveralGroups.start(testSeed("lost-messages"), 1);
  const [n1, n2, n3] = cluster.machines;
  await cluster.lead(0, n2);
  const subscribers = new Map<string, RedisConnection>();
  const subscribe = async (command: string, name = command): Promise<RedisConnection> => {
    const connection = await cluster.run(cluster.connect(n3));
    await cluster.run(connection.send([command.split(" ")], 5000));
    subscribers.set(name, connection);
    return connection;
  };
  for (const command of [...OF_CLIENTS, ...OF_NODES]) await subscribe(command);
  await cluster.wait(500);
  const closedAfter = async (delayMs: number): Promise<string[]> => {
    await cluster.wait(delayMs);
    return [...subscribers].flatMap(([name, { isOpen }]) => (isOpen ? [] : name));
  };
  const setLink = (state: "open" | "stalled" | "refused"): void => {
    cluster.network.setLinks("n1", [n3], state);
    if (state === "refused") cluster.network.breakConnections("n1", "n3", "both");
  };
  return { cluster, n1, n2, n3, subscribe, closedAfter, setLink };
}

test.each([
  ["PUBLISH", [PUBLISH], OF_NEWS],
  ["SPUBLISH", [["SPUBLISH", "news", "hello"]], ["SSUBSCRIBE news"]],
  ["a transaction", multi(PUBLISH), OF_NEWS],
  ["a script", [SCRIPT], OF_NEWS],
  ["nothing", [["PING"]], []],
])("a node that was frozen during %s disconnects the subscribers concerned", async (_, commands, closed) => {
  const { cluster, n1, n3, closedAfter } = await start();
  n3.pause();
  await cluster.wait(5000);
  await cluster.ask(n1, ...commands);
  await cluster.wait(15_000);
  n3.resume();
  expect(await closedAfter(3000)).toEqual(closed);
  expect(await closedAfter(17_000)).toEqual(closed);
});

test("after a broken link, the report precedes later messages, and spares later subscribers", async () => {
  const { cluster, n1, subscribe, closedAfter, setLink } = await start();
  setLink("refused");
  await cluster.wait(100);
  await cluster.ask(n1, PUBLISH);
  await cluster.wait(100);
  await subscribe("SUBSCRIBE news", "later");
  setLink("open");
  await cluster.until(() => n1.status()!.peers.every(({ connected }) => connected));
  expect(await cluster.ask(n1, PUBLISH)).toBe("1");
  expect(await closedAfter(1000)).toEqual(OF_NEWS);
});

test("a loss in more channels than a node remembers concerns all channels", async () => {
  const { cluster, n1, closedAfter, setLink } = await start();
  setLink("refused");
  await cluster.wait(100);
  await cluster.ask(n1, ...Array.from({ length: 100 }, (_, i) => ["PUBLISH", `${i}`.padEnd(1000), "m"]));
  setLink("open");
  expect(await closedAfter(3000)).toEqual(OF_CLIENTS);
});

test.each([
  ["restarts", true, 5000],
  ["stays away", false, 16_000],
])("a node that has published during a partition %s", async (_, restarts, delayMs) => {
  const { cluster, n1, closedAfter, setLink } = await start();
  setLink("stalled");
  await cluster.ask(n1, PUBLISH);
  n1.end("killed");
  setLink("open");
  if (restarts) n1.boot();
  expect(await closedAfter(delayMs)).toEqual(OF_CLIENTS);
});

test("the publisher's node restarts while that of the subscribers is frozen", async () => {
  const { cluster, n1, n3, closedAfter } = await start();
  n3.pause();
  await cluster.wait(3000);
  await cluster.ask(n1, PUBLISH);
  n1.end("killed");
  n1.boot();
  await cluster.wait(1000);
  n3.resume();
  expect(await closedAfter(5000)).toEqual(OF_CLIENTS);
});

test.each([
  ["a crash after PUBLISH", PUBLISH, true, []],
  ["a stop after a script", SCRIPT, false, []],
  ["a crash after a script, whose next message could be lost,", SCRIPT, true, OF_CLIENTS],
])("%s disconnects only subscribers at risk", async (_, command, crashes, closed) => {
  const { cluster, n1, subscribe, closedAfter } = await start();
  await cluster.ask(n1, command);
  await cluster.wait(100);
  if (crashes) n1.end("killed");
  else n1.stop();
  await cluster.until(() => !n1.isRunning);
  await cluster.wait(500);
  await subscribe("SUBSCRIBE news", "later");
  expect(await closedAfter(17_000)).toEqual(closed);
});
