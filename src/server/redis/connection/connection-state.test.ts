import { expect, spyOn, test } from "bun:test";
import { type ErrorName, errorResponse } from "../../../../protocol/errors.ts";
import { BinaryClient } from "../../../../test/support/server/binary-client.ts";
import type { MemoryNode } from "../../../../test/support/server/memory-node.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { AccessControl } from "../../../cluster/access/access-control.ts";

const start = serverPerTest();
const parse = (text: string): string[][] => text.split("; ").map((command) => command.split(" "));
const TEMPORARY: ErrorName[] = [
  "UNAVAILABLE",
  "SHUTTING_DOWN",
  "TIMEOUT",
  "OVERLOADED",
  "READ_ONLY",
  "RESTORING",
];

/** Hides the shards, as on a node that is starting. Returns the function that shows them again. */
async function hideShards({ handler }: MemoryNode): Promise<() => void> {
  const known = await handler.ownTopology();
  handler.topology = { ...known, view: 0, shards: [] };
  return () => {
    handler.topology = { ...known, view: 1 };
  };
}

/** Sends `SELECT 3` and a write, and resolves when the node has read them. */
async function selectAndWrite(port: number): Promise<RespClient> {
  const client = await RespClient.connect(port);
  client.raw.write("SELECT 0\r\nSELECT 3\r\nSET k 1\r\n");
  expect(await client.next()).toBe("+OK");
  return client;
}

test("SELECT waits for a node that is starting", async () => {
  const node = await start();
  const showShards = await hideShards(node);
  using client = await selectAndWrite(node.port);
  showShards();
  expect([await client.next(), await client.next()]).toEqual(["+OK", "+OK"]);
  expect(await node.handler.keys()).toEqual([]);
});

test("SELECT closes the connection if the node does not start in time", async () => {
  const clock = pushableClock();
  const node = await start({}, { clock });
  await hideShards(node);
  using client = await selectAndWrite(node.port);
  clock.push(10_000);
  expect(await client.raw.end()).toMatch(/^-LOADING [^\n]*\n$/);
});

test("no write follows LOADING in its pipeline, even if the node has started by then", async () => {
  const node = await start();
  const showShards = await hideShards(node);
  using client = await RespClient.connect(node.port);
  // WATCH waits for the start.
  client.raw.write("INCR a\r\nWATCH b\r\nINCR b\r\n");
  expect(await client.next()).toStartWith("-LOADING ");
  showShards();
  expect(await client.next()).toBe("+OK");
  expect(await client.next()).toStartWith("-LOADING ");
  expect(await node.handler.keys()).toEqual([]);
});

/** Starts a node with the user `app`, and makes it forget its users, as if it had just joined. */
async function startWithoutUsers(expectsUsers: boolean): Promise<{ port: number; learnUsers: () => void }> {
  using learn = spyOn(AccessControl.prototype, "learn");
  const { port } = await start();
  const access = learn.mock.contexts[0] as AccessControl;
  using admin = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "app", "on", expectsUsers ? ">x" : "nopass", "~*", "+@all");
  const { users } = access;
  access.learn([], false);
  if (expectsUsers) access.requireAuth();
  return { port, learnUsers: () => access.learn(users, true) };
}

test.each([
  ["AUTH app x", false],
  ["AUTH app x", true],
  ["HELLO 2 AUTH app x", false],
])("%s waits until the node knows its users (it expects some: %p)", async (login, expectsUsers) => {
  const { port, learnUsers } = await startWithoutUsers(expectsUsers);
  using client = await RespClient.connect(port);
  client.raw.write(`PING\r\n${login}\r\nACL WHOAMI\r\n`);
  await client.next();
  learnUsers();
  expect(await client.next()).not.toStartWith("-");
  expect(await client.next()).toBe("$3\r\napp");
});

test("a binary login gets a temporary error until the node knows its users, and the connection closes", async () => {
  const client = await BinaryClient.connect((await startWithoutUsers(false)).port);
  client.send({ kind: "authenticate", user: "app", password: Uint8Array.of(1) }, 1);
  expect(await client.next()).toMatchObject({ response: { error: "UNAVAILABLE" } });
  expect(await client.raw.end()).toBe("");
});

test.each(TEMPORARY)("no command runs after a SELECT that failed with %s", async (error) => {
  const clock = pushableClock();
  const { port, handler } = await start({ forwardMsMax: 5000 }, { clock, redisOutage: "errors" });
  handler.held = [];
  using client = await selectAndWrite(port);
  await waitFor(() => handler.held!.length === 1);
  const { sink, requestId } = handler.held[0]!;
  handler.held = undefined;
  // The node would try again until then.
  clock.push(5000);
  sink.reply(requestId, errorResponse(error, "why"));
  expect(await client.next()).toEndWith(" why");
  await expect(client.next()).rejects.toThrow("the connection ended");
  expect(await handler.keys()).toEqual([]);
});

test("a permanent error leaves the connection open, as in Redis", async () => {
  using client = await RespClient.connect((await start()).port);
  const replies = await client.pipeline(parse("SELECT 16; AUTH unknown x; HELLO 4; PING"));
  expect(replies.map((reply) => reply.split(" ")[0])).toEqual(["-ERR", "-WRONGPASS", "-NOPROTO", "+PONG"]);
});

test.each([
  ["MULTI; SET a 1; EXEC", "*-1"],
  ["WATCH a; MULTI; SET a 1; EXEC", "*-1"],
  ["MULTI; EXEC", "*-1"],
  ["WATCH b a; MULTI; SET a 1; EXEC", "*1\r\n+OK"],
  ["UNWATCH; MULTI; SET a 1; EXEC", "*1\r\n+OK"],
  ["MULTI; EXEC; MULTI; SET a 1; EXEC", "*1\r\n+OK"],
])("after a failed WATCH a b: %s", async (commands, reply) => {
  const { port, handler } = await start({}, { redisOutage: "errors" });
  using client = await RespClient.connect(port);
  handler.answer = errorResponse("UNAVAILABLE", "no leader");
  expect(await client.call("WATCH", "a", "b")).toBe("-CLUSTERDOWN no leader");
  handler.answer = undefined;
  expect((await client.pipeline(parse(commands))).at(-1)).toBe(reply);
  expect(await handler.keys()).toEqual(reply === "*-1" ? [] : ["a"]);
});
