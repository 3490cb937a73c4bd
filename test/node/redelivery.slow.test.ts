/** Redelivery over real sockets, and together with other features. `test/sim/cluster` has the faults. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { TransactionAborted } from "../../src/data/errors.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { diagnose } from "../../src/health/health.ts";
import { BufferedConnection } from "../../src/net/buffered-connection.ts";
import { OpenReceipts } from "../../src/replica/state/open-receipts.ts";
import { WriteTransaction } from "../../src/replica/write/write-transaction.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { pushableClock } from "../support/server/pushable-clock.ts";
import { RespClient } from "../support/server/resp-client.ts";

const [QUEUE, OTHER] = keyPerShard(2) as [string, string];
/** More than the buffers of a socket take while its client does not read. */
const LARGEST = Buffer.alloc(VALUE_BYTES_MAX, "x");

let node: MemoryNode;
let admin: Client;
let client: RespClient;
const clients: RespClient[] = [];
afterEach(async () => {
  for (const each of clients.splice(0)) each.raw.close();
  admin.close();
  await node.node.stop();
});

async function open(): Promise<RespClient> {
  clients.push(await RespClient.connect(node.port));
  return clients.at(-1)!;
}

async function start(clock = systemClock()): Promise<void> {
  node = (
    await startMemoryNodes(1, { shards: 2, groups: 2, clock, timings: { requestTimeoutMs: 60_000 } })
  )[0]!;
  admin = await connect({ addresses: [`127.0.0.1:${node.port}`] });
  await admin.setRedelivery("1", false);
  client = await open();
}

const openReceipts = () =>
  node.node.components!.host.replicas.reduce((sum, it) => sum + (it.machine?.data.receipts.count ?? 0), 0);
const untilSettled = () => eventually("no receipt is open", () => openReceipts() === 0);

/** Sends a pop on a new connection that does not read, and resolves once the pop has its receipt. */
async function popUnread(line: string, before: string[][] = []): Promise<RespClient> {
  const worker = await open();
  await worker.pipeline(before);
  worker.raw.pause();
  worker.raw.write(`${line}\r\n`);
  await eventually("a receipt is open", () => openReceipts() > 0);
  return worker;
}

test.each([QUEUE, `${OTHER} ${QUEUE}`])("BRPOP %s takes and returns the largest element", async (keys) => {
  await start();
  await client.call("RPUSH", QUEUE, "first", LARGEST);
  (await popUnread(`BRPOP ${keys} 0`)).raw.close();
  await untilSettled();
  const reply = await client.call("BRPOP", ...keys.split(" "), "0");
  expect(reply.endsWith(`$${VALUE_BYTES_MAX}\r\n${LARGEST}`)).toBe(true);
  await untilSettled();
  expect(await client.call("LRANGE", QUEUE, "0", "-1")).toBe("*1\r\n$5\r\nfirst");
});

test("a pop across groups takes the largest element from the longest key", async () => {
  await start();
  const key = `{${QUEUE}}`.padEnd(KEY_BYTES_MAX, "k");
  await client.call("RPUSH", key, LARGEST, ...Array<string>(100).fill("small"));
  expect((await client.call("BLPOP", OTHER, key, "0")).length).toBeGreaterThan(VALUE_BYTES_MAX);
  await client.pipeline([
    ["DEL", key],
    ["RPUSH", key, LARGEST],
  ]);
  expect((await client.call("BLPOP", OTHER, key, "0")).length).toBeGreaterThan(VALUE_BYTES_MAX);
});

test("a pop of more than 8 MiB is refused, and takes nothing", async () => {
  await start();
  await client.call("RPUSH", QUEUE, LARGEST, "one more");
  for (const keys of [
    ["1", QUEUE],
    ["2", OTHER, QUEUE],
  ])
    expect(await client.call("BLMPOP", "0", ...keys, "LEFT", "COUNT", "2")).toMatch(
      /^-ERR with redelivery, .* 8388608 bytes.*COUNT/,
    );
  expect(await client.call("LLEN", QUEUE)).toBe(":2");
  expect(openReceipts()).toBe(0);
});

