import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { keyPerShard } from "../../../../test/support/server/groups.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { SharedReads } from "./shared-reads.ts";

const KEYS = ["a", "b", "c"].map((prefix) => keyPerShard(2, prefix) as [string, string]);
const pairOf = (value: string) => `*2${`\r\n$${value.length}\r\n${value}`.repeat(2)}`;

/** Three connections whose first rounds begin in the same turn. Their queries are held. */
async function startReads(value: string, login?: (admin: RespClient, all: RespClient[]) => Promise<void>) {
  const stack = new AsyncDisposableStack();
  const { node, port, handler } = (await startMemoryNodes(1, { shards: 2, allowAnonymous: true }))[0]!;
  stack.defer(() => node.stop());
  const connect = async () => stack.use(await RespClient.connect(port));
  const admin = await connect();
  const clients = await Array.fromAsync(KEYS, connect);
  for (const key of KEYS.flat()) await admin.call("SET", key, value);
  await login?.(admin, clients);
  const { add } = SharedReads.prototype;
  const adds: (() => void)[] = [];
  const spy = spyOn(SharedReads.prototype, "add").mockImplementation(function (this: SharedReads, ...args) {
    adds.push(() => add.apply(this, args));
  });
  const replies = Promise.all(clients.map((client, at) => client.call("MGET", ...KEYS[at]!)));
  await eventually("all reads have begun", () => adds.length === 6);
  spy.mockRestore();
  handler.held = [];
  for (const added of adds) added();
  const nextQueries = async (): Promise<HeldRequest[]> => {
    await eventually("queries are sent", () => handler.held!.length > 0);
    return handler.held!.splice(0);
  };
  const release = (queries: readonly HeldRequest[]) => {
    for (const query of queries) handler.release(query);
  };
  const asAdmin = async (...words: string[]) => {
    handler.held = undefined;
    await admin.call(...words);
    handler.held = [];
  };
  const finish = (queries: readonly HeldRequest[]) => {
    handler.held = undefined;
    release(queries);
    return replies;
  };
  return { nextQueries, release, asAdmin, finish, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

test("the double reads of three connections take two queries for each group", async () => {
  await using reads = await startReads("1");
  const first = await reads.nextQueries();
  reads.release(first);
  const second = await reads.nextQueries();
  expect([first.length, second.length]).toEqual([2, 2]);
  expect(await reads.finish(second)).toEqual(Array(3).fill(pairOf("1")));
});

test("only the read whose keys have changed takes a third round", async () => {
  await using reads = await startReads("1");
  reads.release(await reads.nextQueries());
  const second = await reads.nextQueries();
  await reads.asAdmin("MSET", KEYS[1]![0], "2", KEYS[1]![1], "2");
  using add = spyOn(SharedReads.prototype, "add");
  expect(await reads.finish(second)).toEqual([pairOf("1"), pairOf("2"), pairOf("1")]);
  expect(add).toHaveBeenCalledTimes(2);
});

test("reads for which a shared reply has no room are repeated alone", async () => {
  const value = "x".repeat(200_000);
  await using reads = await startReads(value);
  expect(await reads.finish(await reads.nextQueries())).toEqual(Array(3).fill(pairOf(value)));
});

test("a key that its user may no longer read fails only its own connection", async () => {
  await using reads = await startReads("1", async (admin, clients) => {
    await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all");
    for (const client of clients) await client.call("AUTH", "app", "secret");
  });
  const first = await reads.nextQueries();
  await reads.asAdmin("ACL", "SETUSER", "app", "resetkeys", "~a*", "~c*");
  expect(await reads.finish(first)).toEqual([pairOf("1"), expect.stringMatching(/^-NOPERM/), pairOf("1")]);
});

test("the connections of different users share no query", async () => {
  await using reads = await startReads("1", async (admin, [client]) => {
    await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all");
    await client!.call("AUTH", "app", "secret");
  });
  const first = await reads.nextQueries();
  expect(first).toHaveLength(4);
  await reads.finish(first);
});
