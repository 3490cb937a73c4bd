import { afterEach, expect, spyOn, test } from "bun:test";
import { errorResponse } from "../../protocol/errors.ts";
import { FunctionRequests } from "../../src/cluster/function-requests.ts";
import * as encoding from "../../src/cluster/system/system-encoding.ts";
import { LuaStack } from "../../src/redis/lua/lua-values.ts";
import { FunctionCache } from "../../src/server/redis/functions/function-cache.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

let cleanup = new AsyncDisposableStack();
afterEach(async () => {
  await cleanup.disposeAsync();
  cleanup = new AsyncDisposableStack();
});

const code = (result: number) =>
  `#!lua name=lib\nredis.register_function('f', function(keys) redis.call('incr', keys[1]) return ${result} end)`;
const load = (client: RespClient, result: number) => client.call("FUNCTION", "LOAD", "REPLACE", code(result));

async function start(
  count: number,
  options: MemoryNodeOptions = {},
): Promise<{ nodes: MemoryNode[]; clients: RespClient[] }> {
  const nodes = await startMemoryNodes(count, { shards: 4, groups: 4, ...options });
  cleanup.defer(async () => void (await Promise.all(nodes.map(({ node }) => node.stop()))));
  const clients: RespClient[] = [];
  for (const { port } of nodes) {
    const client = cleanup.use(await RespClient.connect(port));
    await eventually(
      "the node has functions",
      async () => (await client.call("FUNCTION", "FLUSH")) === "+OK",
    );
    clients.push(client);
  }
  return { nodes, clients };
}

async function expectResult(clients: readonly RespClient[], result: number): Promise<void> {
  const calls = ["a", "b", "c", "d"].map((key) => ["FCALL", "f", "1", key]);
  const replies = await Promise.all(
    clients.map((client) => client.pipeline([["MULTI"], calls[0]!, ["EXEC"], ...calls])),
  );
  for (const ofNode of replies)
    expect(ofNode.slice(2)).toEqual([`*1\r\n:${result}`, ...calls.map(() => `:${result}`)]);
}

test("every node calls the new code as soon as FUNCTION LOAD returns", async () => {
  const { clients } = await start(3);
  for (let round = 0; round < 15; round++) {
    await load(clients[round % 3]!, round);
    await expectResult(clients, round);
  }
  await clients[0]!.call("FUNCTION", "DELETE", "lib");
  for (const client of clients)
    expect(await client.call("FCALL", "f", "1", "a")).toBe("-ERR Function not found");
});

test("a change waits for the lease of a node that does not confirm the revocation", async () => {
  const { clients } = await start(3);
  await load(clients[0]!, 1);
  await expectResult(clients, 1);
  using _lost = spyOn(FunctionCache.prototype, "revoke").mockReturnValue(errorResponse("TIMEOUT", "lost"));
  await load(clients[0]!, 2);
  await expectResult(clients, 2);
});

test("a change whose response is lost is applied once", async () => {
  const { nodes, clients } = await start(1);
  const { handler } = nodes[0]!;
  handler.held = [];
  const reply = clients[0]!.call("FUNCTION", "LOAD", code(1));
  const held = await eventually("the change is sent", () =>
    handler.held?.find(({ request }) => request.kind === "changeFunctions"),
  );
  handler.held = undefined;
  await handler.send(held.request, "boolean");
  held.sink.reply(held.requestId, errorResponse("TIMEOUT", "lost"));
  expect(await reply).toBe("$3\r\nlib");
});

test("loading the same code again adds nothing to the log", async () => {
  const { clients } = await start(1);
  using commands = spyOn(encoding, "encodeSystemCommand");
  for (const result of [1, 1, 2, 2]) await load(clients[0]!, result);
  expect(commands.mock.calls.filter(([{ kind }]) => kind === "changeFunctions")).toHaveLength(2);
  await expectResult(clients, 2);
});

test("if the libraries cannot be read, a pipeline fails after one attempt, and later calls succeed", async () => {
  const { clients } = await start(1, { redisOutage: "errors" });
  await load(clients[0]!, 1);
  using reads = spyOn(FunctionRequests.prototype, "read");
  reads.mockReturnValueOnce(errorResponse("SHUTTING_DOWN", "the leader stops"));
  const call = ["FCALL", "f", "1", "a"];
  const replies = await clients[0]!.pipeline([
    call,
    call,
    ["FUNCTION", "LIST"],
    ["MULTI"],
    ["INCR", "a"],
    call,
    ["EXEC"],
  ]);
  expect(replies.filter((reply) => reply.startsWith("-CLUSTERDOWN"))).toHaveLength(4);
  await eventually("the call succeeds", async () => (await clients[0]!.call(...call)) === ":1");
  expect(await clients[0]!.call("GET", "a")).toBe("$1\r\n1");
});

test("later calls do not load the library again", async () => {
  const { clients } = await start(3);
  await load(clients[0]!, 1);
  await expectResult(clients, 1);
  using pushes = spyOn(LuaStack.prototype, "pushBytes");
  await expectResult(clients, 1);
  expect(pushes.mock.calls.filter(([bytes]) => Buffer.from(bytes).includes("register_function"))).toEqual([]);
});