test.each(["LEFT", "RIGHT"])("a pop of many elements from the %s returns them in order", async (end) => {
  await start();
  const elements = Array.from({ length: 8000 }, (_, i) => String(i).padEnd(1000, "."));
  await client.call("RPUSH", QUEUE, ...elements);
  const before = await client.call("LRANGE", QUEUE, "0", "-1");
  const worker = await popUnread(`BLMPOP 0 1 ${QUEUE} ${end} COUNT 7990`);
  expect(openReceipts()).toBeGreaterThan(10);
  worker.raw.close();
  await untilSettled();
  expect((await client.call("LRANGE", QUEUE, "0", "-1")) === before).toBe(true);
});

test.each([6_200_000, VALUE_BYTES_MAX - 200_100])(
  "a member of %d bytes returns to its sorted set together with a smaller one",
  async (bytes) => {
    await start();
    await client.call(
      "ZADD",
      QUEUE,
      "1",
      LARGEST.subarray(0, 200_000),
      "2",
      LARGEST.subarray(0, bytes).map(() => 1),
    );
    (await popUnread(`BZMPOP 0 1 ${QUEUE} MIN COUNT 2`)).raw.close();
    await untilSettled();
    expect(await client.call("ZCARD", QUEUE)).toBe(":2");
  },
);

test("a return that fails is repeated after a pause, and doctor reports it meanwhile", async () => {
  const clock = pushableClock();
  const wallOffsetMs = clock.wallMs() - clock.nowMs();
  await start({ ...clock, wallMs: () => Math.floor(clock.nowMs() + wallOffsetMs) });
  await client.call("RPUSH", QUEUE, LARGEST);
  const worker = await popUnread(`BLPOP ${QUEUE} 0`);
  using write = spyOn(WriteTransaction.prototype, "putPage").mockImplementationOnce(() => {
    throw new TransactionAborted("TOO_LARGE", "planted");
  });
  worker.raw.close();
  const findings = async () =>
    diagnose(await admin.status(), 0).checks.flatMap((check) =>
      check.findings.filter(({ cause }) => cause.includes("cannot be returned")),
    );
  await eventually("doctor reports the receipt", async () => (await findings()).length > 0);
  for (let i = 0; i < 10; i++) await client.call("SET", `{${QUEUE}}other`, "1");
  expect(write).toHaveBeenCalledTimes(1);
  expect(node.log.lines.join("\n")).toMatch(
    new RegExp(`cannot return undelivered elements.*${QUEUE}.*planted`),
  );
  clock.push(10_000);
  await untilSettled();
  expect([await client.call("LLEN", QUEUE), await findings()]).toEqual([":1", []]);
});

test.each([
  ["RPUSH # $ b", "BLPOP # 0", "LPOP #"],
  ["ZADD # 1 $ 2 b", "BZPOPMIN # 0", "ZPOPMIN #"],
])("after %s, a return does not undo a PERSIST that followed the pop", async (fill, pop, empty) => {
  await start();
  const run = (line: string) =>
    client.call(...line.split(" ").map((word) => ({ "#": QUEUE, $: LARGEST })[word] ?? word));
  await run(fill);
  await run("EXPIRE # 1000");
  const worker = await popUnread(pop.replace("#", QUEUE));
  expect(await run("PERSIST #")).toBe(":1");
  await run(empty);
  worker.raw.close();
  await untilSettled();
  expect(await run("TTL #")).toBe(":-1");
});

test.each([
  ["returns if the worker leaves", ":1"],
  ["is confirmed once the layer has passed it on", ":0"],
])("a job that the TLS layer may still hold %s", async (_, length) => {
  await start();
  using held = spyOn(BufferedConnection.prototype, "hasHandedOver").mockReturnValue(false);
  await client.call("RPUSH", QUEUE, "job");
  const worker = await popUnread(`BLPOP ${QUEUE} 0`);
  await eventually("the node has checked again", () => held.mock.calls.length > 10);
  if (length === ":1") worker.raw.close();
  else held.mockRestore();
  await untilSettled();
  expect(await client.call("LLEN", QUEUE)).toBe(length);
});

