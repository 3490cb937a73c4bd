/**
 * Steps near the lowest limit of 17 MiB, as job queues send them. Two of the three nodes have to forward
 * them.
 */
import { expect, test } from "bun:test";
import { STEP_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { withCluster } from "../support/cluster.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const MIB = 1024 * 1024;
const LARGEST = "v".repeat(VALUE_BYTES_MAX);
const BULK = `$${LARGEST.length}\r\n${LARGEST}`;
/** Counts its calls, and returns `ARGV[1]` bytes in two strings. */
const FETCH = "redis.call('INCR', KEYS[1]) local half = ('j'):rep(ARGV[1] / 2) return {half, half}";

const cluster = sharedCluster({ shards: 4, groups: 2, flags: ["--step-mib", "17"] });
const connect = (index: number) => RespClient.connect(cluster().nodes[index]!.port);

test.each([0, 1, 2])("node %d stores and publishes the largest value in one transaction", async (index) => {
  using client = await connect(index);
  using subscriber = await connect((index + 1) % 3);
  await subscriber.call("SUBSCRIBE", "done");
  const block = [["MULTI"], ["SETEX", "result", "600", LARGEST], ["PUBLISH", "done", LARGEST], ["EXEC"]];
  expect((await client.pipeline(block)).at(-1)).toStartWith("*2\r\n+OK\r\n:");
  expect((await subscriber.next()).endsWith(BULK)).toBeTrue();
  expect((await client.call("GETDEL", "result")) === BULK).toBeTrue();
});

test("a script stores the largest value in a hash and announces it in a stream", async () => {
  using client = await connect(0);
  const script = `redis.call('HSET', KEYS[1], 'result', ARGV[1])
    redis.call('XADD', KEYS[2], '*', 'result', ARGV[1]:sub(100)) return 1`;
  expect(await client.call("EVAL", script, "2", "{q}job", "{q}events", LARGEST)).toBe(":1");
  expect(await client.call("HSTRLEN", "{q}job", "result")).toBe(`:${VALUE_BYTES_MAX}`);
});

test("the largest step fits into a log entry behind other writes", async () => {
  using client = await connect(1);
  const others = await Promise.all([connect(1), connect(1)]);
  const filler = ["SET", "{q}filler", "f".repeat(MIB / 2 - 1000)];
  const fetch = ["EVAL", FETCH, "1", "{q}fetches", String(STEP_BYTES_MAX - 100)];
  const [, , replies] = await Promise.all([
    ...others.map((other) => other.pipeline([filler])),
    client.pipeline([filler, fetch]),
  ]);
  for (const other of others) other.raw.close();
  expect(replies![1]!.slice(0, 200)).toStartWith("*2\r\n$");
});

test("the error names the reply if that is too large, and nothing is written", async () => {
  using client = await connect(2);
  expect(await client.call("EVAL", FETCH, "1", "refused", String(STEP_BYTES_MAX))).toMatch(
    /at most 17825792 bytes; nothing was changed. The cause is the reply, which has 178258\d\d bytes/,
  );
  expect(await client.call("EXISTS", "refused")).toBe(":0");
});

test("a step across groups has the same limit", async () => {
  using client = await connect(0);
  const block = [["MULTI"], ["SET", "a", LARGEST], ["SET", "b", LARGEST], ["EXEC"]];
  expect((await client.pipeline(block)).at(-1)).toBe("*2\r\n+OK\r\n+OK");
  const larger = [["MULTI"], ["GET", "a"], ["GET", "b"], ["GET", "a"], ["DEL", "a"], ["EXEC"]];
  expect((await client.pipeline(larger)).at(-1)).toMatch(/^-ERR .*nothing was changed/);
  expect(await client.call("DEL", "a", "b")).toBe(":2");
});

test("a node that was down catches up with the largest steps, and serves them after a failover", () =>
  withCluster({ shards: "default" }, async (own) => {
    const leader = await own.busiestLeader();
    const [late, other] = own.others(leader);
    await late!.kill();
    using writer = await RespClient.connect(other!.port);
    const block = [["MULTI"], ["SET", "a", LARGEST], ["RPUSH", "b", LARGEST], ["EXEC"]];
    expect((await writer.pipeline(block)).at(-1)).toBe("*2\r\n+OK\r\n:1");
    expect((await writer.call("EVAL", FETCH, "1", "n", String(16 * MIB))).length).toBeGreaterThan(16 * MIB);
    await late!.start();
    await own.untilCaughtUp(late!);
    await leader.kill();
    using reader = await RespClient.connect(late!.port);
    const replies = await reader.pipeline([
      ["GET", "a"],
      ["LPOP", "b"],
      ["GET", "n"],
    ]);
    expect(replies.map((reply) => reply === BULK || reply)).toEqual([true, true, "$1\r\n1"]);
  }));
