/** CLIENT PAUSE stops the writes of all nodes and interfaces. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { SystemRequests } from "../../src/cluster/system/system-requests.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { requestOf } from "../../src/server/redis/connection/local-call.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { waitFor } from "../support/server/wait-for.ts";

const LONG = "1000000";
const running: MemoryNode[] = [];
afterEach(() => Promise.all(running.splice(0).map(({ node }) => node.stop())));

async function start(count: number, options: MemoryNodeOptions = {}): Promise<MemoryNode[]> {
  const nodes = await startMemoryNodes(count, { server: { sweepMs: 5, stopMsMax: 200 }, ...options });
  running.push(...nodes);
  return nodes;
}

/** Resolves once the node has read the command, whose reply `next` then returns. */
async function send(port: number, command: string): Promise<RespClient> {
  const client = await RespClient.connect(port);
  client.raw.write(`CLIENT ID\r\n${command}\r\n`);
  await client.next();
  return client;
}

test.each([1, 4])("with %d groups, no write takes effect after the reply, and none fails", async (shards) => {
  const nodes = await start(3, { shards });
  const keys = keyPerShard(4);
  using admin = await RespClient.connect(nodes[0]!.port);
  const replies: string[] = [];
  let isOver = false;
  const writers = nodes.flatMap(({ port }) =>
    [(): string[] => ["INCR", keys[0]!], (n: number) => ["MSET", keys[1]!, `${n}`, keys[2]!, `${n}`]].map(
      async (command) => {
        using client = await RespClient.connect(port);
        while (!isOver) replies.push(await client.call(...command(replies.length)));
      },
    ),
  );
  for (let round = 0; round < 5; round++) {
    const before = replies.length;
    await waitFor(() => replies.length > before + 20);
    expect(await admin.call("CLIENT", "PAUSE", LONG, "WRITE")).toBe("+OK");
    const values = await admin.call("MGET", ...keys);
    for (let i = 0; i < 20; i++) expect(await admin.call("MGET", ...keys)).toBe(values);
    using other = await RespClient.connect(nodes[round % 3]!.port);
    expect(await other.call("CLIENT", "UNPAUSE")).toBe("+OK");
  }
  isOver = true;
  await Promise.all(writers);
  expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
});

test("a pause waits for a change of the functions that has begun", async () => {
  const nodes = await start(3);
  using admin = await RespClient.connect(nodes[0]!.port);
  using loader = await RespClient.connect(nodes[1]!.port);
  await admin.call("SET", "k", "v");
  const { execute } = SystemRequests.prototype;
  let resume: (() => void) | undefined;
  using _delay = spyOn(SystemRequests.prototype, "execute").mockImplementation(function (
    this: never,
    ...args
  ) {
    if (args[0].kind !== "changeFunctions" || resume !== undefined) execute.apply(this, args);
    else resume = () => execute.apply(this, args);
  });
  const code = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";
  const loaded = loader.call("FUNCTION", "LOAD", code);
  await waitFor(() => resume !== undefined);
  const listed = admin.call("CLIENT", "PAUSE", LONG, "WRITE").then(() => admin.call("FUNCTION", "LIST"));
  using other = await RespClient.connect(nodes[2]!.port);
  for (let i = 0; i < 200; i++) await other.call("GET", "k");
  resume!();
  expect(await listed).toContain("lib");
  expect(await loaded).toBe("$3\r\nlib");
});

test("the client library and HTTP can read during a pause, but not write", async () => {
  const [first, second] = await start(2, { http: true });
  using admin = await RespClient.connect(first!.port);
  await admin.call("SET", "k", "old");
  await using client = await connect(`127.0.0.1:${second!.port}`, { requestTimeoutMs: 300 });
  const url = `http://127.0.0.1:${second!.httpPort}/v1/keys/k`;
  expect(await admin.call("CLIENT", "PAUSE", LONG)).toBe("+OK");
  expect(String(await client.put("k", "new").catch(String))).toContain("CLIENT PAUSE");
  const response = await fetch(url, { method: "PUT", body: "new" });
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining("CLIENT PAUSE")]);
  expect(await (await fetch(url)).text()).toBe("old");
  using other = await RespClient.connect(second!.port);
  await other.call("CLIENT", "UNPAUSE");
  expect(await other.call("GET", "k")).toBe("$3\r\nold");
  expect((await fetch(url, { method: "PUT", body: "new" })).ok).toBe(true);
});

