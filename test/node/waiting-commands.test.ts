/** What becomes of the commands that wait in a connection: behind others, in a pause, and after its end. */
import { afterEach, describe, expect, test } from "bun:test";
import type { PipelineOrder } from "../../src/server/redis/context.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const VALUE = "x".repeat(2_000_000);

const running: MemoryNode[] = [];
const clients: RespClient[] = [];
afterEach(async () => {
  for (const { raw } of clients.splice(0)) raw.close();
  await Promise.all(running.splice(0).map(({ node }) => node.stop()));
});

async function start(count: number, shards: number, pipelineOrder: PipelineOrder = "connection") {
  running.push(...(await startMemoryNodes(count, { shards, pipelineOrder, server: { stopMsMax: 200 } })));
  const { port, server } = running.at(-1)!;
  const connect = async () => {
    clients.push(await RespClient.connect(port));
    return clients.at(-1)!;
  };
  const [admin, worker] = [await connect(), await connect()];
  const id = (await worker.call("CLIENT", "ID")).slice(1);
  const describeWorker = () => admin.call("CLIENT", "LIST", "ID", id);
  return {
    admin,
    worker,
    id,
    server,
    connect,
    workerEnds: () =>
      eventually("the connection ends", async () => !(await describeWorker()).includes("id=")),
    /** Sends `commands` behind a long reply that the worker does not read. */
    async stall(commands: string) {
      for (let i = 0; i < 8; i++) await admin.call("RPUSH", "{k}list", VALUE);
      worker.raw.pause();
      worker.raw.write(`LRANGE {k}list 0 -1\r\n${commands}`);
      await eventually("the reply is stuck", async () => /omem=[1-9]/.test(await describeWorker()));
    },
  };
}

test("the oldest read is sent although later reads of other groups fill the window", async () => {
  const { worker } = await start(1, 4);
  await worker.call("SET", "b", VALUE);
  const replies = await worker.pipeline([
    ["SET", "a", "1"],
    ...Array<string[]>(17).fill(["GET", "a"]),
    ["GET", "b"],
    ["MGET", ...Array.from({ length: 1024 }, (_, i) => `{c}${i}`)],
  ]);
  expect(replies.slice(17).map((reply) => reply.split("\r")[0])).toEqual(["$1", "$2000000", "*1024"]);
});

test("a transaction whose messages wait for an unread reply leaves the writes in flight", async () => {
  const { admin, server, stall } = await start(3, 4, "group");
  await stall("MULTI\r\nSET a 1\r\nPUBLISH c m\r\nEXEC\r\n");
  await eventually("it is committed", async () => (await admin.call("EXISTS", "a")) === ":1");
  await eventually("the gate is empty", async () => server.gates.writeBytes === 0);
});

describe.each([
  ["a single node", 1, 1],
  ["three nodes with four groups", 3, 4],
])("on %s", (_, count, shards) => {
  test.each([
    ["commands that run alone", "PING\r\nSET a 1\r\nSELECT 0\r\nINCR n\r\nTIME\r\nINCR n\r\n", 2],
    ["more commands than may be in flight", "INCR n\r\n".repeat(5000), 5000],
    ["messages and reads", "INCR n\r\nPUBLISH c m\r\nGET a\r\n".repeat(700), 700],
    ["transactions", "WATCH w\r\nMULTI\r\nINCR n\r\nEXEC\r\n".repeat(20), 20],
    ["an unfinished transaction and command", "INCR n\r\nTIME\r\nINCR n\r\nMULTI\r\nINCR n\r\nEXEC", 2],
  ])("the complete commands of a client that resets its connection run: %s", async (_, text, sum) => {
    const { admin, worker, workerEnds } = await start(count, shards);
    worker.raw.write(text);
    worker.raw.close();
    await workerEnds();
    expect(await admin.call("INCRBY", "n", "0")).toBe(`:${sum}`);
  });

  test("the commands behind an unread reply run after a reset, up to a blocking pop", async () => {
    const { admin, worker, stall, workerEnds } = await start(count, shards);
    await stall("SELECT 0\r\nRPUSH jobs 1\r\nBLPOP jobs 0\r\nDEL jobs\r\n");
    worker.raw.close();
    await workerEnds();
    expect(await admin.call("LLEN", "jobs")).toBe(":1");
  });

  test("no waiting command starts after CLIENT KILL", async () => {
    const { admin, id, connect, stall, workerEnds } = await start(count, shards);
    const subscriber = await connect();
    await subscriber.call("SUBSCRIBE", "c");
    await stall("PUBLISH c old\r\nSET k old\r\nSELECT 0\r\nSET k old\r\n");
    await admin.call("SET", "k", "new");
    expect(await admin.call("CLIENT", "KILL", "ID", id)).toBe(":1");
    await workerEnds();
    expect(await admin.call("GETDEL", "k")).toEndWith("new");
    await admin.call("PUBLISH", "c", "new");
    expect(await subscriber.next()).toEndWith("new");
  });

  test.each([
    ["SET k v", "set", "+OK"],
    ["PUBLISH c m", "publish", ":0"],
  ])("a waiting %s does not start during CLIENT PAUSE, but after it", async (command, name, reply) => {
    const { admin, worker, server, stall } = await start(count, shards);
    await stall(`${command}\r\n`);
    await admin.call("CLIENT", "PAUSE", "1000000", "WRITE");
    worker.raw.resume();
    await worker.next();
    for (let i = 0; i < 20; i++) expect(await admin.call("EXISTS", "k")).toBe(":0");
    expect(await admin.call("INFO", "commandstats")).not.toContain(`cmdstat_${name}:`);
    expect(server.gates.writeBytes).toBe(0);
    await admin.call("CLIENT", "UNPAUSE");
    expect(await worker.next()).toBe(reply);
  });

  test("a connection whose client leaves during a pause ends without its waiting writes", async () => {
    const { admin, worker, stall, workerEnds } = await start(count, shards);
    await stall("SET k v\r\n");
    await admin.call("CLIENT", "PAUSE", "1000000", "WRITE");
    worker.raw.close();
    await workerEnds();
    await admin.call("CLIENT", "UNPAUSE");
    expect(await admin.call("GETDEL", "k")).toBe("$-1");
  });
});
