/**
 * The limits on the work that a client's node does itself, and the state that a refused command leaves
 * behind.
 */
import { expect, test } from "bun:test";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { costOf } from "../support/watched-command.ts";

const MIB = 1024 * 1024;
const STALL_MS_MAX = 1000;
const TOO_LONG = /^-ERR the command ran for more than 50 ms of CPU time/;
const LONG_NAME = "a".repeat(60_000);
/** Matching it with `LONG_NAME` takes `length` steps for each byte. */
const slowPattern = (length: number): string => `*${"a".repeat(length)}b`;
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

const cluster = sharedCluster({
  shards: "default",
  flags: ["--command-cpu-ms", "50", "--script-cpu-ms", "300", "--request-timeout-ms", "60000"],
});
const connect = (index = 0): Promise<RespClient> => RespClient.connect(cluster().nodes[index]!.port);
const cost = (...words: string[]) => costOf(cluster().nodes.slice(0, 1), words, "untilReply");

test("EXEC does nothing after a WATCH that has exceeded the limit", async () => {
  using client = await connect();
  await client.call("SET", "w", "old");
  const [watch, ...rest] = await client.pipeline([
    ["WATCH", "w", ...numbers(400_000)],
    ["MULTI"],
    ["SET", "w", "new"],
    ["EXEC"],
    ["GET", "w"],
  ]);
  expect(watch).toMatch(TOO_LONG);
  expect(rest).toEqual(["+OK", "+QUEUED", "*-1", "$3\r\nold"]);
});

test("the patterns of a subscriber share one limit for each message", async () => {
  using slow = await connect();
  using ordinary = await connect();
  await slow.pipeline(numbers(1000).map((n) => ["PSUBSCRIBE", slowPattern(20) + n]));
  await ordinary.call("PSUBSCRIBE", "*");
  const { reply, stallMs } = await cost("PUBLISH", LONG_NAME, "news");
  expect(stallMs).toBeLessThan(STALL_MS_MAX);
  expect([reply, await slow.raw.end()]).toEqual([":1", ""]);
  expect(await ordinary.next()).toEndWith("news");
});

test("PUBSUB CHANNELS fails if another node cannot list its channels", async () => {
  using subscriber = await connect(1);
  using client = await connect();
  await subscriber.call("SUBSCRIBE", `${LONG_NAME}b`);
  expect(await client.call("PUBSUB", "CHANNELS", slowPattern(20_000))).toMatch(TOO_LONG);
});

test("other clients are served between the expensive commands of a pipeline", async () => {
  using subscriber = await connect();
  await subscriber.call("SUBSCRIBE", LONG_NAME);
  const words = ["PUBSUB", "CHANNELS", slowPattern(500)];
  const { stallMs } = await costOf(cluster().nodes.slice(0, 1), words, "untilReply", 40);
  expect(stallMs).toBeLessThan(STALL_MS_MAX);
});

test("keyspace notifications begin and end however long the other channels are", async () => {
  using listener = await connect();
  using leaving = await connect();
  using client = await connect();
  await listener.call("SUBSCRIBE", "__keyevent@0__:set");
  for (const n of numbers(12)) await listener.call("SUBSCRIBE", n.padEnd(4 * MIB, "a"));
  const id = await leaving.call("CLIENT", "ID");
  await leaving.call("SUBSCRIBE", "other");
  expect(await client.call("CLIENT", "KILL", "ID", id.slice(1))).toBe(":1");
  expect(await client.call("CONFIG", "SET", "notify-keyspace-events", "E$")).toBe("+OK");
  await client.call("SET", "notified", "1");
  expect(await listener.next()).toEndWith("notified");
});

test("MONITOR leaves out a command whose keys take too long to match", async () => {
  using monitor = await connect(1);
  await monitor.call("MONITOR", "MATCH", slowPattern(10_000));
  const { reply, stallMs } = await cost("GET", LONG_NAME);
  expect([reply, stallMs < STALL_MS_MAX || stallMs]).toEqual(["$-1", true]);
  await cost("GET", slowPattern(10_000).slice(1));
  expect(await monitor.next()).toEndWith('ab"');
});

test("MONITOR shows the largest values without a stall", async () => {
  using monitor = await connect();
  await monitor.call("MONITOR", "COMMAND", "mset");
  const { stallMs, growthBytes } = await cost("MSET", "a", "a".repeat(5 * MIB), "b", "\n".repeat(5 * MIB));
  expect(stallMs).toBeLessThan(STALL_MS_MAX);
  expect(growthBytes).toBeLessThan(256 * MIB);
  expect(await monitor.next()).toEndWith('\\n\\n"');
});

test("the scripts of a transaction share one limit for their compilation", async () => {
  using client = await connect();
  // The compiler walks the list of earlier jumps for each `and`.
  const scripts = numbers(20).map((n) => ["EVAL", `local a return ${"a and ".repeat(30_000)}${n}`, "0"]);
  await client.pipeline([["MULTI"], ...scripts]);
  const node = cluster().nodes[0]!;
  const beforeSeconds = node.cpuSeconds();
  expect(await client.call("EXEC")).toStartWith("-ERR the script ran for more than 300 ms");
  expect(node.cpuSeconds() - beforeSeconds).toBeLessThan(3);
});