test("a slow reader gets its element once, and its next pop waits for that", async () => {
  await start();
  await client.call("RPUSH", QUEUE, LARGEST, "next");
  const worker = await popUnread(`BLPOP ${QUEUE} 0\r\nBLPOP ${QUEUE} 0\r\nQUIT`);
  expect(await client.call("LLEN", QUEUE)).toBe(":1");
  worker.raw.resume();
  expect((await worker.next()).length).toBeGreaterThan(VALUE_BYTES_MAX);
  expect(await worker.next()).toEndWith("next");
  expect(await worker.raw.end()).toBe("+OK\r\n");
  await untilSettled();
  expect(await client.call("EXISTS", QUEUE)).toBe(":0");
});

test("a return ignores the size limit and the user's permissions, and only the push is visible", async () => {
  await start();
  await client.call("RPUSH", QUEUE, LARGEST);
  await client.call("ACL", "SETUSER", "default", "on", "nopass", "~*", "&*", "+@all");
  await client.call("ACL", "SETUSER", "worker", "on", ">a long password", `~${QUEUE}`, "+brpop");
  const subscriber = await open();
  await client.call("CONFIG", "SET", "notify-keyspace-events", "KA");
  await subscriber.call("PSUBSCRIBE", "__keyspace@*");
  const worker = await popUnread(`BRPOP ${QUEUE} 0`, [["AUTH", "worker", "a long password"]]);
  expect(await client.pipeline([["DBSIZE"], ["KEYS", "*"]])).toEqual([":0", "*0"]);

  await admin.limitKeyspace("default", { bytes: 1 << 20, whenFull: "refuse" });
  await client.call("SET", `{${QUEUE}}filler`, LARGEST);
  await eventually("the group is full", async () =>
    (await client.call("SET", `{${QUEUE}}filler`, LARGEST)).startsWith("-OOM"),
  );
  worker.raw.close();
  await untilSettled();
  expect(await client.call("LLEN", QUEUE)).toBe(":1");
  const events: string[] = [];
  while (events.at(-1) !== "rpush") {
    const [channel, , event] = (await subscriber.next()).split("\r\n").slice(-3);
    if (!channel!.endsWith("filler")) events.push(event!);
  }
  expect(events).toEqual(["rpop", "del", "rpush"]);
});

test("only a blocking pop outside of MULTI and scripts stores a receipt, and only with the option", async () => {
  await start();
  using applied = spyOn(OpenReceipts.prototype, "apply");
  await client.call("RPUSH", QUEUE, ..."abcdefg");
  const replies = await client.pipeline([
    ["LPOP", QUEUE],
    ["LMPOP", "1", QUEUE, "LEFT"],
    ["BLMOVE", QUEUE, QUEUE, "LEFT", "LEFT", "0"],
    ["EVAL", "return redis.call('blpop', KEYS[1], 0)", "1", QUEUE],
    ["MULTI"],
    ["BLPOP", QUEUE, "0"],
    ["EXEC"],
    ["BLPOP", OTHER, "0.01"],
    ["SELECT", "1"],
    ["RPUSH", QUEUE, "a"],
    ["BLPOP", QUEUE, "0"],
    ["SELECT", "0"],
  ]);
  expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  expect(applied).not.toBeCalled();
  // A client that has turned replies off does not want the element.
  client.raw.write(`CLIENT REPLY SKIP\r\nBLPOP ${QUEUE} 0\r\n`);
  expect(await client.call("LLEN", QUEUE)).toBe(":2");
  await untilSettled();
  expect(applied.mock.calls.map(([{ kind }]) => kind)).toEqual(["put", "delete"]);
  expect(await client.call("LLEN", QUEUE)).toBe(":2");
});