test("a pause of all commands ends by itself, on every node", async () => {
  const [first, second] = await start(2);
  using admin = await RespClient.connect(first!.port);
  using client = await RespClient.connect(second!.port);
  const startMs = Date.now();
  expect(await admin.call("CLIENT", "PAUSE", "300")).toBe("+OK");
  expect(await client.call("GET", "k")).toBe("$-1");
  expect(Date.now() - startMs).toBeGreaterThanOrEqual(290);
});

test("during a pause of all commands, an operator can log in and end it, and Sentinel answers", async () => {
  const [{ port }] = (await start(1)) as [MemoryNode];
  using admin = await RespClient.connect(port);
  expect(await admin.call("ACL", "SETUSER", "default", "on", ">a-long-password", "+@all", "~*")).toBe("+OK");
  await admin.call("AUTH", "a-long-password");
  expect(await admin.call("CLIENT", "PAUSE", LONG)).toBe("+OK");
  using other = await RespClient.connect(port);
  expect(await other.call("AUTH", "a-long-password")).toBe("+OK");
  expect(await other.call("HELLO", "2")).toContain("standalone");
  expect(await other.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")).toContain(String(port));
  expect(await other.call("CLIENT", "UNPAUSE")).toBe("+OK");
});

test("a pause of writes holds a transaction that only publishes", async () => {
  const [{ port }] = (await start(1)) as [MemoryNode];
  using admin = await RespClient.connect(port);
  await admin.call("CLIENT", "PAUSE", LONG, "WRITE");
  using publisher = await send(port, "MULTI\r\nPUBLISH news m\r\nEXEC");
  expect([await publisher.next(), await publisher.next()]).toEqual(["+OK", "+QUEUED"]);
  using subscriber = await RespClient.connect(port);
  await subscriber.call("SUBSCRIBE", "news");
  await admin.call("CLIENT", "UNPAUSE");
  expect(await publisher.next()).toBe("*1\r\n:1");
});

test("a blocked client pops nothing during a pause", async () => {
  const [{ port, handler }] = (await start(1)) as [MemoryNode];
  using admin = await RespClient.connect(port);
  using worker = await send(port, "BLPOP queue 0");
  while (!(await admin.call("INFO", "clients")).includes("blocked_clients:1"));
  await admin.call("CLIENT", "PAUSE", LONG, "WRITE");
  // The node's own writes, such as the return of a popped element, pass the pause.
  await handler.send(requestOf(utf8("queue"), ["RPUSH", "queue", "job"].map(utf8)), "value");
  for (let i = 0; i < 20; i++) expect(await admin.call("LLEN", "queue")).toBe(":1");
  await admin.call("CLIENT", "UNPAUSE");
  expect(await worker.next()).toEndWith("job");
});

test("a pause outlasts a restart", async () => {
  const [first] = await start(1);
  using admin = await RespClient.connect(first!.port);
  await admin.call("CLIENT", "PAUSE", LONG, "WRITE");
  await running.pop()!.node.stop();
  const [{ port }] = (await start(1, { fs: first!.fs })) as [MemoryNode];
  using writer = await send(port, "SET k v");
  using other = await RespClient.connect(port);
  for (let i = 0; i < 20; i++) expect(await other.call("EXISTS", "k")).toBe(":0");
  await other.call("CLIENT", "UNPAUSE");
  expect(await writer.next()).toBe("+OK");
});

test("a pause fails while a node is missing, and can still be ended", async () => {
  const [first, second] = await start(3);
  await running.pop()!.node.stop();
  using admin = await RespClient.connect(first!.port);
  using client = await RespClient.connect(second!.port);
  await admin.call("SET", "k", "v");
  expect(await admin.call("CLIENT", "PAUSE", LONG, "WRITE")).toMatch(/^-.*n3 (is not reach|has not conf)/);
  expect(await admin.call("CLIENT", "UNPAUSE")).toBe("+OK");
  expect(await client.call("SET", "k", "v")).toBe("+OK");
});
